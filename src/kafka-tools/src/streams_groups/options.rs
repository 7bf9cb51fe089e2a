//! Validates the combination of options, in the same order as Kafka's tool.

use crate::failure::{Failure, Outcome};
use crate::groups::options::{at_most_one, check_describe, require_any, require_execute_or_dry_run, require_groups};
use crate::groups::reset::SCENARIOS;
use crate::jopt::Options;
use crate::{generated, jdk};

const INPUT_TOPICS: [&str; 2] = ["all-input-topics", "input-topic"];

pub(super) fn read(args: &[String]) -> Outcome<Options> {
    let options = Options::parse(&generated::STREAMS_GROUPS, args).map_err(|thrown| Failure::said(thrown.message))?;
    options.help_or_version()?;
    options.require(&["bootstrap-server"])?;
    if options.has("describe") {
        check_describe(&options, &["members", "offsets", "state", "topology"])?;
    }
    if options.has("delete") {
        require_groups(&options, "delete")?;
        if options.count(&INPUT_TOPICS) > 0 {
            return Err(
                options.usage("Kafka Streams does not support topic-specific offset deletion from a streams group.")
            );
        }
    }
    if options.has("delete-offsets") {
        check_delete_offsets(&options)?;
    }
    if options.has("reset-offsets") {
        require_execute_or_dry_run(&options)?;
        require_groups(&options, "reset-offsets")?;
        at_most_one(&options, &SCENARIOS)?;
    }
    check_internal_topics(&options)?;
    if options.count(&["dry-run", "execute"]) > 0 && !options.has("reset-offsets") {
        return Err(options.usage("Only Option [reset-offsets] accepts [execute] or [dry-run]"));
    }
    options.exclude("list", &["members", "offsets", "topology"])?;
    options.exclude("group", &["all-groups", "list"])?;
    options.exclude("input-topic", &["list", "describe", "delete"])?;
    if options.count(&["list", "describe", "delete", "reset-offsets", "delete-offsets"]) != 1 {
        return Err(options.usage(
            "Command must include exactly one action: --list, --describe, --delete, --reset-offsets, or \
             --delete-offsets.",
        ));
    }
    Ok(options)
}

fn check_delete_offsets(options: &Options) -> Outcome {
    let groups = options.values("group");
    if groups.is_empty() || options.count(&INPUT_TOPICS) == 0 {
        return Err(options.usage(
            "Option [delete-offsets] takes the [group] and one of these options: [all-input-topics], [input-topic]",
        ));
    }
    if groups.len() > 1 {
        let found = jdk::list(groups);
        return Err(
            options.usage(format!("Option [delete-offsets] supports only one [group] at a time, but found: {found}"))
        );
    }
    Ok(())
}

fn check_internal_topics(options: &Options) -> Outcome {
    let (resets, executes) = (options.has("reset-offsets"), options.has("execute"));
    if options.has("delete-all-internal-topics") {
        require_any(options, "delete-all-internal-topics", &["delete", "reset-offsets"])?;
        if resets && !executes {
            return Err(
                options.usage("Option [delete-all-internal-topics] takes [execute] when [reset-offsets] is used.")
            );
        }
    } else if options.has("delete-internal-topic") && !(resets && executes) {
        return Err(options.usage("Option [delete-internal-topic] takes [reset-offsets] when [execute] is used."));
    }
    Ok(())
}
