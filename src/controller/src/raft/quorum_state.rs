//! `quorum-state`: KRaft's election file, one line of JSON (`FileQuorumStateStore`). Raft's own votes are in the entry
//! log; this file is read for the highest epoch that Apache Kafka may have seen since, and written so that Apache Kafka
//! can take the directory over. A second line marks the file as Ottla's, which distinguishes a lost entry log from a
//! directory that Kafka wrote.

use ottla_base::ids::{Uuid, uuid_from_text, uuid_to_text};
use std::fmt::Write;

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
        let leader = self.leader_id;
        let epoch = self.leader_epoch;
        let voted = self.voted_id;
        let mut out = String::new();
        // Writing to a String cannot fail.
        let _ = if data_version == 0 {
            let voters: Vec<String> = self.current_voters.iter().map(|id| format!("{{\"voterId\":{id}}}")).collect();
            write!(
                out,
                "{{\"clusterId\":\"\",\"leaderId\":{leader},\"leaderEpoch\":{epoch},\"votedId\":{voted},\
                 \"appliedOffset\":0,\"currentVoters\":[{}],\"data_version\":0}}",
                voters.join(",")
            )
        } else {
            write!(
                out,
                "{{\"leaderId\":{leader},\"leaderEpoch\":{epoch},\"votedId\":{voted},\"votedDirectoryId\":\"{}\",\
                 \"data_version\":1}}",
                uuid_to_text(self.voted_directory_id)
            )
        };
        out
    }

    /// Parses the file; `None` if it is malformed, in which case only the log is used.
    pub fn parse(text: &str) -> Option<QuorumState> {
        let line = text.lines().next()?;
        if !line.trim().starts_with('{') || !line.trim().ends_with('}') {
            return None;
        }
        let version = number(line, "data_version")?;
        if !(0..=1).contains(&version) {
            return None;
        }
        let int = |key: &str| number(line, key).and_then(|n| i32::try_from(n).ok());
        let current_voters =
            line.split("\"voterId\"").skip(1).filter_map(leading_number).filter_map(|n| i32::try_from(n).ok());
        Some(QuorumState {
            leader_id: int("leaderId").unwrap_or(-1),
            leader_epoch: int("leaderEpoch")?,
            voted_id: int("votedId").unwrap_or(-1),
            voted_directory_id: text_value(line, "votedDirectoryId").and_then(uuid_from_text).unwrap_or_default(),
            current_voters: current_voters.collect(),
        })
    }
}

/// The number after `"key":`. Kafka's values hold no quotes, so keys cannot be mistaken.
fn number(line: &str, key: &str) -> Option<i64> {
    let (_, rest) = line.split_once(&format!("\"{key}\""))?;
    leading_number(rest)
}

fn leading_number(rest: &str) -> Option<i64> {
    let rest = rest.trim_start().strip_prefix(':')?.trim_start();
    let end = rest.find(|c: char| !c.is_ascii_digit() && c != '-').unwrap_or(rest.len());
    rest.get(..end)?.parse().ok()
}

fn text_value<'a>(line: &'a str, key: &str) -> Option<&'a str> {
    let (_, rest) = line.split_once(&format!("\"{key}\""))?;
    let rest = rest.trim_start().strip_prefix(':')?.trim_start().strip_prefix('"')?;
    rest.split('"').next()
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
