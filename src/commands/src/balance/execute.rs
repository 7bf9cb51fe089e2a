//! `--execute`: plans, executes the plan, and plans again until no work is left. `moves` makes the decisions.
//!
//! This runs in one task. Signals are handled between rounds, so that no request is in flight when moves are cancelled.
//!
//! Invariant: the throttles are removed only when no move of this run needs them any more.

use super::moves::{Limits, Moves, Sizes, SkipReason, Task};
use super::report::{self, Ticker};
use super::snapshot::{Proposal, Snapshot};
use super::throttles::{CONFIGURE, Claim, Throttles};
use super::{INCOMPLETE, Options, Policy, TAKEN_OVER, print, read, show};
use crate::words::{bytes, counted, some_of};
use ottla_base::errors::codes;
use ottla_client::admin::acls::Operation;
use ottla_client::admin::cluster::Fenced;
use ottla_client::admin::elections::ElectionType;
use ottla_client::admin::reassignments::ReplicationFactor;
use ottla_client::{Backoff, Client, Error, Result, TopicPartition};
use ottla_kafka_tools::outln;
use ottla_net::time::{self, Instant};
use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// The most plans that one run executes. A cluster that is still unbalanced after them is changing faster than it can
/// be balanced.
const PLANS_MAX: usize = 5;
/// The bounds of the pause between rounds. The pause doubles after each round in which no task starts or ends.
const PAUSE_MIN: Duration = Duration::from_millis(25);
const PAUSE_MAX: Duration = Duration::from_secs(1);
const SIZES_EVERY_MS: u64 = 1_000;
/// How long to wait for this run's claim to become visible on the brokers.
const CLAIM_TIMEOUT: Duration = Duration::from_secs(60);
/// How long reassignments wait after a snapshot, if the controller is too old to reject a changed replication factor. A
/// broker with stale metadata lists both the old and the new replicas of a completed move, and a plan would keep that
/// higher replication factor. The wait lets the broker catch up.
const CATCH_UP_MS: u64 = 3_000;

/// Why a run ends before its work is done.
#[derive(Debug)]
enum Stop {
    /// A signal arrived. The value is the exit code.
    Signal(u8),
    TakenOver,
    Failed(Error),
}

impl From<Error> for Stop {
    fn from(error: Error) -> Stop {
        Stop::Failed(error)
    }
}

#[derive(Debug)]
struct Run<'a> {
    client: &'a Client,
    options: &'a Options,
    policy: Policy,
    /// Set to the exit code when a signal arrives.
    signal: &'a Cell<Option<u8>>,
    began: Instant,
    snapshot: Snapshot,
    snapshot_ms: u64,
    throttles: Throttles,
    skipped: BTreeMap<TopicPartition, SkipReason>,
    /// Whether reassignments that this run is responsible for may still be in progress.
    is_moving: bool,
    /// The replica sizes for the next round's view.
    sizes: Sizes,
    sizes_due_ms: u64,
}

/// Balances the cluster, removes the throttles, and returns the exit code.
pub(super) async fn execute(
    client: &Client,
    options: &Options,
    policy: Policy,
    snapshot: Snapshot,
    signal: &Cell<Option<u8>>,
) -> Result<u8> {
    let skipped = BTreeMap::new();
    let proposal = snapshot.propose(&options.drain, policy, options.disk_percent_max, &skipped);
    check_permissions(&snapshot, &proposal, options)?;
    let throttles = Throttles::open(client, &snapshot, options.throttle).await?;
    let began = Instant::now();
    let mut run = Run {
        client,
        options,
        policy,
        signal,
        began,
        snapshot,
        snapshot_ms: 0,
        throttles,
        skipped,
        is_moving: false,
        sizes: Sizes::new(),
        sizes_due_ms: 0,
    };
    let outcome = run.balance(proposal).await;
    if matches!(outcome, Err(Stop::TakenOver)) {
        outln!("A later run of ottla balance has taken over, with the running moves and their throttles.");
        return Ok(TAKEN_OVER);
    }
    let swept = if run.is_moving {
        outln!("Moves may be running, and keep their throttles. Run this again to finish them and remove those.");
        Ok(())
    } else {
        run.sweep().await
    };
    print(&report::skipped_partitions(&run.skipped));
    match outcome {
        Ok(rest) => swept.map(|()| run.conclude(&rest)),
        Err(Stop::Signal(code)) => {
            swept?;
            outln!("Interrupted. Finished moves stay; run this again to continue.");
            Ok(code)
        }
        Err(Stop::TakenOver) => Ok(TAKEN_OVER),
        Err(Stop::Failed(error)) => Err(error),
    }
}

