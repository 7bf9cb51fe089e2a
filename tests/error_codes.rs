//! Kafka's error codes stand in two tables: the core's enum, and the client's list, which is extracted from Kafka's
//! jars.

use ottla_base::errors::KafkaError;
use ottla_client::error::{Error, is_retriable, name_of};

#[test]
fn the_core_and_the_client_know_the_same_codes() {
    for code in i16::MIN..=i16::MAX {
        // The client takes an unknown code for UNKNOWN_SERVER_ERROR, and NONE has no exception.
        let is_known = code == 0 || Error::of(code).code == code;
        let of_client = is_known.then(|| (name_of(code), is_retriable(code)));
        let of_core = KafkaError::from_code(code).map(|error| (error.name(), error.is_retriable()));
        assert_eq!(of_core, of_client, "code {code}");
    }
}
