//! What both ends of a connection need on tokio: the node's clock ([`time`]), and bytes in the clear or under TLS
//! ([`transport`]). The broker's listeners and the client stand on it. It knows nothing of Kafka's protocol.

pub mod time;
pub mod transport;