fn check_permissions(snapshot: &Snapshot, proposal: &Proposal, options: &Options) -> Result<()> {
    let mut missing = Vec::new();
    if !snapshot.authorized.allows(Operation::Alter) {
        missing.push("Alter on the cluster".to_owned());
    }
    let copied: BTreeSet<_> = proposal.tasks.iter().filter(|it| it.copies()).map(|it| &it.partition.topic).collect();
    for operation in CONFIGURE.into_iter().filter(|_| options.throttle.is_some() && !copied.is_empty()) {
        if !snapshot.authorized.allows(operation) {
            missing.push(format!("{operation:?} on the cluster (for the throttle)"));
        }
        let denied = copied.iter().filter(|name| !snapshot.topics[name.as_str()].authorized.allows(operation));
        let denied: Vec<_> = denied.collect();
        if !denied.is_empty() {
            missing.push(format!("{operation:?} on the topics {} (for the throttle)", some_of(&denied)));
        }
    }
    if missing.is_empty() {
        return Ok(());
    }
    Err(Error::with(
        codes::CLUSTER_AUTHORIZATION_FAILED,
        format!("the user is missing the permission {}", missing.join("; ")),
    ))
}

impl Run<'_> {
    /// Executes plans until no work is left or `PLANS_MAX` is reached. Returns the plan for the final state of the
    /// cluster, which shows any remaining work.
    async fn balance(&mut self, mut proposal: Proposal) -> std::result::Result<Proposal, Stop> {
        if self.throttles.has_earlier_run() {
            outln!("Taking over from an earlier run, which was killed or will stop now.");
            self.is_moving = true;
            self.take_over().await?;
            proposal = self.plan_again().await?;
        }
        show(&self.snapshot, &proposal, self.options)?;
        if proposal.tasks.iter().any(Task::copies) {
            let rate = self.options.throttle.map(|rate| format!("at {}/s for each broker", bytes(rate)));
            outln!("Copying {}.", rate.as_deref().unwrap_or("without a throttle"));
            // This output is only informational, so a broker that has just died must not fail the run here.
            let live = self.snapshot.live();
            if let Ok(Ok(remarks)) =
                time::timeout(self.client.config().request_timeout, self.throttles.describe_user_throttles(&live)).await
            {
                print(&remarks);
            }
        }
        for plan in 1..=PLANS_MAX {
            if proposal.tasks.is_empty() {
                break;
            }
            if plan > 1 {
                outln!("The cluster has changed meanwhile.");
                print(&report::summary(&self.snapshot, &proposal));
                print(&report::shortfalls(&self.snapshot, &proposal, &self.options.drain));
            }
            self.execute_tasks(proposal.tasks).await?;
            proposal = self.plan_again().await?;
        }
        self.is_moving = false;
        Ok(proposal)
    }

    async fn take_over(&mut self) -> std::result::Result<(), Stop> {
        let (deadline, mut backoff) = (self.client.deadline(), Backoff::new(self.client.config()));
        loop {
            let mut claim = self.throttles.claim().await;
            if claim == Ok(Claim::Held) {
                claim = self.throttles.take_over_rates(&self.snapshot.live()).await.map(|()| Claim::Held);
            }
            match claim {
                Ok(Claim::Held) => break,
                Ok(Claim::Lost) => return Err(Stop::TakenOver),
                Err(error) if !is_transient(&error) => return Err(error.into()),
                _ if backoff.wait(deadline).await => {}
                _ => return Err(Error::timeout("the earlier run's claim cannot be replaced").into()),
            }
        }
        // If the earlier run is still alive, it finishes its current round. Wait, so that the plan sees those moves.
        time::sleep(PAUSE_MAX).await;
        Ok(())
    }

    async fn plan_again(&mut self) -> Result<Proposal> {
        self.snapshot = read::snapshot(self.client).await?;
        self.snapshot_ms = self.now_ms();
        self.throttles.read_all(&self.snapshot).await?;
        let proposal =
            self.snapshot.propose(&self.options.drain, self.policy, self.options.disk_percent_max, &self.skipped);
        check_permissions(&self.snapshot, &proposal, self.options)?;
        Ok(proposal)
    }

    async fn execute_tasks(&mut self, tasks: Vec<Task>) -> std::result::Result<(), Stop> {
        let limits = Limits {
            moves: self.options.moves_max,
            moves_per_broker: self.options.moves_per_broker_max,
            stall_ms: self.options.stall_timeout.as_millis() as u64,
            drain: self.options.drain.clone(),
        };
        let mut moves = Moves::new(tasks, limits, self.now_ms());
        let (mut ticker, mut pause) = (Ticker::default(), PAUSE_MIN);
        let (mut stop, mut failing_since, mut pending_since) = (None, None, None);
        self.is_moving = true;
        while self.is_moving {
            if let (None, Some(code)) = (&stop, self.signal.get()) {
                stop = Some(Stop::Signal(code));
                moves.stop();
            }
            let before = moves.unfinished();
            let round = self.round(&mut moves).await;
            if stop.is_none() && round == Ok(Claim::Held) {
                ticker.lines(&moves, self.now_ms()).iter().for_each(|line| self.log(line));
            }
            pending_since = (round == Ok(Claim::Pending)).then(|| pending_since.unwrap_or_else(Instant::now));
            if pending_since.is_some_and(|since| since.elapsed() >= CLAIM_TIMEOUT) {
                return Err(Error::timeout("the brokers do not show this run's entry in the throttled replicas").into());
            }
            match round {
                Ok(Claim::Lost) => return Err(Stop::TakenOver),
                Ok(Claim::Pending) => {}
                Ok(Claim::Held) => (self.is_moving, failing_since) = (!moves.is_done(), None),
                Err(error) if is_transient(&error) => {
                    if failing_since.is_none() {
                        self.log(&format!("waiting: the cluster does not respond: {}", error.message));
                    }
                    let api_timeout = self.client.config().api_timeout;
                    let timeout =
                        if stop.is_some() { api_timeout } else { self.options.stall_timeout.max(api_timeout) };
                    if failing_since.get_or_insert_with(Instant::now).elapsed() >= timeout {
                        return Err(error.into());
                    }
                }
                Err(error) if stop.is_some() => {
                    // While stopping, a round may hit the same error after its cancellations have succeeded.
                    self.is_moving = !moves.is_done();
                    if failing_since.get_or_insert_with(Instant::now).elapsed() >= self.client.config().api_timeout {
                        return Err(error.into());
                    }
                }
                Err(error) => {
                    stop = Some(Stop::Failed(error));
                    moves.stop();
                }
            }
            pause = if moves.unfinished() == before { PAUSE_MAX.min(pause * 2) } else { PAUSE_MIN };
            time::sleep(pause).await;
        }
        self.skipped.extend(moves.skipped().clone());
        if let cancelled @ 1.. = moves.progress().cancelled {
            self.log(&format!("{} cancelled", counted(cancelled, "running move")));
        }
        stop.map_or(Ok(()), Err)
    }

    /// Reads the cluster and sends one round of requests. Does nothing unless this run holds the claim.
    async fn round(&mut self, moves: &mut Moves) -> Result<Claim> {
        let claim = self.throttles.claim().await?;
        if claim != Claim::Held {
            return Ok(claim);
        }
        let now_ms = self.now_ms();
        let watched = moves.watched(now_ms);
        let mut view = read::view(self.client, &self.snapshot, watched, self.throttles.marked()).await?;
        // Use the previous round's sizes, so that a hanging broker cannot delay a reassignment until the view is stale.
        view.sizes = std::mem::take(&mut self.sizes);
        let actions = moves.step(&view, self.now_ms());
        if !actions.cancel.is_empty() {
            // Per-partition errors are ignored, because the next view shows the outcome of each cancellation.
            let cancelled: Vec<_> = actions.cancel.iter().map(|it| (it, None)).collect();
            self.client.alter_reassignments(&cancelled, ReplicationFactor::MayChange).await?;
        }
        self.throttles.set(moves.throttled()).await?;
        if !actions.assign.is_empty() {
            let targets: Vec<_> = actions.assign.iter().map(|(it, replicas)| (it, Some(replicas.as_slice()))).collect();
            let failures = match self.client.alter_reassignments(&targets, ReplicationFactor::Stays).await {
                Err(error) if error.code == codes::UNSUPPORTED_VERSION => {
                    if now_ms < self.snapshot_ms + CATCH_UP_MS {
                        // `Moves` treats the request as lost, and retries it if the replicas have not changed.
                        return Ok(Claim::Held);
                    }
                    self.client.alter_reassignments(&targets, ReplicationFactor::MayChange).await?
                }
                failures => failures?,
            };
            moves.on_response(&actions, &failures);
        }
        if !actions.elect.is_empty() {
            self.client.elect_leaders(ElectionType::Preferred, Some(&actions.elect)).await?;
        }
        if self.now_ms() >= self.sizes_due_ms {
            self.sizes = read::sizes(self.client, &view).await;
            self.sizes_due_ms = self.now_ms() + SIZES_EVERY_MS;
        }
        Ok(Claim::Held)
    }

    /// Removes this command's throttles and claims, and retries after transient errors.
    async fn sweep(&mut self) -> Result<()> {
        // Allow for one extra API timeout, which a request to a broker that has just died uses up.
        let deadline = self.client.deadline() + self.client.config().api_timeout;
        let mut backoff = Backoff::new(self.client.config());
        loop {
            match self.sweep_once().await {
                Err(error) if is_transient(&error) && backoff.wait(deadline).await => {}
                Err(error) => {
                    outln!("Throttles may be left. Run this again to remove them.");
                    return Err(error);
                }
                Ok(()) => return Ok(()),
            }
        }
    }

    async fn sweep_once(&mut self) -> Result<()> {
        let live = self.client.describe_cluster(Fenced::Omit).await?.nodes.iter().map(|node| node.id).collect();
        if self.throttles.sweep(&live).await? && self.throttles.has_rates_by_broker() {
            for id in self.snapshot.brokers.keys().filter(|id| !live.contains(*id)) {
                outln!("Broker {id} is down and may keep a rate, for no replica. A run after its return removes that.");
            }
        }
        Ok(())
    }

    /// Prints the final result and returns the exit code. `rest` is the plan for the latest snapshot.
    fn conclude(&self, rest: &Proposal) -> u8 {
        let mut is_complete = self.skipped.values().all(|why| *why == SkipReason::Changed) && rest.tasks.is_empty();
        is_complete &= rest.is_complete(&self.options.drain, self.policy);
        print(&report::shortfalls(&self.snapshot, rest, &self.options.drain));
        if !rest.tasks.is_empty() {
            outln!(
                "After {PLANS_MAX} plans there are still moves left for {}.",
                counted(rest.tasks.len(), "partition")
            );
        }
        for id in &self.options.drain {
            let count = self.snapshot.partitions.iter().filter(|it| it.seen.replicas.contains(id)).count();
            is_complete &= count == 0;
            outln!("Broker {id} has {}.", counted(count, "replica"));
        }
        outln!("{}", if is_complete { "Done." } else { "Not complete." });
        if is_complete { 0 } else { INCOMPLETE }
    }

    fn now_ms(&self) -> u64 {
        self.began.elapsed().as_millis() as u64
    }

    fn log(&self, line: &str) {
        outln!("{} {line}", ottla_base::clock::local(chrono::Utc::now()).format("%H:%M:%S"));
    }
}

/// Whether a request that failed with this error should be retried. A broker that loses its controller while forwarding
/// a request may return UNKNOWN_SERVER_ERROR.
fn is_transient(error: &Error) -> bool {
    error.is_retriable() || (error.code == codes::UNKNOWN_SERVER_ERROR && !error.is_of_authentication())
}
