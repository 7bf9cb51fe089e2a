//! The messages between voters, and their wire format.
//!
//! The codec is our own, so that raft-rs's protobuf never sees bytes from the network. A message is as long as its
//! frame; nothing in it determines how much to allocate. Entries and snapshots are slices of the frame.
//!
//! The connection has already established that both ends belong to one cluster, and that the sender may use its node
//! id.

use bytes::{BufMut, Bytes, BytesMut};
use ottla_base::ids::Uuid;
use ottla_base::wire::{Reader, Sink, Source, WireError};
use raft::eraftpb::{Entry, EntryType, MessageType};

const FORMAT_VERSION: u8 = 1;

/// The `commit_term` of a rejecting AppendResponse whose sender needs a snapshot instead of entries. `reject_hint` is
/// then the index of its inherited log, or 0.
pub(crate) const WANTS_SNAPSHOT: u64 = 1;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum MessageKind {
    /// The leader has entries, or a new commit index.
    #[default]
    Append,
    AppendResponse,
    /// A candidate asks for a vote.
    RequestVote,
    RequestVoteResponse,
    /// A snapshot in place of entries that the leader no longer has.
    Snapshot,
    /// The leader is alive.
    Heartbeat,
    HeartbeatResponse,
    /// A prospective candidate asks whether it would get a vote (KIP-996).
    RequestPreVote,
    RequestPreVoteResponse,
}

/// Every kind with its number on the wire and raft-rs's type. All other types are internal to raft-rs.
const KINDS: [(MessageKind, u8, MessageType); 9] = [
    (MessageKind::Append, 1, MessageType::MsgAppend),
    (MessageKind::AppendResponse, 2, MessageType::MsgAppendResponse),
    (MessageKind::RequestVote, 3, MessageType::MsgRequestVote),
    (MessageKind::RequestVoteResponse, 4, MessageType::MsgRequestVoteResponse),
    (MessageKind::Snapshot, 5, MessageType::MsgSnapshot),
    (MessageKind::Heartbeat, 6, MessageType::MsgHeartbeat),
    (MessageKind::HeartbeatResponse, 7, MessageType::MsgHeartbeatResponse),
    (MessageKind::RequestPreVote, 8, MessageType::MsgRequestPreVote),
    (MessageKind::RequestPreVoteResponse, 9, MessageType::MsgRequestPreVoteResponse),
];

impl MessageKind {
    fn number(self) -> u8 {
        KINDS.iter().find(|(kind, ..)| *kind == self).map_or(0, |(_, number, _)| *number)
    }

    fn from_number(number: u8) -> Option<MessageKind> {
        KINDS.iter().find(|(_, known, _)| *known == number).map(|(kind, ..)| *kind)
    }

    /// Whether a candidate or a leader sends this kind of message.
    pub(crate) fn is_request(self) -> bool {
        use MessageKind::{Append, Heartbeat, RequestPreVote, RequestVote, Snapshot};
        matches!(self, Append | Heartbeat | Snapshot | RequestVote | RequestPreVote)
    }

    pub(crate) fn from_raft(kind: MessageType) -> Option<MessageKind> {
        KINDS.iter().find(|(.., known)| *known == kind).map(|(kind, ..)| *kind)
    }

    pub(crate) fn to_raft(self) -> MessageType {
        KINDS.iter().find(|(kind, ..)| *kind == self).map_or(MessageType::MsgAppend, |(.., raft)| *raft)
    }
}

/// Whether a voter takes part in the quorum; see `node/joining.rs`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum VoterStatus {
    /// The voter knows of nothing that was ever committed.
    #[default]
    New,
    /// The quorum is older than the voter's disk: it follows, but does not vote.
    Joining,
    /// The voter is a full member, and votes.
    Member,
}

impl VoterStatus {
    fn from_number(number: u8) -> Result<VoterStatus, WireError> {
        match number {
            0 => Ok(VoterStatus::New),
            1 => Ok(VoterStatus::Joining),
            2 => Ok(VoterStatus::Member),
            other => Err(WireError::Invalid(format!("unknown voter status {other}"))),
        }
    }
}

/// The state of the leader in place of entries.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PeerSnapshot {
    /// Index of the last entry that it contains.
    pub index: u64,
    pub term: u64,
    /// See [`super::snapshot`].
    pub data: Bytes,
}

