//! The termination signals that `ottla run` receives.

use ottla_os::signal::Signal;
use std::io;
use tokio::sync::mpsc;

pub(super) struct Signals {
    receiver: mpsc::Receiver<Signal>,
    last: Option<Signal>,
}

impl Signals {
    /// Starts listening. A signal that was ignored at startup (`nohup`) stays ignored for the command.
    pub(super) fn listen() -> io::Result<Signals> {
        let (sender, receiver) = mpsc::channel(1);
        for signal in [Signal::HUP, Signal::INT, Signal::QUIT, Signal::TERM].into_iter().filter(|it| !it.is_ignored()) {
            let (mut listener, sender) = (signal.listen()?, sender.clone());
            tokio::spawn(async move {
                loop {
                    listener.arrived().await;
                    if sender.send(signal).await.is_err() {
                        break;
                    }
                }
            });
        }
        Ok(Signals { receiver, last: None })
    }

    /// Waits for a signal that interrupts the run.
    pub(super) async fn recv(&mut self) -> Option<Signal> {
        self.last = Some(self.receiver.recv().await?);
        self.last
    }

    /// Waits for a signal that only ends a prompt, and so does not count as an interruption.
    pub(super) async fn dismissal(&mut self) {
        self.receiver.recv().await;
    }

    /// Returns the signal that has interrupted the run, if any, without waiting.
    pub(super) fn interruption(&mut self) -> Option<Signal> {
        self.last = self.receiver.try_recv().ok().or(self.last);
        self.last
    }
}
