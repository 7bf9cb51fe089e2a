//! Handles AddRaftVoter, RemoveRaftVoter and UpdateRaftVoter (`KafkaRaftClient.handleAddVoterRequest` and similar
//! methods, `AddVoterHandler`, `RemoveVoterHandler`, `UpdateVoterHandler`).
//!
//! Owner: the controller thread. This module does no I/O: the caller asks a new voter for its versions, and reports the
//! result.
//!
//! Invariants
//! - Only one change is in progress at a time. A change that has timed out is dropped at the next request.
//! - Nothing here changes the quorum: the caller passes the new voters to `RaftNode::change_voters`.

use crate::raft::voters::{Voter, VoterSet};
use ottla_base::clock::Now;
use ottla_base::errors::{ApiError, KafkaError};
use ottla_base::ids::Uuid;
use serde::{Deserialize, Serialize};
use std::fmt;

/// The first version of `kraft.version` that has the voters in the log.
const RECONFIGURABLE: i16 = 1;
/// `Errors.REQUEST_TIMED_OUT.message()`.
const TIMED_OUT: &str = "The request timed out.";

/// Where a voter listens: (listener, host, port).
pub type VoterEndpoint = (String, String, u16);

/// The state of the quorum that these decisions read.
#[derive(Clone, Copy, Debug)]
pub struct Quorum<'a> {
    pub cluster_id: &'a str,
    pub node_id: i32,
    pub is_leader: bool,
    pub epoch: i32,
    pub kraft_version: i16,
    pub voters: &'a VoterSet,
    /// The first of `controller.listener.names`: voters talk to each other there.
    pub default_listener: &'a str,
    /// Whether the leader can propose a voter change.
    pub readiness: Readiness,
}

/// Whether the voters can be changed now.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Readiness {
    Ready,
    /// The leader has not committed anything in its epoch.
    NothingCommitted,
    /// A majority of the voters does not yet know that the last VotersRecord is committed.
    Unsettled {
        /// The offset of the record.
        offset: i64,
        /// The end offset of the committed records.
        high_watermark: i64,
    },
}

/// A node with the directory that its vote belongs to (`ReplicaKey`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReplicaKey {
    /// Node id; not negative.
    pub id: i32,
    /// The metadata directory's id, which is never zero.
    pub directory_id: Uuid,
}

impl ReplicaKey {
    /// Returns `None` if either id is unset.
    fn of(id: i32, directory_id: Uuid) -> Option<ReplicaKey> {
        (id >= 0 && !directory_id.is_nil()).then_some(ReplicaKey { id, directory_id })
    }
}

impl fmt::Display for ReplicaKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write_key(f, self.id, self.directory_id)
    }
}

fn write_key(f: &mut impl fmt::Write, id: i32, directory_id: Uuid) -> fmt::Result {
    let directory =
        if directory_id.is_nil() { "<undefined>".to_owned() } else { ottla_base::ids::uuid_to_text(directory_id) };
    write!(f, "ReplicaKey(id={id}, directoryId={directory})")
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AddVoter {
    /// The expected cluster id. `None` matches any cluster.
    pub cluster_id: Option<String>,
    pub voter_id: i32,
    pub directory_id: Uuid,
    /// The voter's controller listeners.
    pub endpoints: Vec<VoterEndpoint>,
    /// Whether to respond when the change is committed, not when it is proposed.
    pub ack_when_committed: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RemoveVoter {
    /// The expected cluster id. `None` matches any cluster.
    pub cluster_id: Option<String>,
    pub voter_id: i32,
    pub directory_id: Uuid,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UpdateVoter {
    /// The expected cluster id. `None` matches any cluster.
    pub cluster_id: Option<String>,
    /// The leader's epoch, as the voter knows it.
    pub leader_epoch: i32,
    pub voter_id: i32,
    pub directory_id: Uuid,
    /// The voter's controller listeners.
    pub endpoints: Vec<VoterEndpoint>,
    /// Levels of `kraft.version` that it supports.
    pub kraft_versions: (i16, i16),
}

/// A request for the new voter's versions. Its result goes to [`VoterChanges::on_response`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AskVoter {
    /// Identifies this AddRaftVoter operation.
    pub ticket: u64,
    pub host: String,
    pub port: u16,
    pub timeout_ms: u64,
}

/// The result of asking a voter for its versions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum VoterVersions {
    /// The range of `kraft.version` that the voter supports, if it reports one.
    Supported(Option<(i16, i16)>),
    /// The voter was unreachable, or returned an error.
    Failed(KafkaError),
    /// The voter did not respond in time.
    TimedOut,
}

#[derive(Debug)]
enum Pending {
    /// A new voter is asked for its versions.
    AwaitingVersions { ticket: u64, request: AddVoter, deadline_ms: u64 },
    /// A VotersRecord has been proposed.
    Committing { offset: i64, epoch: i32, deadline_ms: u64 },
}

impl Pending {
    fn deadline_ms(&self) -> u64 {
        match self {
            Pending::AwaitingVersions { deadline_ms, .. } | Pending::Committing { deadline_ms, .. } => *deadline_ms,
        }
    }
}

/// A voter set to propose.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewVoters {
    /// The complete voter set after the change.
    pub voters: VoterSet,
    /// The deadline, on the monotonic clock.
    pub deadline_ms: u64,
    /// Whether the requester waits until the change is committed.
    pub ack_when_committed: bool,
}

