//! `kafka-delegation-tokens`: creates, renews, expires and describes delegation tokens.

use crate::failure::{Exception, Outcome, executed};
use crate::generated::DELEGATION_TOKENS;
use crate::jopt::Options;
use crate::operations::{principals, traced};
use crate::{connect, jdk};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use chrono::DateTime;
use ottla_base::clock::local;
use ottla_client::Client;
use ottla_client::admin::tokens::Token;

pub(crate) async fn main(args: Vec<String>) -> Outcome {
    traced(execute(&args).await)
}

async fn execute(args: &[String]) -> Outcome {
    let options = &Options::parse(&DELEGATION_TOKENS, args)?;
    options.help_or_version()?;
    check(options)?;
    let client = connect::of_options(options).await?;
    let owners = principals(options, "owner-principal")?;
    let shown = |all: &[(&str, &str)]| jdk::list(all.iter().map(|(kind, name)| format!("{kind}:{name}")));
    if options.has("create") {
        let (renewers, lifetime_ms) =
            (principals(options, "renewer-principal")?, options.number("max-life-time-period")?.unwrap_or(-1));
        outln!(
            "Calling create token operation with renewers :{} , max-life-time-period :{lifetime_ms}",
            shown(&renewers)
        );
        let token = client.create_token(owners.first().copied(), &renewers, lifetime_ms).await.map_err(executed)?;
        outln!("Created delegation token with tokenId : {}", token.id);
        print(&[token]);
    } else if options.has("describe") {
        match owners.is_empty() {
            true => outln!("Calling describe token operation for current user."),
            false => outln!("Calling describe token operation for owners: {}", shown(&owners)),
        }
        let tokens = client.describe_tokens(&owners).await.map_err(executed)?;
        out!("Total number of tokens : {}", tokens.len());
        print(&tokens);
    } else {
        change(&client, options).await?;
    }
    Ok(())
}

fn check(options: &Options) -> Outcome {
    if options.count(&["create", "renew", "expire", "describe"]) != 1 {
        return Err(options.usage("Command must include exactly one action: --create, --renew, --expire or --describe"));
    }
    options.require(&["bootstrap-server", "command-config"])?;
    let rules: [(&str, &[&str], &[&str]); 4] = [
        ("create", &["max-life-time-period"], &["hmac", "renew-time-period", "expiry-time-period"]),
        (
            "renew",
            &["hmac", "renew-time-period"],
            &["renewer-principal", "max-life-time-period", "expiry-time-period", "owner-principal"],
        ),
        ("expire", &["hmac", "expiry-time-period"], &["max-life-time-period", "renew-time-period", "owner-principal"]),
        ("describe", &[], &["renew-time-period", "max-life-time-period", "hmac", "expiry-time-period"]),
    ];
    let mut chosen = rules.into_iter().filter(|(action, ..)| options.has(action));
    chosen.try_for_each(|(action, needed, excluded)| {
        options.require(needed).and_then(|()| options.exclude(action, excluded))
    })
}

async fn change(client: &Client, options: &Options) -> Outcome {
    let (action, period) =
        if options.has("renew") { ("renew", "renew-time-period") } else { ("expire", "expiry-time-period") };
    let (text, period_ms) = (options.text("hmac")?, options.number(period)?.unwrap_or(-1));
    outln!("Calling {action} token operation with hmac :{text} , {action}-time-period :{period_ms}");
    let hmac = STANDARD
        .decode(text)
        .map_err(|why| Exception::illegal_argument(format!("--hmac is not base64: {why}")))?
        .into();
    let expiry_ms = if options.has("renew") {
        client.renew_token(hmac, period_ms).await
    } else {
        client.expire_token(hmac, period_ms).await
    };
    out!("Completed {action} operation. New expiry date : {}", date(expiry_ms.map_err(executed)?));
    Ok(())
}

fn date(ms: i64) -> String {
    DateTime::from_timestamp_millis(ms).map_or(ms.to_string(), |time| local(time).format("%Y-%m-%dT%H:%M").to_string())
}

fn print(tokens: &[Token]) {
    let row = |cells: [&str; 8]| {
        let padded =
            cells.into_iter().zip([15, 30, 15, 15, 25, 15, 15, 15]).map(|(cell, width)| format!("{cell:width$}"));
        outln!("\n{}", jdk::join(padded, " "));
    };
    row(["TOKENID", "HMAC", "OWNER", "REQUESTER", "RENEWERS", "ISSUEDATE", "EXPIRYDATE", "MAXDATE"]);
    for Token { id, hmac, owner, requester, renewers, times_ms } in tokens {
        let [issue, expiry, max] = times_ms.map(date);
        row([id, &STANDARD.encode(hmac), owner, requester, &jdk::list(renewers), &issue, &expiry, &max]);
    }
}
