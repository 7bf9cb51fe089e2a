//! Runs jobs on all cores, and passes their results to the caller in order. So no result depends on the number of cores.

use super::error::Result;
use ottla_client::Error;
use std::sync::mpsc::sync_channel;
use std::thread;

/// How many results a thread may have waiting.
const WAITING_MAX: usize = 4;
/// A worker's stack is as large as the main thread's. A record may have 100 levels, and so may the JSON in its strings.
const STACK_BYTES: usize = 8 << 20;

pub(super) fn threads() -> usize {
    thread::available_parallelism().map_or(1, usize::from)
}

/// How much input to give to one call of [`map`]. Buffers that are reused soon cause no page faults.
pub(super) fn step_bytes(threads: usize) -> usize {
    (threads << 19).min(8 << 20)
}

/// Starts at most one thread for each of `states`, of which there must be one. `consume` runs on the calling thread
/// meanwhile, and its first error ends the work.
pub(super) fn map<S: Send, J: Send, R: Send>(
    states: &mut [S],
    jobs: Vec<J>,
    work: impl Fn(&mut S, J) -> R + Sync,
    mut consume: impl FnMut(R) -> Result<()>,
) -> Result<()> {
    let (count, threads, work) = (jobs.len(), states.len().min(jobs.len()), &work);
    if threads <= 1 {
        return jobs.into_iter().try_for_each(|job| consume(work(&mut states[0], job)));
    }
    let mut shares = Vec::from_iter((0..threads).map(|_| Vec::new()));
    jobs.into_iter().enumerate().for_each(|(index, job)| shares[index % threads].push(job));
    thread::scope(|scope| {
        let mut results = Vec::new();
        for (state, share) in states.iter_mut().zip(shares) {
            let (sender, receiver) = sync_channel(WAITING_MAX);
            let run = move || share.into_iter().try_for_each(|job| sender.send(work(state, job)).ok());
            thread::Builder::new().stack_size(STACK_BYTES).spawn_scoped(scope, run).map_err(Error::from)?;
            results.push(receiver);
        }
        // A channel ends early only if its thread has panicked, which the scope passes on.
        (0..count).map_while(|index| results[index % threads].recv().ok()).try_for_each(&mut consume)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn results_arrive_in_order_until_the_first_error_with_any_number_of_threads() {
        for threads in [1, 2, 7, 200] {
            let mut seen = Vec::new();
            let consume = |result: u32| {
                seen.push(result);
                if result < 60 { Ok(()) } else { Err(Error::kafka("full").into()) }
            };
            assert!(map(&mut vec![(); threads], Vec::from_iter(0..100), |(), job: u32| 2 * job, consume).is_err());
            assert_eq!(seen, Vec::from_iter((0..=60).step_by(2)));
        }
    }
}