/// Tracks the voter change in progress.
#[derive(Debug, Default)]
pub struct VoterChanges {
    pending: Option<Pending>,
    next_ticket: u64,
}

impl VoterChanges {
    /// Validates an AddRaftVoter, and returns the request for the new voter's versions, which may take `timeout_ms`.
    pub fn add(
        &mut self,
        quorum: Quorum<'_>,
        request: &AddVoter,
        timeout_ms: u64,
        now: Now,
    ) -> Result<AskVoter, ApiError> {
        check_cluster(quorum, request.cluster_id.as_deref())?;
        check_leader(quorum, quorum.epoch).map_err(|error| ApiError::new(error, ""))?;
        let key = ReplicaKey::of(request.voter_id, request.directory_id)
            .ok_or_else(|| invalid("Add voter request didn't include a valid voter"))?;
        let endpoints = normalised(&request.endpoints);
        let Some((_, host, port)) = endpoints.iter().find(|(name, ..)| name == quorum.default_listener) else {
            let listed: Vec<String> = endpoints
                .iter()
                .map(|(name, host, port)| format!("ListenerName({name})={host}/<unresolved>:{port}"))
                .collect();
            return Err(invalid(format!(
                "Add voter request didn't include the endpoint (Endpoints(endpoints={{{}}})) for the default listener \
                 ListenerName({})",
                listed.join(", "),
                quorum.default_listener
            )));
        };
        self.check_idle(now)?;
        check_high_watermark(quorum)?;
        check_reconfigurable(quorum, "adding")?;
        check_settled(quorum)?;
        if quorum.voters.get(key.id).is_some() {
            let text = format!("The voter id for {key} is already part of the set of voters {}.", keys(quorum.voters));
            return Err(ApiError::new(KafkaError::DuplicateVoter, text));
        }
        self.next_ticket += 1;
        let ticket = self.next_ticket;
        let host = host.clone();
        let port = *port;
        let request = AddVoter { endpoints, ..request.clone() };
        self.pending =
            Some(Pending::AwaitingVersions { ticket, request, deadline_ms: now.mono_ms.saturating_add(timeout_ms) });
        Ok(AskVoter { ticket, host, port, timeout_ms })
    }

