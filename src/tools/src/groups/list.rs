//! `--list`, and the groups that `--all-groups` stands for.

use ottla_client::Client;
use ottla_client::admin::groups::GroupListing;

use super::table::Width::{AtLeast, Fixed};
use super::table::table;
use crate::failure::{Exception, Outcome, executed};
use crate::java;
use crate::jopt::Options;

/// In the order of Java's map. An empty filter lets everything pass.
pub(crate) async fn listings(
    client: &Client,
    types: &[&str],
    states: &[&str],
) -> ottla_client::Result<Vec<GroupListing>> {
    let mut groups = client.list_groups(types, states).await?;
    java::hash_order(&mut groups, |group| java::string_hash(&group.id));
    Ok(groups)
}

/// `--list --state` for share groups and streams groups, which can be in the `known` states.
pub(crate) async fn print_states(
    client: &Client,
    options: &Options,
    group_type: &str,
    known: &[&'static str],
) -> Outcome {
    let states = filter(options.text("state")?, known, "state", "states")?;
    let groups = listings(client, &[group_type], &states).await.map_err(executed)?;
    let rows = groups.into_iter().map(|it| vec![it.id, spelled(&it.state, known).unwrap_or("Unknown").to_owned()]);
    outln!("{}", table(&[("GROUP", AtLeast(15)), ("STATE", Fixed(0))], &Vec::from_iter(rows)));
    Ok(())
}

/// What `--group` names, each once.
pub(crate) fn named(options: &Options) -> Vec<String> {
    java::hash_set(options.values("group").into_iter().map(str::to_owned).collect())
}

/// The names in a list with commas, each of which has to be `known`.
pub(crate) fn filter(
    list: &str,
    known: &[&'static str],
    title: &str,
    plural: &str,
) -> Result<Vec<&'static str>, Exception> {
    if list.is_empty() {
        return Ok(Vec::new());
    }
    java::split(list, ',').iter().map(|word| spelled(word.trim(), known)).collect::<Option<_>>().ok_or_else(|| {
        Exception::illegal_argument(format!("Invalid {title} list '{list}'. Valid {plural} are: {}", known.join(", ")))
    })
}

pub(crate) fn spelled(word: &str, known: &[&'static str]) -> Option<&'static str> {
    known.iter().copied().find(|name| name.eq_ignore_ascii_case(word))
}
