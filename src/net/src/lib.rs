//! Networking on tokio that the broker's listeners and the client share: the node's clock ([`time`]), plaintext and TLS
//! streams ([`transport`]), boxed futures to spawn ([`task`]), and the safe shutdown of a runtime (`shutdown`). This
//! crate knows nothing of Kafka's protocol.

pub mod shutdown;
pub mod task;
pub mod time;
pub mod transport;