/// A message between voters: raft-rs's message with node ids. The kind decides which fields are used.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct PeerMessage {
    /// Node id of the sender.
    pub from: i32,
    /// Node id of the receiver.
    pub to: i32,
    /// The receiver's metadata directory id; zero if unknown.
    pub to_directory: Uuid,
    /// The sender's metadata directory.
    pub directory_id: Uuid,
    /// A number that identifies the sender's disk, and changes when that disk is lost or restored.
    pub incarnation: u64,
    /// Whether the sender is new, joining, or a full member.
    pub standing: VoterStatus,
    pub kind: MessageKind,
    /// The sender's term.
    pub term: u64,
    /// Term of the entry at `index`.
    pub log_term: u64,
    /// The index of the entry before `entries`, or of the sender's last entry. In a heartbeat, it is the index of the
    /// last entry that the receiver has acknowledged, or 0.
    pub index: u64,
    /// The commit index.
    pub commit: u64,
    /// Term of the entry at `commit`, in votes. In an AppendResponse, 1 asks for a snapshot.
    pub commit_term: u64,
    /// In a response, whether the request is rejected. In a request, whether the sender is the voter on which `ottla
    /// recover-quorum` was run.
    pub reject: bool,
    /// In a rejection: where the sender's log may match the receiver's. Otherwise: a checksum of the sender's batch at
    /// `index`, or a candidate's at `commit`; 0 if absent.
    pub reject_hint: u64,
    /// Entries after `index`.
    pub entries: Vec<Entry>,
    /// Set only for [`MessageKind::Snapshot`].
    pub snapshot: Option<PeerSnapshot>,
}

/// The maximum number of entries in one message. A leader stays below it, because it sends 1 MiB of entries at a time
/// and each batch has more than 64 bytes.
const ENTRIES_MAX: usize = 1 << 15;

impl PeerMessage {
    /// The memory that a decoded message takes beside its frame, of which entries and snapshots are slices.
    pub const DECODED_BYTES_MAX: usize = ENTRIES_MAX * size_of::<Entry>();

    /// Whether the sender rejects entries, and needs a snapshot instead.
    pub(crate) fn wants_snapshot(&self) -> bool {
        self.kind == MessageKind::AppendResponse && self.reject && self.commit_term == WANTS_SNAPSHOT
    }

    /// Whether an operator has declared the sender's log complete ([`super::survivor`]).
    pub(crate) fn is_from_survivor(&self) -> bool {
        self.kind.is_request() && self.reject && self.standing == VoterStatus::Member
    }

    /// Appends the message to `out`.
    pub fn encode(&self, out: &mut BytesMut) {
        out.put_u8(FORMAT_VERSION);
        out.put_u8(self.kind.number());
        out.put_i32(self.from);
        out.put_i32(self.to);
        out.put_uuid(self.to_directory);
        out.put_uuid(self.directory_id);
        out.put_u64(self.incarnation);
        out.put_u8(self.standing as u8);
        for number in [self.term, self.log_term, self.index, self.commit, self.commit_term, self.reject_hint] {
            out.put_uvarlong(number);
        }
        out.put_bool(self.reject);
        out.put_uvarlong(self.entries.len() as u64);
        for entry in &self.entries {
            out.put_u8(entry_type_number(entry.entry_type));
            out.put_uvarlong(entry.index);
            out.put_uvarlong(entry.term);
            put_blob(&entry.context, out);
            put_blob(&entry.data, out);
        }
        out.put_bool(self.snapshot.is_some());
        if let Some(snapshot) = &self.snapshot {
            out.put_uvarlong(snapshot.index);
            out.put_uvarlong(snapshot.term);
            put_blob(&snapshot.data, out);
        }
    }

    /// Reads a message that takes up all of `bytes`, which it keeps alive.
    pub fn decode(bytes: &Bytes) -> Result<PeerMessage, WireError> {
        let r = &mut Reader::new(bytes);
        let version = r.get_u8()?;
        if version != FORMAT_VERSION {
            return Err(WireError::Invalid(format!("format {version} of a voter's message")));
        }
        let number = r.get_u8()?;
        let kind = MessageKind::from_number(number)
            .ok_or_else(|| WireError::Invalid(format!("kind {number} of a voter's message")))?;
        let mut message = PeerMessage {
            kind,
            from: r.get_i32()?,
            to: r.get_i32()?,
            to_directory: r.get_uuid()?,
            directory_id: r.get_uuid()?,
            incarnation: r.get_u64()?,
            standing: VoterStatus::from_number(r.get_u8()?)?,
            term: r.get_uvarlong()?,
            log_term: r.get_uvarlong()?,
            index: r.get_uvarlong()?,
            commit: r.get_uvarlong()?,
            commit_term: r.get_uvarlong()?,
            reject_hint: r.get_uvarlong()?,
            reject: r.get_bool()?,
            ..PeerMessage::default()
        };
        let count = r.get_uvarlong()?;
        if count > ENTRIES_MAX as u64 {
            return Err(WireError::Invalid(format!("{count} entries in a voter's message")));
        }
        // Reserve nothing: the count is untrusted.
        for _ in 0..count {
            let entry_type = entry_type_from(r.get_u8()?)?;
            let mut entry = Entry { entry_type, index: r.get_uvarlong()?, term: r.get_uvarlong()?, ..Entry::default() };
            entry.context = blob(bytes, r)?;
            entry.data = blob(bytes, r)?;
            message.entries.push(entry);
        }
        if r.get_bool()? {
            let index = r.get_uvarlong()?;
            let term = r.get_uvarlong()?;
            message.snapshot = Some(PeerSnapshot { index, term, data: blob(bytes, r)? });
        }
        match r.remaining() {
            0 => Ok(message),
            left => Err(WireError::Invalid(format!("{left} bytes after a voter's message"))),
        }
    }
}

