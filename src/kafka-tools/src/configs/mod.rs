//! kafka-configs: describes and alters configurations (`resources`), quotas and SCRAM credentials.

mod changes;
mod credentials;
mod entities;
mod quotas;
mod resources;

use ottla_client::Client;

use crate::failure::{Exception, Outcome, catch};
use crate::jopt::Options;
use crate::{connect, generated, properties};
use changes::Changes;
use entities::Entities;

/// If an exception's class name contains one of these, only its message is printed.
const EXPECTED: [&str; 6] =
    ["joptsimple.", "IllegalArgument", "NumberFormat", "InvalidConfiguration", "InvalidTopic", "UnsupportedVersion"];

pub(crate) async fn main(args: Vec<String>) -> Outcome {
    catch(run(&args).await, |thrown| {
        if EXPECTED.iter().any(|name| thrown.class.contains(name)) {
            errln!("{}", thrown.message);
        } else {
            err!("Error while executing config command with args '{}'\n{}", args.join(" "), thrown.trace());
        }
    })
}

async fn run(args: &[String]) -> Outcome {
    let options = Options::parse(&generated::CONFIGS, args)?;
    options.help_or_version()?;
    if options.count(&["alter", "describe"]) != 1 {
        return Err(options.usage("Command must include exactly one action: --describe, --alter"));
    }
    options.exclude("describe", &["add-config", "delete-config"])?;
    let entities = Entities::of(&options).await?;
    if options.has("alter") {
        Changes::check_options(&options)?;
    }
    let mut properties = properties::load_if(options.value("command-config")?)?;
    connect::bootstrap(&mut properties, options.value("bootstrap-server")?, options.value("bootstrap-controller")?)?;
    if options.has("alter") && entities.types.len() != entities.names.len() {
        return reject("An entity name must be specified for every entity type");
    }
    let client = connect::admin(properties).await?;
    if options.has("alter") {
        alter(&client, &entities, &Changes::of(&options)?).await
    } else {
        describe(&client, &entities, &options).await
    }
}

async fn describe(client: &Client, entities: &Entities<'_>, options: &Options) -> Outcome {
    if let Some(kind) = entities.kind() {
        return resources::describe(client, kind, entities, options).await;
    }
    quotas::describe(client, entities).await?;
    if entities.types == ["users"] && !entities.names.contains(&"") {
        credentials::describe(client, &entities.names).await?;
    }
    Ok(())
}

async fn alter(client: &Client, entities: &Entities<'_>, changes: &Changes) -> Outcome {
    let name = entities.names[0];
    if let Some(kind) = entities.kind() {
        resources::alter(client, kind, name, changes).await?;
    } else {
        quotas::check_keys(entities, changes)?;
        if changes.keys().any(credentials::is_mechanism) {
            credentials::alter(client, name, changes).await?;
        } else {
            quotas::alter(client, entities, changes).await?;
        }
    }
    if name.is_empty() {
        outln!("Completed updating default config for {} in the cluster.", entities.types[0]);
    } else {
        outln!("Completed updating config for {} {name}.", entities.singular());
    }
    Ok(())
}

fn reject<T>(message: impl Into<String>) -> Outcome<T> {
    Err(Exception::illegal_argument(message).into())
}
