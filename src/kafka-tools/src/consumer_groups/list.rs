//! `kafka-consumer-groups --list`.

use ottla_client::Client;
use ottla_client::admin::groups::GroupListing;

use crate::failure::{Outcome, executed, rethrown};
use crate::groups::list::{canonical_name, filter, listings};
use crate::groups::table::Width::Fixed;
use crate::groups::table::{length, table};
use crate::jopt::Options;

const TYPES: [&str; 2] = ["Consumer", "Classic"];
const STATES: [&str; 7] =
    ["PreparingRebalance", "CompletingRebalance", "Stable", "Dead", "Empty", "Assigning", "Reconciling"];

pub(super) async fn print(client: &Client, options: &Options) -> Outcome {
    if options.count(&["type", "state"]) == 0 {
        ids(client).await?.iter().for_each(|id| outln!("{id}"));
        return Ok(());
    }
    let types = filter(options.text("type")?, &TYPES, "types", "types")?;
    let states = filter(options.text("state")?, &STATES, "state", "states")?;
    let groups = consumer_groups(client, &types, &states).await.map_err(executed)?;
    let columns = [
        ("GROUP", Fixed(groups.iter().map(|group| length(&group.id)).fold(15, usize::max) + 10)),
        ("TYPE", Fixed(20).only_if(options.has("type"))),
        ("STATE", Fixed(20).only_if(options.has("state"))),
    ];
    let name = |text, known| canonical_name(text, known).unwrap_or("Unknown").to_owned();
    let rows =
        groups.iter().map(|it| vec![it.id.clone(), name(&it.group_type, &TYPES[..]), name(&it.state, &STATES[..])]);
    outln!("{}", table(&columns, &Vec::from_iter(rows)));
    Ok(())
}

/// Returns the ids of all consumer groups.
pub(super) async fn ids(client: &Client) -> Outcome<Vec<String>> {
    Ok(consumer_groups(client, &TYPES, &[]).await.map_err(rethrown)?.into_iter().map(|group| group.id).collect())
}

async fn consumer_groups(client: &Client, types: &[&str], states: &[&str]) -> ottla_client::Result<Vec<GroupListing>> {
    let mut groups = listings(client, types, states).await?;
    groups.retain(GroupListing::consumes);
    Ok(groups)
}
