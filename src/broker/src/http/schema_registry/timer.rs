//! hyper's timer, protected against a shutdown of the runtime like the node's other timers ([`shutdown`]).

use hyper::rt::{Sleep, Timer};
use hyper_util::rt::TokioTimer;
use ottla_net::shutdown;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

pub(super) struct HttpTimer;

impl Timer for HttpTimer {
    fn sleep(&self, duration: Duration) -> Pin<Box<dyn Sleep>> {
        Box::pin(HttpSleep(TokioTimer::new().sleep(duration)))
    }

    fn sleep_until(&self, deadline: Instant) -> Pin<Box<dyn Sleep>> {
        Box::pin(HttpSleep(TokioTimer::new().sleep_until(deadline)))
    }
}

struct HttpSleep(Pin<Box<dyn Sleep>>);

impl Sleep for HttpSleep {}

impl Future for HttpSleep {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        shutdown::poll_timer(|| self.0.as_mut().poll(cx))
    }
}
