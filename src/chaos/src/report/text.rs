//! The printed report. Its length does not depend on the size of the test suite, because the JSON has the full lists.

use super::{Effect, Report, SparedGroup, spared};
use crate::kinds::Kind;
use ottla_base::words::{counted, shortened};
use std::collections::{BTreeMap, BTreeSet};

/// The types of effect, with the likeliest causes of a failure first, and the maximum number of lines for each. There are
/// few kinds of race, and each has its own advice.
const EFFECTS: [(&str, usize); 5] =
    [("redelivered", 4), ("written-twice", 4), ("race", usize::MAX), ("open-transaction", 2), ("start-committed", 1)];
const DUPLICATES_ADVICE: &str = "  Enable idempotence, or leave this fault out with --chaos-only=-lost-response.";
const FAULTS_MAX: usize = 5;
/// The maximum number of groups that are named for one reason.
const GROUPS_MAX: usize = 10;
const CAVEATS: &str = "\
A seed repeats the broker's choices, but not the application's timing, so a failure may need several runs to recur.
The broker sees which records it delivered, but not which ones the application processed.";

/// `effects` also has those that the report omits.
pub(super) fn of_report(report: &Report, effects: &[Effect]) -> String {
    let Report { seed, count, counts, faults, spared_text, .. } = report;
    let spared = (!spared_text.is_empty()).then(|| spared_text.clone());
    if *count == 0 {
        let warning = format!(
            "Chaos with seed {seed} injected no fault, so no failure handling was tested. Faults are triggered when \
             clients produce, fetch or commit. Check that they use this broker, and that the chosen kinds apply to them."
        );
        return Vec::from_iter([warning].into_iter().chain(spared)).join("\n");
    }
    let counts = Vec::from_iter(counts.iter().map(|(kind, count)| format!("{count} {kind}"))).join(", ");
    let mut lines = vec![format!("Chaos with seed {seed} injected {}: {counts}.", counted(*count, "fault"))];
    lines.extend((!effects.is_empty()).then(|| "Effects that the broker saw:".to_owned()));
    lines.extend(of_effects(effects));
    lines.extend(spared);
    let faults = Vec::from_iter(faults.iter().filter(|it| it.kind != Kind::Delay.name()));
    let omitted = faults.len().saturating_sub(FAULTS_MAX);
    if omitted > 0 {
        lines.push(format!("The last {FAULTS_MAX} faults other than delays (the broker's log has all):"));
    } else if !faults.is_empty() {
        lines.push("Faults other than delays:".to_owned());
    }
    lines.extend(faults[omitted..].iter().map(|it| format!("  {}", it.text)));
    lines.push(CAVEATS.to_owned());
    lines.join("\n")
}

/// Shows the latest effects of each type. Every group or topic gets one line before any gets a second.
fn of_effects(effects: &[Effect]) -> Vec<String> {
    let mut lines = Vec::new();
    for (name, limit) in EFFECTS {
        let all = Vec::from_iter(effects.iter().filter(|it| it.effect == name));
        let mut subjects = BTreeSet::new();
        let (first, further): (Vec<_>, Vec<_>) =
            (0..all.len()).rev().partition(|&at| subjects.insert(&all[at].subject));
        let shown = BTreeSet::from_iter(first.into_iter().chain(further).take(limit));
        lines.extend(shown.iter().map(|&at| format!("  {}", all[at].text)));
        lines.extend((all.len() > limit).then(|| format!("  ({} more like these)", all.len() - limit)));
        lines.extend((name == "written-twice" && !all.is_empty()).then(|| DUPLICATES_ADVICE.to_owned()));
    }
    lines
}

pub(super) fn of_spared(groups: &[SparedGroup]) -> String {
    if groups.is_empty() {
        return String::new();
    }
    let mut by_reason = BTreeMap::<_, Vec<_>>::new();
    groups.iter().for_each(|it| by_reason.entry(it.reason).or_default().push(format!("{:?}", it.group)));
    let groups = counted(groups.len(), "group");
    let mut lines = vec![format!("Redelivery was not tested for {groups}:")];
    for (reason, names) in by_reason {
        lines.push(format!("  {}: {}.", spared::explanation(reason), shortened(names, GROUPS_MAX, ", ")));
    }
    lines.join("\n")
}
