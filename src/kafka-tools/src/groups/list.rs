//! Lists groups, for `--list` and `--all-groups`.

use ottla_client::Client;
use ottla_client::admin::groups::GroupListing;

use super::table::Width::{AtLeast, Fixed};
use super::table::table;
use crate::failure::{Exception, Outcome, executed};
use crate::jdk;
use crate::jopt::Options;

/// Lists groups in Java's `HashMap` order. An empty filter matches all groups.
pub(crate) async fn listings(
    client: &Client,
    types: &[&str],
    states: &[&str],
) -> ottla_client::Result<Vec<GroupListing>> {
    let mut groups = client.list_groups(types, states).await?;
    jdk::hash_order(&mut groups, |group| jdk::string_hash(&group.id));
    Ok(groups)
}

/// Prints the output of `--list --state` for share groups or streams groups. `known` has their valid states.
pub(crate) async fn print_states(
    client: &Client,
    options: &Options,
    group_type: &str,
    known: &[&'static str],
) -> Outcome {
    let states = filter(options.text("state")?, known, "state", "states")?;
    let groups = listings(client, &[group_type], &states).await.map_err(executed)?;
    let rows =
        groups.into_iter().map(|it| vec![it.id, canonical_name(&it.state, known).unwrap_or("Unknown").to_owned()]);
    outln!("{}", table(&[("GROUP", AtLeast(15)), ("STATE", Fixed(0))], &Vec::from_iter(rows)));
    Ok(())
}

/// Returns the distinct values of `--group`.
pub(crate) fn named(options: &Options) -> Vec<String> {
    jdk::hash_set(options.values("group").into_iter().map(str::to_owned).collect())
}

/// Parses a comma-separated list of names, each of which must be in `known`.
pub(crate) fn filter(
    list: &str,
    known: &[&'static str],
    title: &str,
    plural: &str,
) -> Result<Vec<&'static str>, Exception> {
    if list.is_empty() {
        return Ok(Vec::new());
    }
    jdk::split(list, ',').iter().map(|word| canonical_name(word.trim(), known)).collect::<Option<_>>().ok_or_else(
        || {
            Exception::illegal_argument(format!(
                "Invalid {title} list '{list}'. Valid {plural} are: {}",
                known.join(", ")
            ))
        },
    )
}

pub(crate) fn canonical_name(word: &str, known: &[&'static str]) -> Option<&'static str> {
    known.iter().copied().find(|name| name.eq_ignore_ascii_case(word))
}
