//! Option checks that the group tools share.

use crate::failure::Outcome;
use crate::jopt::Options;

/// Validates `--describe`. The options in `views` are mutually exclusive, and must include `state`.
pub(crate) fn check_describe(options: &Options, views: &[&str]) -> Outcome {
    require_groups(options, "describe")?;
    if options.count(views) > 1 {
        let views = views.join("], [");
        return Err(options.usage(format!("Option [describe] takes at most one of these options: [{views}]")));
    }
    if options.value("state")?.is_some() {
        return Err(options.usage("Option [describe] does not take a value for [state]"));
    }
    Ok(())
}

pub(crate) fn require_groups(options: &Options, action: &str) -> Outcome {
    require_any(options, action, &["all-groups", "group"])
}

pub(crate) fn require_any(options: &Options, action: &str, names: &[&str]) -> Outcome {
    if options.count(names) == 0 {
        return Err(options.usage(format!("Option [{action}] takes one of these options: [{}]", names.join("], ["))));
    }
    Ok(())
}

pub(crate) fn require_execute_or_dry_run(options: &Options) -> Outcome {
    match options.count(&["execute", "dry-run"]) {
        0 => Err(options.usage("Option [reset-offsets] takes the option: [execute] or [dry-run]")),
        1 => Ok(()),
        _ => Err(options.usage("Option [reset-offsets] only accepts one of [execute] and [dry-run]")),
    }
}

pub(crate) fn at_most_one(options: &Options, names: &[&str]) -> Outcome {
    names.iter().try_for_each(|name| options.exclude(name, names))
}
