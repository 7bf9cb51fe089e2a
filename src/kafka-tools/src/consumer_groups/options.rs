//! Validates the combination of options.

use crate::failure::Outcome;
use crate::generated;
use crate::groups::options::{at_most_one, check_describe, require_execute_or_dry_run, require_groups};
use crate::groups::reset::SCENARIOS;
use crate::jopt::Options;

const ACTIONS: [&str; 6] = ["list", "describe", "delete", "reset-offsets", "delete-offsets", "validate-regex"];

pub(super) fn read(args: &[String]) -> Outcome<Options> {
    let options = Options::parse(&generated::CONSUMER_GROUPS, args)?;
    options.help_or_version()?;
    if !options.has("validate-regex") {
        options.require(&["bootstrap-server"])?;
    }
    if options.has("describe") {
        check_describe(&options, &["members", "offsets", "state"])?;
    }
    if options.has("delete") {
        require_groups(&options, "delete")?;
        if options.has("topic") {
            return Err(
                options.usage("The consumer does not support topic-specific offset deletion from a consumer group.")
            );
        }
    }
    if options.has("delete-offsets") && options.count(&["group", "topic"]) < 2 {
        return Err(options.usage("Option [delete-offsets] takes the following options: [group], [topic]"));
    }
    if options.has("reset-offsets") {
        check_reset(&options)?;
    }
    options.exclude("group", &["all-groups", "list"])?;
    options.exclude("topic", &["list", "describe"])?;
    if options.count(&ACTIONS) != 1 {
        return Err(options.usage(format!("Command must include exactly one action: --{}", ACTIONS.join(", --"))));
    }
    Ok(options)
}

fn check_reset(options: &Options) -> Outcome {
    if options.count(&["execute", "dry-run"]) == 0 {
        errln!(
            "WARN: No action will be performed as the --execute option is missing. In version 5.0, this command will \
             require either --dry-run or --execute to be specified. You should add the --dry-run option explicitly if \
             you are scripting this command and want to keep the current default behavior without prompting."
        );
    } else {
        require_execute_or_dry_run(options)?;
    }
    require_groups(options, "reset-offsets")?;
    at_most_one(options, &SCENARIOS)
}
