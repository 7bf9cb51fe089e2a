//! Fits a report on one screen.

use super::rows::{State, Topic};
use super::words::records;
use ottla_base::words::counted;

pub(super) const LINES_MAX: usize = 22;
/// A topic is shown with at least this many lines, if it has them.
const TOPIC_LINES_MIN: usize = 7;

/// Shows the first topics in detail, and counts those that do not fit.
pub(super) fn text(notes: &[String], topics: &[Topic]) -> String {
    let mut lines = notes.to_vec();
    let is_crowded = lines.len() + topics.iter().map(|it| 1 + details(it)).sum::<usize>() >= LINES_MAX;
    let mut rest = topics;
    // The last line is kept for the count.
    while let ([topic, others @ ..], free @ 1..) = (rest, (LINES_MAX - 1).saturating_sub(lines.len())) {
        if free < TOPIC_LINES_MIN.min(1 + details(topic)) {
            break;
        }
        let share = if is_crowded { (free / rest.len()).max(TOPIC_LINES_MIN) } else { free };
        lines.push(heading(topic));
        lines.extend(body(topic, share - 1));
        rest = others;
    }
    if !rest.is_empty() {
        let noted = rest.iter().filter(|it| !it.notes.is_empty()).count();
        let written = records(rest.iter().map(|it| it.written).sum());
        let unread: i64 = rest.iter().map(|it| it.unread).sum();
        let topics = counted(rest.len(), "more topic");
        lines.push(format!("and {topics} ({noted} with notes): {written} written, {unread} unread"));
    }
    if lines.is_empty() {
        // This is also true for a user who may describe no topic.
        lines.push("There is no activity to show.".to_owned());
    }
    lines.join("\n") + "\n"
}

fn details(topic: &Topic) -> usize {
    topic.notes.len() + topic.writers.len() + topic.readers.len() + topic.groups.len()
}

fn heading(topic: &Topic) -> String {
    let state = match topic.state {
        State::Exists => counted(topic.partitions, "partition"),
        State::Deleted => "deleted".to_owned(),
        State::Missing => return format!("topic {:?} does not exist", topic.topic),
    };
    let mut text = format!("topic {:?} ({state}): {} written", topic.topic, records(topic.written));
    for (count, what) in [(topic.aborted, "aborted"), (topic.unread, "unread")] {
        if count > 0 {
            text += &format!(", {count} {what}");
        }
    }
    text
}

/// Returns at most `lines_max` lines. It shortens the longest list first, so that each kind of row stays visible.
fn body(topic: &Topic, lines_max: usize) -> Vec<String> {
    let mut counts = [topic.notes.len(), topic.writers.len(), topic.readers.len(), topic.groups.len()];
    let has_count = details(topic) > lines_max;
    let omitted = details(topic).saturating_sub(lines_max - usize::from(has_count));
    for _ in 0..omitted {
        counts.iter_mut().max().into_iter().for_each(|count| *count -= 1);
    }
    let [notes, writers, readers, groups] = counts;
    let rows = topic.writers[topic.writers.len() - writers..].iter().map(|it| &it.text);
    let rows = rows.chain(topic.main_readers(readers).into_iter().map(|it| &it.text));
    let rows = rows.chain(topic.main_groups(groups).into_iter().map(|it| &it.text));
    let notes = topic.notes[..notes].iter().map(|note| format!("  ! {note}"));
    let count = has_count.then(|| format!("    and {}", counted(omitted, "more line")));
    notes.chain(rows.map(|row| format!("    {row}"))).chain(count).collect()
}
