//! What both ends of a connection need on tokio: the node's clock ([`time`]), bytes in the clear or under TLS
//! ([`transport`]), and boxed futures to spawn ([`task`]). The broker's listeners and the client stand on it. It knows
//! nothing of Kafka's protocol.

pub mod task;
pub mod time;
pub mod transport;
