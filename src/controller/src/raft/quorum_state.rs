//! `quorum-state`: KRaft's election file, one line of JSON (`FileQuorumStateStore`). Raft's own votes are in the entry
//! log; this file is read for the highest epoch that Apache Kafka may have seen since, and written so that Apache Kafka
//! can take the directory over. A second line marks the file as Ottla's, which distinguishes a lost entry log from a
//! directory that Kafka wrote.

use ottla_base::ids::{Uuid, uuid_from_text, uuid_to_text};
use serde::Deserialize;
use serde_json::json;

/// Name of the file in the metadata partition's directory.
pub const FILE_NAME: &str = "quorum-state";

/// The second line of a file that Ottla has written. Kafka reads only the first, and replaces the file when it starts.
const SIGNATURE: &str = "written by Ottla";

/// Whether Ottla wrote this file, which means that Apache Kafka has not run on the directory since.
pub fn is_ottlas(text: &str) -> bool {
    text.lines().nth(1) == Some(SIGNATURE)
}

/// The contents of the `quorum-state` file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QuorumState {
    /// Leader of the epoch, or -1.
    pub leader_id: i32,
    /// The highest epoch seen.
    pub leader_epoch: i32,
    /// The candidate voted for in this epoch, or -1.
    pub voted_id: i32,
    /// The directory id of the candidate voted for, or zero if unknown.
    pub voted_directory_id: Uuid,
    /// The voters' node ids, which are stored only with `data_version` 0.
    pub current_voters: Vec<i32>,
}

impl QuorumState {
    /// The file as Ottla writes it.
    pub fn to_file(&self, data_version: i16) -> String {
        format!("{}\n{SIGNATURE}\n", self.to_json(data_version))
    }

    /// Returns one line of JSON as Kafka writes it. `data_version` is 1 if the voters are in the log (`kraft.version`
    /// 1).
    pub(crate) fn to_json(&self, data_version: i16) -> String {
        let json = match data_version {
            0 => json!({
                "clusterId": "",
                "leaderId": self.leader_id,
                "leaderEpoch": self.leader_epoch,
                "votedId": self.voted_id,
                "appliedOffset": 0,
                "currentVoters": Vec::from_iter(self.current_voters.iter().map(|id| json!({ "voterId": id }))),
                "data_version": 0,
            }),
            _ => json!({
                "leaderId": self.leader_id,
                "leaderEpoch": self.leader_epoch,
                "votedId": self.voted_id,
                "votedDirectoryId": uuid_to_text(self.voted_directory_id),
                "data_version": 1,
            }),
        };
        json.to_string()
    }

    /// Parses the file; `None` if it is malformed, in which case only the log is used.
    pub fn parse(text: &str) -> Option<QuorumState> {
        let stored: Stored = serde_json::from_str(text.lines().next()?).ok()?;
        (0..=1).contains(&stored.data_version).then(|| QuorumState {
            leader_id: stored.leader_id.unwrap_or(-1),
            leader_epoch: stored.leader_epoch,
            voted_id: stored.voted_id.unwrap_or(-1),
            voted_directory_id: stored.voted_directory_id.as_deref().and_then(uuid_from_text).unwrap_or_default(),
            current_voters: stored.current_voters.into_iter().flatten().map(|voter| voter.voter_id).collect(),
        })
    }
}

/// The fields of both versions of Kafka's `QuorumStateData` that are read.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Stored {
    leader_id: Option<i32>,
    leader_epoch: i32,
    voted_id: Option<i32>,
    voted_directory_id: Option<String>,
    current_voters: Option<Vec<StoredVoter>>,
    #[serde(rename = "data_version")]
    data_version: i16,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct StoredVoter {
    voter_id: i32,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_versions_are_kafkas_byte_for_byte() {
        let v0 = r#"{"clusterId":"","leaderId":1,"leaderEpoch":1,"votedId":-1,"appliedOffset":0,"currentVoters":[{"voterId":1}],"data_version":0}"#;
        let v1 = r#"{"leaderId":1,"leaderEpoch":1,"votedId":-1,"votedDirectoryId":"AAAAAAAAAAAAAAAAAAAAAA","data_version":1}"#;
        let zero = QuorumState::parse(v0).unwrap();
        assert_eq!(zero.current_voters, [1]);
        assert_eq!(zero.to_json(0), v0);
        assert_eq!(QuorumState::parse(v1).unwrap().to_json(1), v1);
        assert_eq!(QuorumState::parse(&zero.to_file(0)).as_ref(), Some(&zero));
        assert!(is_ottlas(&zero.to_file(0)) && !is_ottlas(v0));
    }

    #[test]
    fn malformed_quorum_state_parses_to_none() {
        for text in
            ["", "{", "{}", "[]", r#"{"leaderEpoch":"x","data_version":1}"#, r#"{"leaderEpoch":1,"data_version":2}"#]
        {
            assert_eq!(QuorumState::parse(text), None, "{text}");
        }
    }
}
