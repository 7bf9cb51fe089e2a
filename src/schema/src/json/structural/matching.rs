//! Pairs the members of two combinations one to one, and compares as few pairs as it can.

use std::collections::VecDeque;

/// Returns an item of `0..few` for which no partner in `0..many` is left, or `None` if each can have its own.
pub(super) fn unmatched<E>(
    few: usize,
    many: usize,
    mut fits: impl FnMut(usize, usize) -> Result<bool, E>,
) -> Result<Option<usize>, E> {
    let mut partner_of_few = vec![None; few];
    let mut partner_of_many: Vec<Option<usize>> = vec![None; many];
    // For each candidate, the last search that reached it, and from which item.
    let mut reached = vec![(usize::MAX, 0); many];
    // Members usually keep their order, so a search begins after the previous partner.
    let mut next = 0;
    for item in 0..few {
        let mut waiting = VecDeque::from([item]);
        let mut free = None;
        while free.is_none() {
            let Some(from) = waiting.pop_front() else { return Ok(Some(item)) };
            for candidate in (next..many).chain(0..next) {
                if fits(from, candidate)? && reached[candidate].0 != item {
                    reached[candidate] = (item, from);
                    let Some(rival) = partner_of_many[candidate] else {
                        free = Some(candidate);
                        break;
                    };
                    waiting.push_back(rival);
                }
            }
        }
        next = free.map_or(0, |candidate| candidate + 1);
        while let Some(candidate) = free {
            let from = reached[candidate].1;
            partner_of_many[candidate] = Some(from);
            free = partner_of_few[from].replace(candidate);
        }
    }
    Ok(None)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_a_matching_wherever_one_exists() {
        // Every graph of three items and four candidates, beside all ways to choose their partners.
        for edges in 0u32..1 << 12 {
            let fits = |item: usize, candidate: usize| edges >> (4 * item + candidate) & 1 == 1;
            let mut choices = (0..64).map(|choice| [choice % 4, choice / 4 % 4, choice / 16]);
            let exists = choices.any(|[a, b, c]| a != b && a != c && b != c && fits(0, a) && fits(1, b) && fits(2, c));
            let found = unmatched(3, 4, |item, candidate| Ok::<_, ()>(fits(item, candidate)));
            assert_eq!(found.unwrap().is_none(), exists, "{edges:b}");
        }
    }
}