    /// Completes the validation of an AddRaftVoter with the new voter's versions, and returns the voter set to propose.
    /// `has_caught_up` returns whether a replica has caught up with the leader.
    pub fn on_response(
        &mut self,
        quorum: Quorum<'_>,
        ticket: u64,
        versions: VoterVersions,
        has_caught_up: impl FnOnce(ReplicaKey) -> bool,
        now: Now,
    ) -> Result<NewVoters, ApiError> {
        let timed_out = |text: String| Err(ApiError::new(KafkaError::RequestTimedOut, text));
        let is_this =
            |it: &mut Pending| matches!(it, Pending::AwaitingVersions { ticket: known, .. } if *known == ticket);
        let Some(Pending::AwaitingVersions { request, deadline_ms, .. }) = self.pending.take_if(is_this) else {
            return timed_out(TIMED_OUT.into());
        };
        if now.mono_ms >= deadline_ms {
            return timed_out(TIMED_OUT.into());
        }
        let key = ReplicaKey { id: request.voter_id, directory_id: request.directory_id };
        // A leader that resigns forgets what was pending.
        check_leader(quorum, quorum.epoch).map_err(|error| ApiError::new(error, ""))?;
        let range = match versions {
            VoterVersions::TimedOut => return timed_out(TIMED_OUT.into()),
            VoterVersions::Failed(error) => {
                let name = error.name();
                return timed_out(format!(
                    "Aborted add voter operation for since API_VERSIONS returned an error {name}"
                ));
            }
            VoterVersions::Supported(range) => range,
        };
        let level = quorum.kraft_version;
        let Some(kraft_versions) = range.filter(|(min, max)| (*min..=*max).contains(&level)) else {
            // Kafka's message for a reported range is also missing its closing parenthesis.
            let range = range.map_or("(min: 0, max: 0)".into(), |(min, max)| format!("(min: {min}, max: {max}"));
            return Err(invalid(format!(
                "Aborted add voter operation for {key} since the kraft.version range {range} doesn't support the finalized \
                 version {level}"
            )));
        };
        if !has_caught_up(key) {
            return timed_out(format!("Aborted add voter operation for {key} since it is lagging behind"));
        }
        check_settled(quorum)?;
        let AddVoter { endpoints, ack_when_committed, .. } = request;
        let voter = Voter { id: key.id, directory_id: key.directory_id, endpoints, kraft_versions };
        Ok(NewVoters { voters: quorum.voters.with(voter), deadline_ms, ack_when_committed })
    }

    /// Returns the voters without the requested one. The last voter cannot be removed. `is_responsive` returns whether
    /// a voter is responsive. A majority of the remaining voters must be responsive, because otherwise the quorum could
    /// commit nothing, not even the addition of a voter. (Kafka does not check this.)
    pub fn remove(
        &mut self,
        quorum: Quorum<'_>,
        request: &RemoveVoter,
        timeout_ms: u64,
        is_responsive: impl Fn(&Voter) -> bool,
        now: Now,
    ) -> Result<NewVoters, ApiError> {
        check_cluster(quorum, request.cluster_id.as_deref())?;
        check_leader(quorum, quorum.epoch).map_err(|error| ApiError::new(error, ""))?;
        let key = ReplicaKey::of(request.voter_id, request.directory_id)
            .ok_or_else(|| invalid("Remove voter request didn't include a valid voter"))?;
        self.check_idle(now)?;
        check_high_watermark(quorum)?;
        check_reconfigurable(quorum, "removing")?;
        check_settled(quorum)?;
        let is_there = quorum.voters.get(key.id).is_some_and(|voter| voter.directory_id == key.directory_id);
        if !is_there || quorum.voters.len() < 2 {
            let text = format!("Cannot remove voter {key} from the set of voters {}", keys(quorum.voters));
            return Err(ApiError::new(KafkaError::VoterNotFound, text));
        }
        let voters = quorum.voters.without(key.id);
        let responding = voters.iter().filter(|voter| is_responsive(voter)).count();
        if 2 * responding <= voters.len() {
            return Err(invalid(format!(
                "Cannot remove voter {key}: {responding} of {} other voters respond, which is not a majority.",
                voters.len()
            )));
        }
        let deadline_ms = now.mono_ms.saturating_add(timeout_ms);
        Ok(NewVoters { voters, deadline_ms, ack_when_committed: true })
    }

    /// Records that a new voter set was proposed at `offset`.
    pub fn proposed(&mut self, offset: i64, epoch: i32, deadline_ms: u64) {
        self.pending = Some(Pending::Committing { offset, epoch, deadline_ms });
    }

