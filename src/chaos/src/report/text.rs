//! The printed report. Its length does not depend on the size of the test suite, because the JSON has the full lists.

use super::{Effect, Fault, Report, SparedGroup, spared};
use crate::kinds::Kind;
use ottla_base::words::{counted, shortened};
use std::collections::{BTreeMap, BTreeSet};

/// The types of effect, with the likeliest causes of a failure first, and the maximum number of lines for each. There are
/// few kinds of race, and each has its own advice.
const EFFECTS: [(&str, usize); 5] =
    [("redelivered", 4), ("written-twice", 4), ("open-transaction", 2), ("race", usize::MAX), ("start-committed", 1)];
/// The kinds of fault whose effect the broker can see, each with that effect.
const CAUSES: [(Kind, &str); 2] = [(Kind::Evict, "redelivered"), (Kind::LostResponse, "written-twice")];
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
    if faults.len() > FAULTS_MAX {
        lines.push(format!("{FAULTS_MAX} of the faults other than delays (the broker's log has all):"));
    } else if !faults.is_empty() {
        lines.push("Faults other than delays:".to_owned());
    }
    lines.extend(likeliest_causes(&faults, effects).iter().map(|it| format!("  {}", it.text)));
    lines.push(CAVEATS.to_owned());
    lines.join("\n")
}

/// Chooses the latest faults, but those with an effect before others, and one of each kind before a second. Those with
/// an effect are listed first, and otherwise the order is kept.
fn likeliest_causes<'a>(faults: &[&'a Fault], effects: &[Effect]) -> Vec<&'a Fault> {
    let seen = BTreeSet::from_iter(effects.iter().map(|it| (it.effect, &it.subject)));
    let mut turns = BTreeMap::<_, usize>::new();
    let mut ranked = Vec::from_iter(faults.iter().enumerate().rev().map(|(at, it)| {
        let has_effect =
            CAUSES.iter().any(|(kind, effect)| kind.name() == it.kind && seen.contains(&(*effect, &it.subject)));
        let turn = turns.entry((has_effect, it.kind)).or_default();
        *turn += 1;
        (!has_effect, *turn, at)
    }));
    ranked.sort_by_key(|&(is_harmless, turn, _)| (is_harmless, turn));
    ranked.truncate(FAULTS_MAX);
    ranked.sort_by_key(|&(is_harmless, _, at)| (is_harmless, at));
    ranked.into_iter().map(|(.., at)| faults[at]).collect()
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
