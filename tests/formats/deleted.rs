//! The directory of a node with what format version 8 is the first to store: a kept topic with a group's offset, and a
//! restored one.

use super::{KEPT, Released, TIME, all, commit, committed, has_format_8, options, start_three_times, unpack_all};
use crate::harness::client::Client;
use crate::harness::fixture::*;
use crate::node::undelete::{KEEPING, undelete};
use std::path::Path;

fn settings() -> Vec<String> {
    KEEPING.iter().map(|setting| (*setting).to_owned()).collect()
}

pub(super) fn fill(binary: &str, home: &Path) -> Released {
    let node = Released::start(binary, home, &settings());
    let client = &mut Client::connect(node.address);
    find_coordinator(client, "g");
    for topic in ["kept", "restored"] {
        create(client, topic, 1, &[KEPT]);
        assert_eq!(produce(client, topic, batch_at(TIME, &["a", "b"])).error_code, 0);
        commit(client, "g", topic, 1);
        delete(client, topic);
    }
    node.run(binary, &["undelete", "--topic", "restored"]);
    node
}

#[test]
fn kept_and_restored_topics_of_a_release_can_be_undeleted() {
    for dir in unpack_all(has_format_8) {
        for name in ["deleted-stopped", "deleted-killed"] {
            let home = &dir.path().join(name);
            let check = |broker: &Broker, round: i32| {
                let client = &mut broker.connect();
                if round > 0 {
                    delete(client, "restored");
                }
                for topic in ["kept", "restored"] {
                    undelete(client, topic, topic);
                    assert_eq!(all(client, topic), [(0, "a".to_owned()), (1, "b".to_owned())]);
                    wait_for("the group's offset", || committed(client, "g", topic) == Some(1));
                }
            };
            start_three_times(home, || options(home, &settings()), check);
        }
    }
}
