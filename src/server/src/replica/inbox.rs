//! An actor without a thread: state with one owner at a time and a bounded inbox.
//!
//! A sender that finds the state unlocked becomes its owner and drains the inbox on its own thread, so an idle actor
//! responds without a thread hop. Under contention, the owner handles the messages of other senders in groups.
//!
//! Reading requests is faster than writing them, so a sender that is far ahead of the owner waits asynchronously.
//! Without this backpressure, the data of a thousand producers would pile up in memory, and leave the CPU cache before
//! it is written.
//!
//! Invariants: messages are handled in the order in which they entered the inbox; a message that was accepted is
//! handled; no lock is held across an await; the inbox holds at most its capacity in messages, and takes no more
//! bytes once it has 2 MiB.

use super::blocking::DiskMutex;
use ottla_base::sync::Mutex;
use std::collections::VecDeque;
use tokio::sync::Notify;

/// The maximum number of messages that one thread handles before another thread may take over.
const MAX_GROUP: usize = 64;
/// The byte limit of a group of messages, and of the inbox.
const GROUP_BYTES: usize = 2 << 20;
/// The capacity in messages that an empty inbox keeps after a burst.
const IDLE_CAPACITY: usize = 16;

/// State that handles messages, several at a time.
pub(crate) trait Handle {
    type Message;

    /// The size of a message's payload.
    fn bytes(message: &Self::Message) -> usize;

    /// Handles all `messages` in order. There may be none.
    fn handle(&mut self, messages: &mut dyn Iterator<Item = Self::Message>);
}

#[derive(Debug)]
struct Inbox<M> {
    messages: VecDeque<M>,
    bytes: usize,
}

#[derive(Debug)]
pub(crate) struct Actor<S: Handle> {
    state: DiskMutex<S>,
    inbox: Mutex<Inbox<S::Message>>,
    capacity: usize,
    has_capacity: Notify,
}

impl<S: Handle> Actor<S> {
    pub(crate) fn new(state: S, capacity: usize) -> Actor<S> {
        let inbox = Mutex::new(Inbox { messages: VecDeque::new(), bytes: 0 });
        Actor { state: DiskMutex::new(state), inbox, capacity, has_capacity: Notify::new() }
    }

    /// Enqueues `message`, and drains the inbox unless another thread is doing so. Returns the message if the inbox is
    /// full.
    pub(crate) fn try_send(&self, message: S::Message) -> Result<(), S::Message> {
        self.enter(message)?;
        self.drain();
        Ok(())
    }

    /// Enqueues `message` without handling it. The caller must call [`Actor::drain`] later. Returns the message if the
    /// inbox is full.
    pub(crate) fn enter(&self, message: S::Message) -> Result<(), S::Message> {
        let mut inbox = self.inbox.lock();
        let bytes = S::bytes(&message);
        if inbox.messages.len() >= self.capacity || bytes > 0 && inbox.bytes >= GROUP_BYTES {
            return Err(message);
        }
        inbox.bytes += bytes;
        inbox.messages.push_back(message);
        Ok(())
    }

    /// Like [`Actor::try_send`], but waits while the inbox is full.
    pub(crate) async fn send(&self, mut message: S::Message) {
        loop {
            let has_capacity = self.has_capacity.notified();
            match self.try_send(message) {
                Ok(()) => return,
                Err(back) => message = back,
            }
            // The caller itself may have filled the inbox without draining it.
            self.drain();
            has_capacity.await;
        }
    }

