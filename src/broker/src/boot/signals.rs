//! The signals that end a node.

use ottla_os::signal::{Listener, Signal};
use ottla_server::telemetry::lines;
use std::io;
use std::path::PathBuf;
use std::time::Duration;
use tokio::sync::oneshot;
use tracing::info;

/// The signals that end a node from outside.
#[derive(Debug)]
pub struct Signals {
    terminate: Listener,
    interrupt: Listener,
    /// The listener for SIGHUP, or `None` if that signal is ignored, as under `nohup`.
    hang_up: Option<Listener>,
}

impl Signals {
    /// Installs the handlers. From now on these signals no longer end the process by themselves.
    pub fn new() -> io::Result<Signals> {
        Ok(Signals {
            terminate: Signal::TERM.listen()?,
            interrupt: Signal::INT.listen()?,
            hang_up: if Signal::HUP.is_ignored() { None } else { Some(Signal::HUP.listen()?) },
        })
    }

    /// Waits for the next signal, and returns it with its name.
    pub async fn next(&mut self) -> (Signal, &'static str) {
        let hang_up = async {
            match &mut self.hang_up {
                Some(signal) => signal.arrived().await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            _ = self.terminate.arrived() => (Signal::TERM, "SIGTERM"),
            _ = self.interrupt.arrived() => (Signal::INT, "SIGINT"),
            _ = hang_up => (Signal::HUP, "SIGHUP"),
        }
    }

    pub(super) async fn wait(&mut self) -> Signal {
        let (signal, name) = self.next().await;
        info!(target: "org.apache.kafka.common.utils.LoggingSignalHandler", "Terminating process due to signal {name}");
        signal
    }

    /// Ends the process at a signal that comes before `served`; later signals are left to the caller. A starting node
    /// has nothing to stop cleanly, so only the directory of an ephemeral node is removed. The system's default action
    /// is not enough: it does not apply to the first process of a container.
    pub(super) async fn exit_on_signal_until(
        mut self,
        mut served: oneshot::Receiver<()>,
        ephemeral: Option<PathBuf>,
    ) -> Signals {
        let signal = tokio::select! {
            biased;
            // A failed startup exits the process by itself.
            _ = &mut served => return self,
            signal = self.wait() => signal,
        };
        lines::LINES.finish();
        if let Some(dir) = ephemeral {
            // Startup continues meanwhile, and would recreate the directory. It either finishes shortly, or waits for
            // other nodes.
            let _ = ottla_net::time::timeout(Duration::from_secs(1), served).await;
            super::ephemeral::remove(&dir);
        }
        std::process::exit(128 + signal.number())
    }
}