    /// Returns the result of a proposed change, once there is one. `settled` is the offset of the last VotersRecord
    /// that a majority knows to be committed.
    pub fn finished(&mut self, quorum: Quorum<'_>, settled: i64, now: Now) -> Option<Result<(), ApiError>> {
        let Some(Pending::Committing { offset, epoch, deadline_ms }) = self.pending else { return None };
        let result = if settled >= offset {
            Ok(())
        } else if !quorum.is_leader || quorum.epoch != epoch {
            Err(ApiError::new(KafkaError::NotLeaderOrFollower, ""))
        } else if now.mono_ms >= deadline_ms {
            Err(ApiError::new(KafkaError::RequestTimedOut, TIMED_OUT))
        } else {
            return None;
        };
        self.pending = None;
        Some(result)
    }

    /// Returns the voters with one voter's update; `None` if the log has it already, or does not hold the voters.
    pub fn update(
        &mut self,
        quorum: Quorum<'_>,
        request: &UpdateVoter,
        now: Now,
    ) -> Result<Option<VoterSet>, KafkaError> {
        self.validate_update(quorum, request, now)?;
        // The leader never sends this to itself. Kafka's raft thread treats that as a fault and ends the process.
        if request.voter_id == quorum.node_id {
            return Err(KafkaError::InvalidRequest);
        }
        let voter = Voter {
            id: request.voter_id,
            directory_id: request.directory_id,
            endpoints: normalised(&request.endpoints),
            kraft_versions: request.kraft_versions,
        };
        // In a static quorum there is nothing to write, because the controller registrations hold the same information.
        let is_new = quorum.kraft_version >= RECONFIGURABLE && quorum.voters.get(voter.id) != Some(&voter);
        Ok(is_new.then(|| quorum.voters.with(voter)))
    }

    fn validate_update(&mut self, quorum: Quorum<'_>, request: &UpdateVoter, now: Now) -> Result<(), KafkaError> {
        check_cluster(quorum, request.cluster_id.as_deref()).map_err(|error| error.error)?;
        check_leader(quorum, request.leader_epoch)?;
        let key = ReplicaKey::of(request.voter_id, request.directory_id).ok_or(KafkaError::InvalidRequest)?;
        let endpoints = normalised(&request.endpoints);
        let (min, max) = request.kraft_versions;
        let listens = endpoints.iter().any(|(name, ..)| name == quorum.default_listener);
        if !listens || min < 0 || max < min {
            return Err(KafkaError::InvalidRequest);
        }
        self.check_idle(now).and_then(|()| check_high_watermark(quorum)).map_err(|error| error.error)?;
        if !(min..=max).contains(&quorum.kraft_version) {
            return Err(KafkaError::InvalidRequest);
        }
        // Without the voters in the log their directories are not known for certain.
        let is_same = |voter: &Voter| {
            quorum.kraft_version < RECONFIGURABLE
                || voter.directory_id.is_nil()
                || voter.directory_id == key.directory_id
        };
        if quorum.kraft_version >= RECONFIGURABLE {
            check_settled(quorum).map_err(|error| error.error)?;
        }
        if !quorum.voters.get(key.id).is_some_and(is_same) {
            return Err(KafkaError::VoterNotFound);
        }
        Ok(())
    }

    fn check_idle(&mut self, now: Now) -> Result<(), ApiError> {
        self.pending.take_if(|pending| now.mono_ms >= pending.deadline_ms());
        match self.pending {
            None => Ok(()),
            Some(_) => Err(ApiError::new(
                KafkaError::RequestTimedOut,
                "Request timed out waiting for leader to handle previous voter change request",
            )),
        }
    }
}

fn invalid(text: impl Into<String>) -> ApiError {
    ApiError::new(KafkaError::InvalidRequest, text)
}

fn check_cluster(quorum: Quorum<'_>, given: Option<&str>) -> Result<(), ApiError> {
    match given {
        Some(id) if id != quorum.cluster_id => Err(ApiError::new(
            KafkaError::InconsistentClusterId,
            format!("The given id \"{id}\" doesn't match the cluster id \"{}\"", quorum.cluster_id),
        )),
        _ => Ok(()),
    }
}

/// Fails unless this node is the leader of `epoch` (`KafkaRaftClient.validateLeaderOnlyRequest`).
fn check_leader(quorum: Quorum<'_>, epoch: i32) -> Result<(), KafkaError> {
    match epoch.cmp(&quorum.epoch) {
        std::cmp::Ordering::Less => Err(KafkaError::FencedLeaderEpoch),
        std::cmp::Ordering::Greater => Err(KafkaError::UnknownLeaderEpoch),
        std::cmp::Ordering::Equal if !quorum.is_leader => Err(KafkaError::NotLeaderOrFollower),
        std::cmp::Ordering::Equal => Ok(()),
    }
}

