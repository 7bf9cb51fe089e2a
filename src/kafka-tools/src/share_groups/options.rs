//! Validates the combination of options, in the same order as Kafka's tool.

use crate::failure::Outcome;
use crate::generated;
use crate::groups::options::{at_most_one, check_describe, require_any, require_execute_or_dry_run};
use crate::jopt::Options;

const ACTIONS: [&str; 5] = ["list", "describe", "delete", "reset-offsets", "delete-offsets"];
pub(super) const SCENARIOS: [&str; 6] =
    ["to-offset", "to-datetime", "to-earliest", "to-latest", "to-current", "from-file"];

pub(super) fn read(args: &[String]) -> Outcome<Options> {
    let options = Options::parse(&generated::SHARE_GROUPS, args)?;
    options.help_or_version()?;
    options.require(&["bootstrap-server"])?;
    if options.has("describe") {
        check_describe(&options, &["members", "offsets", "state"])?;
    }
    if options.has("delete") {
        check_delete(&options)?;
    }
    if options.has("delete-offsets") && options.count(&["group", "topic"]) < 2 {
        return Err(options.usage("Option [delete-offsets] takes the following options: [group], [topic]"));
    }
    if options.has("reset-offsets") {
        check_reset(&options)?;
    }
    options.exclude("group", &["all-groups", "list"])?;
    options.exclude("topic", &["list", "describe", "delete"])?;
    if options.count(&ACTIONS) != 1 {
        return Err(options.usage(format!("Command must include exactly one action: --{}.", ACTIONS.join(", --"))));
    }
    Ok(options)
}

fn check_delete(options: &Options) -> Outcome {
    Err(options.usage(match options.count(&["group", "all-groups"]) {
        0 => "Option [delete] takes the options [group] or [all-groups].",
        2 => "Option [delete] takes either [group] or [all-groups], not both.",
        _ if options.count(&["topic", "all-topics"]) > 0 => {
            "Option [delete] does not take the options [topic] or [all-topics]."
        }
        _ => return Ok(()),
    }))
}

fn check_reset(options: &Options) -> Outcome {
    require_execute_or_dry_run(options)?;
    if !options.has("group") {
        return Err(options.usage("Option [reset-offsets] takes the option: [group]"));
    }
    for names in [&["topic", "all-topics", "from-file"][..], &SCENARIOS] {
        let mut sorted = names.to_vec();
        sorted.sort_unstable();
        require_any(options, "reset-offsets", &sorted)?;
        at_most_one(options, names)?;
    }
    Ok(())
}
