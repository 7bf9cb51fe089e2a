//! Merges overlapping state batches (`PersisterStateBatchCombiner`).
//!
//! Where they overlap the higher delivery count wins, and then the higher state. Adjacent batches with the same count
//! and state are joined.

use super::api::{StateBatch, UNINITIALIZED_START_OFFSET};
use std::borrow::Cow;

/// Merges both lists in order, from `start_offset` on. It takes linear time if each of them is sorted.
pub(crate) fn combine(so_far: &[StateBatch], new: &[StateBatch], start_offset: i64) -> Vec<StateBatch> {
    let from = if start_offset == UNINITIALIZED_START_OFFSET { i64::MIN } else { start_offset };
    overlay(&in_order(so_far), &in_order(new), from)
}

/// Sorts the batches and resolves their overlaps. A batch that ends before it begins is dropped.
fn in_order(batches: &[StateBatch]) -> Cow<'_, [StateBatch]> {
    let has_records = |batch: &StateBatch| batch.first_offset <= batch.last_offset;
    if batches.iter().all(has_records) && batches.is_sorted_by(|a, b| a.last_offset < b.first_offset) {
        return Cow::Borrowed(batches);
    }
    match batches.split_at(batches.len() / 2) {
        ([], _) => Cow::Borrowed(&[]),
        (left, right) => Cow::Owned(overlay(&in_order(left), &in_order(right), i64::MIN)),
    }
}

fn overlay(mut a: &[StateBatch], mut b: &[StateBatch], mut from: i64) -> Vec<StateBatch> {
    let mut combined: Vec<StateBatch> = Vec::new();
    loop {
        let piece = match (first_from(&mut a, from), first_from(&mut b, from)) {
            (None, None) => return combined,
            (Some(only), None) | (None, Some(only)) => only,
            (Some(a), Some(b)) => first_piece(a, b),
        };
        match combined.last_mut() {
            Some(last) if last.last_offset + 1 == piece.first_offset && priority(last) == priority(&piece) => {
                last.last_offset = piece.last_offset;
            }
            _ => combined.push(piece),
        }
        let Some(next) = piece.last_offset.checked_add(1) else { return combined };
        from = next;
    }
}

/// Skips the offsets below `from`, and returns the remainder of the next batch.
fn first_from(batches: &mut &[StateBatch], from: i64) -> Option<StateBatch> {
    while batches.first()?.last_offset < from {
        batches.split_off_first();
    }
    batches.first().map(|batch| StateBatch { first_offset: batch.first_offset.max(from), ..*batch })
}

/// Returns the range from the lowest offset of the two batches up to where another batch may take precedence.
fn first_piece(a: StateBatch, b: StateBatch) -> StateBatch {
    if a.first_offset == b.first_offset {
        let winner = if priority(&a) >= priority(&b) { a } else { b };
        return StateBatch { last_offset: a.last_offset.min(b.last_offset), ..winner };
    }
    let (earlier, later) = if a.first_offset < b.first_offset { (a, b) } else { (b, a) };
    StateBatch { last_offset: earlier.last_offset.min(later.first_offset - 1), ..earlier }
}

fn priority(batch: &StateBatch) -> (i16, i8) {
    (batch.delivery_count, batch.delivery_state)
}