/// Returns the number of an entry type in the entry log and on the wire.
pub(crate) fn entry_type_number(kind: EntryType) -> u8 {
    match kind {
        EntryType::EntryNormal => 0,
        EntryType::EntryConfChange => 1,
        EntryType::EntryConfChangeV2 => 2,
    }
}

pub(crate) fn entry_type_from(number: u8) -> Result<EntryType, WireError> {
    match number {
        0 => Ok(EntryType::EntryNormal),
        1 => Ok(EntryType::EntryConfChange),
        2 => Ok(EntryType::EntryConfChangeV2),
        other => Err(WireError::Invalid(format!("entry type {other}"))),
    }
}

fn put_blob(blob: &[u8], out: &mut BytesMut) {
    out.put_uvarlong(blob.len() as u64);
    out.put_slice(blob);
}

fn blob(bytes: &Bytes, r: &mut Reader<'_>) -> Result<Bytes, WireError> {
    let len = usize::try_from(r.get_uvarlong()?).unwrap_or(usize::MAX);
    Ok(bytes.slice_ref(r.take(len)?))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn payload() -> impl Strategy<Value = Bytes> {
        proptest::collection::vec(any::<u8>(), 0..40).prop_map(Bytes::from)
    }

    prop_compose! {
        fn entries()(
            all in proptest::collection::vec((0u8..3, any::<u64>(), any::<u64>(), payload(), payload()), 0..4)
        ) -> Vec<Entry> {
            let entry = |(kind, index, term, context, data)| Entry {
                entry_type: entry_type_from(kind).unwrap(), index, term, context, data, ..Entry::default()
            };
            all.into_iter().map(entry).collect()
        }
    }

    prop_compose! {
        fn message()(
            kind in 0..KINDS.len(),
            (from, to, directory, incarnation, standing) in (any::<i32>(), any::<i32>(), any::<u128>(), any::<u64>(), 0u8..3),
            numbers in any::<[u64; 6]>(),
            reject: bool,
            entries in entries(),
            snapshot in proptest::option::of((any::<u64>(), any::<u64>(), payload())),
        ) -> PeerMessage {
            let [term, log_term, index, commit, commit_term, reject_hint] = numbers;
            PeerMessage {
                from, to, to_directory: Uuid::from_u128(!directory), directory_id: Uuid::from_u128(directory), incarnation,
                standing: VoterStatus::from_number(standing).unwrap(), kind: KINDS[kind].0,
                term, log_term, index, commit, commit_term, reject, reject_hint, entries,
                snapshot: snapshot.map(|(index, term, data)| PeerSnapshot { index, term, data }),
            }
        }
    }

    proptest! {
        #[test]
        fn message_round_trips_and_truncated_or_padded_bytes_are_rejected(message in message()) {
            let mut out = BytesMut::new();
            message.encode(&mut out);
            let bytes = out.freeze();
            prop_assert_eq!(PeerMessage::decode(&bytes).unwrap(), message);
            for len in 0..bytes.len() {
                prop_assert!(PeerMessage::decode(&bytes.slice(..len)).is_err(), "{} of {}", len, bytes.len());
            }
            let mut longer = BytesMut::from(&bytes[..]);
            longer.put_u8(0);
            prop_assert!(PeerMessage::decode(&longer.freeze()).is_err());
        }

        #[test]
        fn arbitrary_bytes_never_panic(bytes in proptest::collection::vec(any::<u8>(), 0..120), kind in 1u8..10) {
            let _ = PeerMessage::decode(&Bytes::from(bytes.clone()));
            let mut likely = vec![FORMAT_VERSION, kind];
            likely.extend(bytes);
            let _ = PeerMessage::decode(&Bytes::from(likely));
        }
    }

    #[test]
    fn entries_are_slices_of_the_frame() {
        let entry = Entry { index: 7, term: 2, data: Bytes::from(vec![5; 1000]), ..Entry::default() };
        let message = PeerMessage { entries: vec![entry], ..PeerMessage::default() };
        let mut out = BytesMut::new();
        message.encode(&mut out);
        let frame = out.freeze();
        let decoded = PeerMessage::decode(&frame).unwrap();
        let data = &decoded.entries[0].data;
        assert!(frame.as_ptr_range().contains(&data.as_ptr()));
    }
}
