//! kafka-consumer-groups: lists, describes and deletes groups, and resets or deletes their offsets.
//!
//! Like Kafka's tool, it exits with 0 after most failures.

mod describe;
mod list;
mod options;
mod reset;

use crate::failure::Outcome;
use crate::groups::delete::{self, Deletion};
use crate::groups::{self, partitions};
use crate::jopt::Options;

pub(crate) async fn main(args: Vec<String>) -> Outcome {
    let options = options::read(&args)?;
    if let Some(expression) = options.value("validate-regex").map_err(|thrown| options.usage(thrown.message))? {
        validate_regex(expression);
        return Ok(());
    }
    groups::report(act(&options).await, &options, "consumer", 0)
}

async fn act(options: &Options) -> Outcome {
    let client = &groups::client(options).await?;
    if options.has("list") {
        return list::print(client, options).await;
    }
    if options.has("delete-offsets") {
        return delete::offsets(client, options.text("group")?, partitions::named(options, "topic")?).await;
    }
    let groups = if options.has("all-groups") { list::ids(client).await? } else { groups::list::named(options) };
    if options.has("describe") {
        describe::print(client, options, groups).await
    } else if options.has("reset-offsets") {
        reset::offsets(client, options, groups).await
    } else {
        let mut deletion = Deletion::default();
        deletion.delete(client, groups).await;
        deletion.print("consumer", &deletion.quoted(), "");
        Ok(())
    }
}

fn validate_regex(expression: &str) {
    /// Maps error messages of the `regex` crate to those of RE2/J, whose syntax is nearly the same.
    const FAULTS: [(&str, &str); 8] = [
        ("unclosed group", "missing closing )"),
        ("unclosed character class", "missing closing ]"),
        ("repetition operator missing", "missing argument to repetition operator"),
        ("invalid character class range", "invalid character class range"),
        ("incomplete escape", "trailing backslash at end of expression"),
        ("unrecognized escape", "invalid escape sequence"),
        ("backreferences", "invalid escape sequence"),
        ("look-around", "invalid or unsupported Perl syntax"),
    ];
    let Err(error) = regex::Regex::new(expression).map_err(|error| error.to_string()) else {
        return outln!("The regular expression `{expression}` is valid.");
    };
    let fault = error.rsplit("error: ").next().unwrap_or_default();
    let fault = FAULTS.iter().find(|(ours, _)| fault.starts_with(ours)).map_or(fault, |(_, theirs)| theirs);
    outln!("The regular expression `{expression}` is invalid: {fault}.");
}