fn check_high_watermark(quorum: Quorum<'_>) -> Result<(), ApiError> {
    if quorum.readiness != Readiness::NothingCommitted {
        return Ok(());
    }
    let text = "Request timed out waiting for leader to establish HWM and fence previous voter changes";
    Err(ApiError::new(KafkaError::RequestTimedOut, text))
}

fn check_settled(quorum: Quorum<'_>) -> Result<(), ApiError> {
    let Readiness::Unsettled { offset, high_watermark } = quorum.readiness else { return Ok(()) };
    let text = format!(
        "Request timed out waiting for voters to commit the latest voter change at Optional[{offset}] with HWM {high_watermark}"
    );
    Err(ApiError::new(KafkaError::RequestTimedOut, text))
}

fn check_reconfigurable(quorum: Quorum<'_>, doing: &str) -> Result<(), ApiError> {
    if quorum.kraft_version >= RECONFIGURABLE {
        return Ok(());
    }
    let text =
        format!("Cluster doesn't support {doing} voter because the kraft.version feature is {}", quorum.kraft_version);
    Err(ApiError::new(KafkaError::UnsupportedVersion, text))
}

/// Converts listener names to upper case. If a name is repeated, the last endpoint wins.
fn normalised(endpoints: &[VoterEndpoint]) -> Vec<VoterEndpoint> {
    let mut out: Vec<VoterEndpoint> = Vec::with_capacity(endpoints.len());
    for (name, host, port) in endpoints {
        let name = name.to_uppercase();
        match out.iter_mut().find(|(known, ..)| *known == name) {
            Some(known) => *known = (name, host.clone(), *port),
            None => out.push((name, host.clone(), *port)),
        }
    }
    out
}