    pub(crate) fn len(&self) -> usize {
        self.inbox.lock().messages.len()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Handles the queued messages, unless another thread is doing so.
    pub(crate) fn drain(&self) {
        // A message may arrive between the owner's last check and its unlock. So check again after unlocking, until the
        // inbox is empty or another thread owns the state.
        while !self.is_empty()
            && let Some(mut state) = self.state.try_lock()
        {
            state.handle(&mut self.next_group());
            drop(state);
            self.has_capacity.notify_waiters();
        }
    }

    /// Takes each message out of the inbox when the owner asks for it, which saves moving it through a second list.
    fn next_group(&self) -> impl Iterator<Item = S::Message> {
        let (mut count, mut group_bytes, mut is_complete) = (0, 0, false);
        std::iter::from_fn(move || {
            if is_complete {
                return None;
            }
            let mut inbox = self.inbox.lock();
            let bytes = S::bytes(inbox.messages.front()?);
            let is_last = inbox.messages.len() == 1;
            inbox.bytes -= bytes;
            group_bytes += bytes;
            count += 1;
            is_complete = is_last || count == MAX_GROUP || group_bytes >= GROUP_BYTES;
            if is_last {
                inbox.messages.shrink_to(IDLE_CAPACITY);
            }
            inbox.messages.pop_front()
        })
    }

    /// Takes the state for a synchronous read or change, waiting for its owner. Messages that came meanwhile are
    /// handled afterwards. For rare operations (deletion, truncation, shutdown).
    pub(crate) fn with<R>(&self, f: impl FnOnce(&mut S) -> R) -> R {
        let result = f(&mut self.state.lock());
        self.drain();
        result
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::Arc;

    #[derive(Default)]
    struct Collect(Vec<(usize, usize)>);

    impl Handle for Collect {
        type Message = (usize, usize);

        fn bytes((_, number): &(usize, usize)) -> usize {
            number % 100
        }

        fn handle(&mut self, messages: &mut dyn Iterator<Item = (usize, usize)>) {
            self.0.extend(messages);
        }
    }

    #[test]
    fn every_message_of_every_thread_is_handled_once_and_in_order() {
        let actor = Arc::new(Actor::new(Collect::default(), 1 << 20));
        std::thread::scope(|scope| {
            for thread in 0..4 {
                let actor = Arc::clone(&actor);
                scope.spawn(move || {
                    for i in 0..5000 {
                        assert_eq!(actor.try_send((thread, i)), Ok(()));
                        if i % 100 == 0 {
                            actor.with(|_| ());
                        }
                    }
                });
            }
        });
        let all = actor.with(|state| std::mem::take(&mut state.0));
        assert_eq!(all.len(), 20_000);
        for thread in 0..4 {
            let of_thread: Vec<usize> = all.iter().filter(|(t, _)| *t == thread).map(|(_, i)| *i).collect();
            assert_eq!(of_thread, (0..5000).collect::<Vec<_>>());
        }
    }

    #[test]
    fn an_enqueued_message_is_handled_with_the_next_one() {
        let actor = Actor::new(Collect::default(), 3);
        assert_eq!(actor.enter((1, 1)), Ok(()));
        assert_eq!(actor.enter((1, 2)), Ok(()));
        assert_eq!(actor.len(), 2);
        assert_eq!(actor.try_send((1, 3)), Ok(()));
        assert_eq!(actor.with(|state| state.0.clone()), [(1, 1), (1, 2), (1, 3)]);
        assert_eq!(actor.enter((1, 4)), Ok(()));
        actor.drain();
        assert_eq!(actor.with(|state| state.0.len()), 4);
    }

    /// Records each group of messages that it handles. A message's value is its size in bytes.
    #[derive(Default)]
    struct Groups(Vec<Vec<usize>>);

    impl Handle for Groups {
        type Message = usize;

        fn bytes(message: &usize) -> usize {
            *message
        }

        fn handle(&mut self, messages: &mut dyn Iterator<Item = usize>) {
            self.0.push(messages.collect());
        }
    }

    #[test]
    fn a_group_is_limited_in_messages_and_in_bytes() {
        for (sizes, expected) in [(vec![1; MAX_GROUP + 2], [MAX_GROUP, 2]), (vec![1, GROUP_BYTES, 0], [2, 1])] {
            let actor = Actor::new(Groups::default(), sizes.len());
            sizes.into_iter().for_each(|bytes| actor.enter(bytes).unwrap());
            actor.drain();
            assert_eq!(actor.with(|state| Vec::from_iter(state.0.iter().map(Vec::len))), expected);
            assert_eq!(actor.inbox.lock().bytes, 0);
        }
    }

    #[test]
    fn a_sender_far_ahead_of_the_owner_waits_without_blocking() {
        let actor = Actor::new(Groups::default(), 10);
        let half = GROUP_BYTES / 2;
        let mut cx = std::task::Context::from_waker(std::task::Waker::noop());
        let mut third = std::pin::pin!(actor.send(1));
        actor.with(|_| {
            assert_eq!([half, half, 1].map(|bytes| actor.try_send(bytes)), [Ok(()), Ok(()), Err(1)]);
            assert!(third.as_mut().poll(&mut cx).is_pending());
        });
        assert!(third.poll(&mut cx).is_ready());
        assert_eq!(actor.with(|state| state.0.clone()), [vec![half, half], vec![1]]);
    }

    #[test]
    fn an_inbox_does_not_keep_the_memory_of_a_burst() {
        for count in [100, 1000] {
            let actor = Actor::new(Collect::default(), count);
            (0..count).for_each(|number| actor.enter((0, number)).unwrap());
            actor.drain();
            assert!(actor.inbox.lock().messages.capacity() <= IDLE_CAPACITY);
        }
    }

    #[test]
    fn a_full_inbox_gives_the_message_back() {
        let actor = Actor::new(Collect::default(), 0);
        assert_eq!(actor.try_send((1, 1)), Err((1, 1)));
    }
}
