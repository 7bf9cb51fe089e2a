//! kafka-streams-groups: lists, describes and deletes streams groups, their offsets and their internal topics.

mod delete;
mod describe;
pub(crate) mod internal_topics;
mod offsets;
mod options;
mod topology;

use ottla_client::Client;
use ottla_client::admin::groups::GroupListing;

use crate::failure::{Failure, Outcome, rethrown};
use crate::groups::{self, list};
use crate::jdk;
use crate::jopt::Options;

const TYPE: &str = "Streams";
const STATES: [&str; 6] = ["Stable", "Dead", "Empty", "Assigning", "Reconciling", "NotReady"];

pub(crate) async fn main(args: Vec<String>) -> Outcome {
    let options = options::read(&args)?;
    match act(&options).await {
        Err(Failure::Thrown(thrown)) if thrown.class.starts_with("joptsimple.") => Err(options.usage(thrown.message)),
        outcome => groups::report(outcome, &options, "streams", 1),
    }
}

async fn act(options: &Options) -> Outcome {
    let client = &groups::client(options).await?;
    if options.has("list") {
        if options.has("state") {
            return list::print_states(client, options, TYPE, &STATES).await;
        }
        all(client).await?.iter().for_each(|group| outln!("{}", group.id));
        return Ok(());
    }
    if options.has("delete-offsets") {
        return offsets::delete(client, options).await;
    }
    let groups = if options.has("all-groups") {
        all(client).await?.into_iter().map(|group| group.id).collect()
    } else {
        options.values("group").into_iter().map(str::to_owned).collect()
    };
    if options.has("describe") {
        describe::print(client, options, groups).await
    } else if options.has("reset-offsets") {
        offsets::reset(client, options, jdk::hash_set(groups)).await
    } else {
        delete::groups(client, options, jdk::hash_set(groups)).await
    }
}

async fn all(client: &Client) -> Outcome<Vec<GroupListing>> {
    Ok(list::listings(client, &[TYPE], &[]).await.map_err(rethrown)?)
}
