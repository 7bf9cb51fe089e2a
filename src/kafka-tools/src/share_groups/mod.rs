//! kafka-share-groups: lists, describes and deletes share groups, and resets or deletes their offsets.
//!
//! Like Kafka's tool, it exits with 0 after most failures.

mod describe;
mod offsets;
mod options;

use ottla_base::errors::codes;
use ottla_client::admin::groups::GroupListing;
use ottla_client::{Client, Error};

use crate::failure::Outcome;
use crate::groups::delete::Deletion;
use crate::groups::{self, list};
use crate::jopt::Options;

const TYPE: &str = "Share";
const STATES: [&str; 3] = ["Stable", "Dead", "Empty"];

pub(crate) async fn main(args: Vec<String>) -> Outcome {
    let options = options::read(&args)?;
    groups::report(act(&options).await, &options, "share", 0)
}

async fn act(options: &Options) -> Outcome {
    let client = &groups::client(options).await?;
    if options.has("describe") {
        let groups = if options.has("all-groups") { ids(&all(client).await?) } else { list::named(options) };
        describe::print(client, options, groups).await
    } else if options.has("delete") {
        delete(client, options).await
    } else if options.has("reset-offsets") {
        offsets::reset(client, options).await
    } else if options.has("delete-offsets") {
        offsets::delete(client, options).await
    } else if options.has("state") {
        list::print_states(client, options, TYPE, &STATES).await
    } else {
        all(client).await?.iter().for_each(|group| outln!("{}", group.id));
        Ok(())
    }
}

async fn delete(client: &Client, options: &Options) -> Outcome {
    let (listed, mut deletion) = (all(client).await?, Deletion::default());
    let groups = if options.has("all-groups") { ids(&listed) } else { list::named(options) };
    let unlisted =
        |group: &str| Error::with(codes::GROUP_ID_NOT_FOUND, format!("Group '{group}' is not a share group."));
    let groups = deletion.admit(groups, &listed, TYPE, unlisted);
    deletion.delete(client, groups).await;
    deletion.print("share", &deletion.quoted(), "");
    Ok(())
}

async fn all(client: &Client) -> ottla_client::Result<Vec<GroupListing>> {
    list::listings(client, &[TYPE], &[]).await
}

fn ids(groups: &[GroupListing]) -> Vec<String> {
    groups.iter().map(|group| group.id.clone()).collect()
}
