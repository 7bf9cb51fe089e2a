//! kafka-groups: lists the groups of all types.

use std::time::Duration;

use ottla_client::admin::groups::GroupListing;
use ottla_net::time;

use super::list::{canonical_name, listings};
use super::table::Width::Fixed;
use super::table::{length, table};
use crate::failure::{Exception, Outcome, catch};
use crate::jopt::Options;
use crate::operations::traced;
use crate::properties::Properties;
use crate::{connect, generated, output};

const TYPES: [&str; 4] = ["Classic", "Consumer", "Share", "Streams"];
/// This timeout is fixed in Kafka's tool too.
const TIMEOUT: Duration = Duration::from_secs(30);

pub(crate) async fn main(args: Vec<String>) -> Outcome {
    traced(run(&args).await)
}

async fn run(args: &[String]) -> Outcome {
    let options = read_options(args)?;
    let properties = connect::properties_of(&options)?;
    catch(print(&options, properties).await, |thrown| {
        outln!("Error while executing groups command : {}", thrown.message);
        output::log("ERROR", "org.apache.kafka.tools.GroupsCommand", &thrown.trace());
    })
}

fn read_options(args: &[String]) -> Outcome<Options> {
    let options = Options::parse_or_usage(&generated::GROUPS, args)?;
    if options.count(&["bootstrap-server", "help", "version"]) == 0 {
        return Err(options.usage("Missing required option(s) [bootstrap-server]"));
    }
    options.help_or_version()?;
    if !options.has("list") {
        return Err(options.usage("Command must include exactly one action: --list."));
    }
    if options.value("group-type")?.is_some_and(|name| canonical_name(name, &TYPES).is_none()) {
        return Err(Exception::illegal_argument("--group-type must be a valid group type.").into());
    }
    for kind in ["consumer", "share", "streams"] {
        options.exclude(kind, &["consumer", "group-type", "protocol", "share", "streams"])?;
    }
    Ok(options)
}

async fn print(options: &Options, properties: Properties) -> Outcome {
    let client = connect::admin(properties).await?;
    let groups = time::timeout(TIMEOUT, listings(&client, &[], &[])).await;
    let groups = groups.map_err(|_| Exception::new("java.util.concurrent.TimeoutException", "null"))??;
    let of_flag = ["share", "streams"].into_iter().find(|flag| options.has(flag));
    let (group_type, protocol) = (options.value("group-type")?.or(of_flag), options.value("protocol")?);
    let is_wanted = |group: &GroupListing| {
        group_type.is_none_or(|name| group.group_type.eq_ignore_ascii_case(name))
            && protocol.is_none_or(|name| group.protocol == name)
            && (!options.has("consumer") || group.consumes() || group.group_type.eq_ignore_ascii_case("consumer"))
    };
    let rows = Vec::from_iter(groups.into_iter().filter(is_wanted).map(|group| {
        let otherwise = if group.group_type.is_empty() { "" } else { "Unknown" };
        vec![group.id, canonical_name(&group.group_type, &TYPES).unwrap_or(otherwise).to_owned(), group.protocol]
    }));
    let width = Fixed(rows.iter().flatten().map(|cell| length(cell)).fold(20, usize::max));
    let text = table(&[("GROUP", width), ("TYPE", width), ("PROTOCOL", width)], &rows);
    // Each row ends with a space, but the header does not.
    for (number, line) in text.split('\n').enumerate() {
        outln!("{line}{}", if number == 0 { "" } else { " " });
    }
    Ok(())
}