fn keys(voters: &VoterSet) -> String {
    let mut out = String::from("[");
    for (at, voter) in voters.iter().enumerate() {
        if at > 0 {
            out.push_str(", ");
        }
        // Writing to a String cannot fail.
        let _ = write_key(&mut out, voter.id, voter.directory_id);
    }
    out.push(']');
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    const A: Uuid = Uuid::from_u128(0xa);
    const B: Uuid = Uuid::from_u128(0xb);

    fn at(mono_ms: u64) -> Now {
        Now { mono_ms, wall_ms: 0, ahead_ms: 0 }
    }

    fn voters() -> VoterSet {
        let endpoints = vec![("CONTROLLER".to_owned(), "here".to_owned(), 9093)];
        VoterSet::new([Voter { id: 1, directory_id: A, endpoints, kraft_versions: (0, 1) }])
    }

    fn quorum(voters: &VoterSet, kraft_version: i16) -> Quorum<'_> {
        Quorum {
            cluster_id: "c",
            node_id: 1,
            is_leader: true,
            epoch: 3,
            kraft_version,
            voters,
            default_listener: "CONTROLLER",
            readiness: Readiness::Ready,
        }
    }

    fn new_voter(id: i32) -> AddVoter {
        let endpoints = vec![("controller".to_owned(), "there".to_owned(), 9)];
        AddVoter { cluster_id: None, voter_id: id, directory_id: B, endpoints, ack_when_committed: true }
    }

    fn code_and_message(error: ApiError) -> (KafkaError, String) {
        (error.error, error.message.unwrap_or_default())
    }

    #[test]
    fn add_voter_returns_kafkas_errors_in_kafkas_order() {
        let set = voters();
        let mut changes = VoterChanges::default();
        let mut rejection = |kraft, request: AddVoter| {
            code_and_message(changes.add(quorum(&set, kraft), &request, 10, at(0)).unwrap_err())
        };
        let wrong_cluster = AddVoter { cluster_id: Some("x".into()), voter_id: -1, ..new_voter(2) };
        let text = "The given id \"x\" doesn't match the cluster id \"c\"".to_owned();
        assert_eq!(rejection(0, wrong_cluster), (KafkaError::InconsistentClusterId, text));
        let text = "Add voter request didn't include a valid voter".to_owned();
        assert_eq!(rejection(0, AddVoter { voter_id: -1, ..new_voter(2) }), (KafkaError::InvalidRequest, text.clone()));
        let no_directory = AddVoter { directory_id: Uuid::nil(), ..new_voter(2) };
        assert_eq!(rejection(0, no_directory), (KafkaError::InvalidRequest, text));
        let wrong_listener = AddVoter { endpoints: vec![("other".into(), "h".into(), 1)], ..new_voter(2) };
        let text = "Add voter request didn't include the endpoint (Endpoints(endpoints={ListenerName(OTHER)=h/<unresolved>:1})) \
                    for the default listener ListenerName(CONTROLLER)";
        assert_eq!(rejection(0, wrong_listener), (KafkaError::InvalidRequest, text.to_owned()));
        let text = "Cluster doesn't support adding voter because the kraft.version feature is 0".to_owned();
        assert_eq!(rejection(0, new_voter(1)), (KafkaError::UnsupportedVersion, text));
        let text = "The voter id for ReplicaKey(id=1, directoryId=AAAAAAAAAAAAAAAAAAAACw) is already part of the set of voters \
                    [ReplicaKey(id=1, directoryId=AAAAAAAAAAAAAAAAAAAACg)].";
        assert_eq!(rejection(1, new_voter(1)), (KafkaError::DuplicateVoter, text.to_owned()));
        let not_leading = Quorum { is_leader: false, ..quorum(&set, 1) };
        let error = changes.add(not_leading, &new_voter(2), 10, at(0)).unwrap_err();
        assert_eq!(code_and_message(error), (KafkaError::NotLeaderOrFollower, String::new()));
    }

    #[test]
    fn new_voter_is_added_if_its_versions_match_and_it_has_caught_up() {
        let set = voters();
        let quorum = quorum(&set, 1);
        let mut changes = VoterChanges::default();
        let is_responsive = [
            (
                VoterVersions::Failed(KafkaError::BrokerNotAvailable),
                "for since API_VERSIONS returned an error BROKER_NOT_AVAILABLE",
            ),
            (VoterVersions::TimedOut, TIMED_OUT),
            (
                VoterVersions::Supported(None),
                "the kraft.version range (min: 0, max: 0) doesn't support the finalized version 1",
            ),
            (
                VoterVersions::Supported(Some((0, 0))),
                "the kraft.version range (min: 0, max: 0 doesn't support the finalized version 1",
            ),
            (VoterVersions::Supported(Some((0, 1))), "AAAAAAAAAAAAAAAAAAAACw) since it is lagging behind"),
        ];
        for (versions, text) in is_responsive {
            let ask = changes.add(quorum, &new_voter(2), 10, at(0)).unwrap();
            assert_eq!((ask.host.as_str(), ask.port), ("there", 9));
            let (error, message) =
                code_and_message(changes.on_response(quorum, ask.ticket, versions, |_| false, at(1)).unwrap_err());
            let is_unsupported = matches!(versions, VoterVersions::Supported(range) if range != Some((0, 1)));
            assert_eq!(error, if is_unsupported { KafkaError::InvalidRequest } else { KafkaError::RequestTimedOut });
            assert!(message.ends_with(text), "{message}");
        }
        let ask = changes.add(quorum, &new_voter(2), 10, at(0)).unwrap();
        let versions = VoterVersions::Supported(Some((0, 1)));
        let key = ReplicaKey { id: 2, directory_id: B };
        let new = changes.on_response(quorum, ask.ticket, versions, |request| request == key, at(1)).unwrap();
        let voter = new.voters.get(2).unwrap();
        assert_eq!((new.voters.len(), new.deadline_ms, new.ack_when_committed), (2, 10, true));
        assert_eq!((voter.directory_id, voter.kraft_versions), (B, (0, 1)));
        assert_eq!(voter.endpoints, [("CONTROLLER".to_owned(), "there".to_owned(), 9)]);
    }

    #[test]
    fn voter_change_ends_on_commit_leader_change_or_timeout() {
        let set = voters().with(Voter { id: 2, directory_id: B, endpoints: Vec::new(), kraft_versions: (0, 1) });
        let quorum = quorum(&set, 1);
        let request = RemoveVoter { cluster_id: None, voter_id: 2, directory_id: B };
        let mut changes = VoterChanges::default();
        let mut outcome = |quorum, settled, time| {
            let new = changes.remove(self::quorum(&set, 1), &request, 10, |_| true, at(0)).unwrap();
            assert_eq!(new.voters, voters());
            changes.proposed(7, 3, new.deadline_ms);
            assert_eq!(changes.finished(self::quorum(&set, 1), 6, at(9)), None);
            assert_eq!(
                changes.remove(self::quorum(&set, 1), &request, 10, |_| true, at(9)).unwrap_err().error,
                KafkaError::RequestTimedOut
            );
            let result = changes.finished(quorum, settled, at(time)).unwrap();
            assert_eq!(changes.finished(quorum, settled, at(time)), None);
            result.map_err(|error| error.error)
        };
        assert_eq!(outcome(quorum, 7, 9), Ok(()));
        assert_eq!(outcome(Quorum { is_leader: false, ..quorum }, 7, 9), Ok(()), "the leader itself was removed");
        assert_eq!(outcome(Quorum { is_leader: false, ..quorum }, 6, 9), Err(KafkaError::NotLeaderOrFollower));
        assert_eq!(outcome(Quorum { epoch: 4, ..quorum }, 6, 9), Err(KafkaError::NotLeaderOrFollower));
        assert_eq!(outcome(quorum, 6, 10), Err(KafkaError::RequestTimedOut));
    }

    #[test]
    fn voter_change_is_rejected_until_the_previous_one_is_committed() {
        let set = voters();
        let rejection = |readiness| {
            let quorum = Quorum { readiness, ..quorum(&set, 1) };
            code_and_message(VoterChanges::default().add(quorum, &new_voter(2), 10, at(0)).unwrap_err())
        };
        let text = "Request timed out waiting for leader to establish HWM and fence previous voter changes".to_owned();
        assert_eq!(rejection(Readiness::NothingCommitted), (KafkaError::RequestTimedOut, text));
        let text = "Request timed out waiting for voters to commit the latest voter change at Optional[5] with HWM 4";
        let unsettled = Readiness::Unsettled { offset: 5, high_watermark: 4 };
        assert_eq!(rejection(unsettled), (KafkaError::RequestTimedOut, text.to_owned()));
    }

    #[test]
    fn pending_voter_change_blocks_others_until_it_times_out() {
        let set = voters();
        let quorum = quorum(&set, 1);
        let mut changes = VoterChanges::default();
        let first = changes.add(quorum, &new_voter(2), 10, at(0)).unwrap();
        let busy = "Request timed out waiting for leader to handle previous voter change request".to_owned();
        let second = changes.add(quorum, &new_voter(3), 10, at(9)).unwrap_err();
        assert_eq!(code_and_message(second), (KafkaError::RequestTimedOut, busy.clone()));
        let remove = RemoveVoter { cluster_id: None, voter_id: 1, directory_id: A };
        assert_eq!(
            code_and_message(changes.remove(quorum, &remove, 10, |_| true, at(9)).unwrap_err()),
            (KafkaError::RequestTimedOut, busy)
        );
        let third = changes.add(quorum, &new_voter(3), 10, at(10)).unwrap();
        let versions = VoterVersions::Supported(Some((0, 1)));
        let late = changes.on_response(quorum, first.ticket, versions, |_| true, at(11));
        assert_eq!(code_and_message(late.unwrap_err()), (KafkaError::RequestTimedOut, TIMED_OUT.to_owned()));
        let of_third = changes.on_response(quorum, third.ticket, versions, |_| false, at(11));
        assert!(code_and_message(of_third.unwrap_err()).1.ends_with("lagging behind"));
    }

    #[test]
    fn the_last_voter_is_not_removed() {
        let set = voters();
        let mut changes = VoterChanges::default();
        for (id, directory_id, text) in
            [(1, A, "1, directoryId=AAAAAAAAAAAAAAAAAAAACg"), (2, B, "2, directoryId=AAAAAAAAAAAAAAAAAAAACw")]
        {
            let request = RemoveVoter { cluster_id: Some("c".into()), voter_id: id, directory_id };
            let text = format!(
                "Cannot remove voter ReplicaKey(id={text}) from the set of voters [ReplicaKey(id=1, \
                 directoryId=AAAAAAAAAAAAAAAAAAAACg)]"
            );
            assert_eq!(
                code_and_message(changes.remove(quorum(&set, 1), &request, 10, |_| true, at(0)).unwrap_err()),
                (KafkaError::VoterNotFound, text)
            );
        }
        let request = RemoveVoter { cluster_id: None, voter_id: 1, directory_id: A };
        let text = "Cluster doesn't support removing voter because the kraft.version feature is 0".to_owned();
        assert_eq!(
            code_and_message(changes.remove(quorum(&set, 0), &request, 10, |_| true, at(0)).unwrap_err()),
            (KafkaError::UnsupportedVersion, text)
        );
    }

    #[test]
    fn voter_needed_for_a_live_majority_is_not_removed() {
        let voter = |id| Voter { id, directory_id: B, endpoints: Vec::new(), kraft_versions: (0, 1) };
        let set = voters().with(voter(2)).with(voter(3));
        let remove = |id| {
            let request = RemoveVoter { cluster_id: None, voter_id: id, directory_id: B };
            VoterChanges::default().remove(quorum(&set, 1), &request, 10, |voter| voter.id != 3, at(0))
        };
        assert_eq!(remove(3).unwrap().voters.len(), 2);
        let (error, text) = code_and_message(remove(2).unwrap_err());
        assert_eq!(error, KafkaError::InvalidRequest);
        assert!(text.ends_with("1 of 2 other voters respond, which is not a majority."), "{text}");
    }

    #[test]
    fn update_voter_request_is_validated() {
        let set = voters();
        let good = UpdateVoter {
            cluster_id: None,
            leader_epoch: 3,
            voter_id: 1,
            directory_id: A,
            endpoints: vec![("controller".into(), "new".into(), 7)],
            kraft_versions: (0, 1),
        };
        let check =
            |kraft, request: &UpdateVoter| VoterChanges::default().validate_update(quorum(&set, kraft), request, at(0));
        assert_eq!(check(1, &good), Ok(()));
        let itself = VoterChanges::default().update(quorum(&set, 1), &good, at(0));
        assert_eq!(itself, Err(KafkaError::InvalidRequest));
        let of_another = Quorum { node_id: 3, ..quorum(&set, 1) };
        let updated = VoterChanges::default().update(of_another, &good, at(0)).unwrap().unwrap();
        assert_eq!(updated.get(1).unwrap().endpoints, [("CONTROLLER".to_owned(), "new".to_owned(), 7)]);
        let again = Quorum { voters: &updated, ..of_another };
        assert_eq!(VoterChanges::default().update(again, &good, at(0)), Ok(None), "an unchanged voter needs no record");
        let other = UpdateVoter { directory_id: B, ..good.clone() };
        assert_eq!(check(1, &other), Err(KafkaError::VoterNotFound));
        assert_eq!(check(0, &other), Ok(()));
        for (bad, error) in [
            (UpdateVoter { leader_epoch: 2, ..good.clone() }, KafkaError::FencedLeaderEpoch),
            (UpdateVoter { leader_epoch: 4, ..good.clone() }, KafkaError::UnknownLeaderEpoch),
            (UpdateVoter { cluster_id: Some("x".into()), ..good.clone() }, KafkaError::InconsistentClusterId),
            (UpdateVoter { voter_id: 2, ..good.clone() }, KafkaError::VoterNotFound),
            (UpdateVoter { voter_id: -1, ..good.clone() }, KafkaError::InvalidRequest),
            (UpdateVoter { endpoints: vec![], ..good.clone() }, KafkaError::InvalidRequest),
            (UpdateVoter { kraft_versions: (1, 0), ..good.clone() }, KafkaError::InvalidRequest),
            (UpdateVoter { kraft_versions: (0, 0), ..good.clone() }, KafkaError::InvalidRequest),
        ] {
            assert_eq!(check(1, &bad), Err(error), "{bad:?}");
        }
    }
}
