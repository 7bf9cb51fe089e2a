//! Keeps tasks cheap to compile and to poll.

use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, Wake, Waker};

/// Erases the type of a future that is about to be spawned.
///
/// tokio compiles about 60 functions for each type of task. Boxed tasks with the same output share them, at the cost of one
/// more allocation, so leave it out where a task is spawned for each request or batch.
pub fn boxed<T>(future: impl Future<Output = T> + Send + 'static) -> Pin<Box<dyn Future<Output = T> + Send>> {
    Box::pin(future)
}

/// Polls `future` only after it has woken the task. This suits a rare event that a busy task also waits for, because each
/// poll of tokio's `Notify` or `watch` takes a lock.
pub fn poll_when_woken<F: Future>(mut future: Pin<&mut F>) -> impl Future<Output = F::Output> {
    let mut last: Option<Arc<FlagWaker>> = None;
    poll_fn(move |cx| {
        if last.as_ref().is_some_and(|last| !last.is_woken.load(Ordering::Acquire) && last.task.will_wake(cx.waker())) {
            return Poll::Pending;
        }
        let waker = last.insert(Arc::new(FlagWaker { is_woken: AtomicBool::new(false), task: cx.waker().clone() }));
        future.as_mut().poll(&mut Context::from_waker(&Waker::from(Arc::clone(waker))))
    })
}

struct FlagWaker {
    is_woken: AtomicBool,
    task: Waker,
}

impl Wake for FlagWaker {
    fn wake(self: Arc<Self>) {
        self.is_woken.store(true, Ordering::Release);
        self.task.wake_by_ref();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::cell::RefCell;
    use std::pin::pin;

    #[test]
    fn a_future_is_polled_again_only_after_a_wake_up_or_by_another_task() {
        let wakers = RefCell::new(Vec::new());
        let inner = pin!(poll_fn(|cx| {
            wakers.borrow_mut().push(cx.waker().clone());
            Poll::<()>::Pending
        }));
        let mut outer = pin!(poll_when_woken(inner));
        let mut count_polls = |waker: &Waker| {
            assert!(outer.as_mut().poll(&mut Context::from_waker(waker)).is_pending());
            wakers.borrow().len()
        };
        let task = Arc::new(FlagWaker { is_woken: AtomicBool::new(false), task: Waker::noop().clone() });
        // `will_wake` compares addresses of vtables, which only clones are sure to share.
        let original = Waker::from(Arc::clone(&task));
        let waker = original.clone();
        assert_eq!([count_polls(&waker), count_polls(&waker)], [1, 1]);
        wakers.borrow()[0].wake_by_ref();
        assert!(task.is_woken.load(Ordering::Acquire));
        assert_eq!([count_polls(&waker), count_polls(&waker), count_polls(Waker::noop())], [2, 2, 3]);
    }
}
