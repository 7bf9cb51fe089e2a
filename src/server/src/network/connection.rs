//! One client connection: frames in, responses out, in order.
//!
//! Owner: one task of the data runtime per connection. It is an explicit state machine, so that reading, starting
//! requests, collecting responses and writing do not block each other.
//!
//! Invariants
//! - Responses are sent in request order. After an error, the earlier responses are sent before the connection is
//!   closed.
//! - A request starts only when every earlier one has its response, except that a Produce may start while earlier
//!   Produces still wait for durability: their batches are in their partitions' inboxes in order by then.
//! - Memory is reserved from the node's budget before a frame is read (`super::input`), and again before it is decoded.
//! - A Produce returns the memory of its records once they are in the logs. It keeps a little until followers have fetched them, so
//!   Fetches and requests between nodes have a budget of their own, and pipelining stops when half of the budget is in use.
//! - Nothing is started, and nothing read, while a response waits for a peer that does not read.
//! - A peer that stalls with memory that others wait for is closed. Further dead peers add no delay (`super::spill`).
//! - Produces that have been read together are appended together (see [`Cork`](crate::request::context::Cork)).
//! - A connection without a byte in either direction for `connections.max.idle.ms` is closed, whatever it waits for, as in Kafka.
//! - A client that exceeds a quota gets its response first. Its connection is then muted for the throttle time.
//! - On a listener with SASL every frame goes through `Login` first.
//! - Malformed bytes close the connection, as Kafka does; nothing from the network panics here.
//!
//! Deliberately absent: any knowledge of what an API does, except for the pipelining of Produces and for which APIs
//! wait.

use crate::dispatch::{Found, WORK_FACTOR, memory_to_handle};
use crate::limits::budget::{Budget, RequestMemory, Reservation};
use crate::network::input::{FREE_BYTES, FrameSize, Input};
use crate::network::login::{Login, Taken};
use crate::network::request_time::{Counted, Timed};
use crate::network::{routing, tap};
use crate::quorum::peers::{FRAME_MAX, FromPeer};
use crate::request::context::{self, Api, ConnectionInfo, RequestContext};
use crate::request::output::{Output, Part};
use crate::request::reply::{HandlerFuture, Reply};
use crate::telemetry::request_log::shortened;
use crate::testing::observe;
use kafka_protocol::protocol::StrBytes;
use ottla_diagnostics::Spoken;
use ottla_net::time::{self, Instant, Sleep};
use ottla_net::transport::Transport;
use ottla_protocol::api::PEER;
use ottla_protocol::header::{RequestHeader, parse_header};
use ottla_protocol::own_tag;
use ottla_protocol::repair::{self, Audited};
use std::collections::VecDeque;
use std::future::poll_fn;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tracing::debug;

/// The maximum number of Produce requests in flight on one connection. Kafka's clients send at most five.
const MAX_IN_FLIGHT: usize = 32;
/// No further request is started while this many bytes wait to be written.
const WRITE_GATHER: usize = 64 * 1024;
/// The reserved bytes that a request may keep for free while it waits for others (see [`InFlight::waits`]).
const FREE_WAITING_BYTES: usize = 64 * 1024;
/// How often to check whether a stalled peer holds memory that other connections need.
const STALL_CHECK: Duration = Duration::from_secs(10);
/// The stall check interval for the connection that overdraws the budget. It is short because all other connections
/// wait. If its frame is still unfinished then, they stop waiting, even if the peer is only slow.
const OVERDRAFT_CHECK: Duration = Duration::from_secs(2);
/// The minimum rate at which a peer must send or receive while others wait for the memory that it holds.
const STALL_BYTES_PER_MS: usize = 64;
/// A peer that sends this fraction of an unfinished frame's memory between two checks has not stalled.
const STALL_DIVISOR: usize = 8;
/// A peer that sends this much of a frame on disk between two checks has not stalled.
const SPILLED_BYTES_MIN: usize = 16 * 1024;
/// How long a peer may take to accept the last responses once its connection is to be closed.
const CLOSING_TIME: Duration = Duration::from_secs(5);
/// How long a connection is served by a broker that may have been replaced without knowing it.
const STALE_TIME: Duration = Duration::from_secs(2);

/// Why a connection ended.
#[derive(Debug, thiserror::Error)]
pub enum Closed {
    #[error("closed by peer")]
    Peer,
    #[error("{0}")]
    Io(#[from] io::Error),
    /// The size of a frame is negative or above `socket.request.max.bytes`.
    #[error("the request announces a size of {0} bytes, which is not allowed")]
    FrameSize(i32),
    /// The client expects another kind of listener. The string is Kafka's message, if Kafka counts this as a failed
    /// authentication.
    #[error("the client does not speak the listener's protocol")]
    WrongProtocol(Spoken, Option<String>),
    #[error("{0}")]
    Handshake(String),
    /// The request could not be understood.
    #[error("{0}")]
    BadRequest(String),
    /// No traffic for `connections.max.idle.ms`.
    #[error("idle for too long")]
    Idle,
    /// The peer held a deleted file, or memory that others waited for, and neither sent nor read enough.
    #[error(
        "it sent or read too slowly, while it held a deleted segment or memory that other clients were waiting for"
    )]
    TooSlow,
    /// The login has failed.
    #[error("{0}")]
    Authentication(String),
    /// The peer did not authenticate in time, or was evicted for other unauthenticated connections.
    #[error("it did not complete TLS and its login in time, or too many other connections were waiting for theirs")]
    Unknown,
    /// The peer did not re-authenticate in time.
    #[error("its SASL session has expired, and it did not authenticate again (connections.max.reauth.ms)")]
    SessionEnded,
    /// The broker gets no new metadata, and would keep naming itself as the leader.
    #[error("this broker gets no new metadata, so the client has to ask another broker for the leaders")]
    StaleMetadata,
    /// A handler closed the connection, for example after an error in a Produce with acks=0.
    #[error("{0}")]
    Handler(&'static str),
}

/// Returns the budget that a request is charged to. Unauthenticated connections and requests between nodes have
/// separate budgets.
fn budget_of(info: &ConnectionInfo, key: Option<i16>) -> &Arc<Budget> {
    if let Some(unauthenticated) = info.unknown() {
        return &unauthenticated.pool.budget;
    }
    let is_of_peers = info.is_controller || key.is_some_and(|key| context::AWAITED_KEYS.contains(&key));
    if is_of_peers { &info.node.peer_budget } else { &info.node.budget }
}

fn frame_bytes_max(info: &ConnectionInfo, login: Option<&Login>) -> usize {
    let configured = info.node.config.socket_request_max_bytes;
    let usual = if info.is_controller { configured.max(FRAME_MAX) } else { configured };
    login.and_then(Login::frame_bytes_max).unwrap_or(usual)
}

/// Serves one connection until it ends.
pub async fn serve(stream: &mut Transport, info: &Arc<ConnectionInfo>) -> Closed {
    let node = &info.node;
    let now = Instant::now();
    let login = info.guard.sasl.clone().map(|server| Box::new(Login::new(server)));
    let mut connection = Connection {
        stream,
        input: Input::new(frame_bytes_max(info, login.as_deref()), &node.spill_file),
        login,
        next: None,
        client_id: None,
        queue: VecDeque::new(),
        pipelining: true,
        out: Output::new(&node.budget),
        ended: None,
        idle: node.config.connections_max_idle,
        active: now,
        has_moved: false,
        is_drained: false,
        is_head_waiting: false,
        window: None,
        timer: Box::pin(time::sleep(node.config.connections_max_idle)),
        muted: None,
        stale_since: None,
        info: Arc::clone(info),
    };
    poll_fn(|cx| connection.poll(cx)).await
}

/// A complete frame, parsed and audited, that has not started.
struct Next {
    api: &'static Api,
    header: RequestHeader,
    body: Audited,
    frame_bytes: usize,
    /// The most memory that the decoded request takes beside its frame.
    decoded_bytes: usize,
}

struct InFlight {
    response: Handling,
    memory: Option<RequestMemory>,
    timed: Option<Box<Timed>>,
    counted: Option<Counted>,
}

enum Handling {
    Awaited(HandlerFuture),
    Ready(Reply),
}

impl Handling {
    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<Reply> {
        match self {
            Handling::Awaited(future) => future.as_mut().poll(cx),
            Handling::Ready(reply) => Poll::Ready(std::mem::replace(reply, Reply::Nothing)),
        }
    }
}

impl InFlight {
    /// Releases memory of a request that waits for other clients, such as a Fetch or a JoinGroup. It may wait for
    /// minutes, and must not hold memory that those clients need. Its handler keeps no slice of the frame.
    fn waits(&mut self, decoded_bytes: usize) {
        if let Some(memory) = &self.memory {
            memory.shrink_to(if decoded_bytes <= FREE_WAITING_BYTES { 0 } else { decoded_bytes });
        }
    }
}

struct Connection<'a> {
    stream: &'a mut Transport,
    info: Arc<ConnectionInfo>,
    input: Input,
    login: Option<Box<Login>>,
    next: Option<Next>,
    /// A copy of the latest request's client id. A slice would keep the whole frame allocated while the request waits.
    client_id: Option<StrBytes>,
    queue: VecDeque<InFlight>,
    /// Whether everything in the queue is a Produce, so that another Produce may start.
    pipelining: bool,
    out: Output,
    /// The reason for closing. Once it is set, nothing more is read, and the connection closes after the pending
    /// responses are written.
    ended: Option<Closed>,
    idle: Duration,
    /// The time of the last read or write. The clock is read only once in each poll.
    active: Instant,
    /// Whether this poll has read or written any bytes.
    has_moved: bool,
    /// Whether this poll has found both the input and the socket empty. The socket wakes the task for more.
    is_drained: bool,
    /// Whether this poll has started the only request in the queue, which waits and will wake the task.
    is_head_waiting: bool,
    /// Set while the connection holds memory that others may need: the start of the stall check, and the bytes
    /// transferred since.
    window: Option<(Instant, usize)>,
    timer: Pin<Box<Sleep>>,
    /// The end of the throttle time. Until then no request is read or started, but responses are still written.
    muted: Option<Pin<Box<Sleep>>>,
    /// When a request first found that the broker is redirecting clients.
    stale_since: Option<Instant>,
}

impl Connection<'_> {
    /// Makes all possible progress. Returns `Ready` when the connection has ended.
    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<Closed> {
        (self.is_drained, self.is_head_waiting) = (false, false);
        loop {
            // Each step either waits for something that wakes this task, or for another step's progress.
            let progress = self.poll_start(cx) | self.poll_appending(cx) | self.poll_responses(cx);
            let progress = match self.poll_write(cx) {
                Ok(written) => progress | written,
                // The peer is gone: nobody reads what is still in flight.
                Err(error) => return Poll::Ready(self.ended.take().unwrap_or(Closed::Io(error))),
            };
            if progress | self.poll_read(cx) {
                continue;
            }
            self.input.give_back_large_buffer();
            if self.queue.is_empty()
                && self.next.is_none()
                && self.out.is_empty()
                && let Some(closed) = self.ended.take()
            {
                return Poll::Ready(closed);
            }
            return self.poll_timer(cx);
        }
    }

    /// Stops reading requests, and records why.
    fn end(&mut self, why: Closed) {
        if !self.is_closing() {
            if !matches!(why, Closed::Peer) {
                self.timer.as_mut().reset(Instant::now() + CLOSING_TIME);
            }
            self.ended = Some(why);
        }
    }

    /// Whether the connection is closing because of an error. A half-closed peer still gets its responses.
    fn is_closing(&self) -> bool {
        !matches!(self.ended, None | Some(Closed::Peer))
    }

    /// Starts the frames that are complete and whose turn it is.
    fn poll_start(&mut self, cx: &mut Context<'_>) -> bool {
        let progress = self.start_complete(cx);
        self.info.cork.take_off();
        progress
    }

    fn start_complete(&mut self, cx: &mut Context<'_>) -> bool {
        let mut progress = false;
        while self.out.len() < WRITE_GATHER && !self.is_closing() && !self.is_muted(cx) {
            if self.queue.is_empty()
                && let Some(login) = &mut self.login
                && let Some(taken) = login.resume(&self.info)
            {
                self.input.set_frame_bytes_max(frame_bytes_max(&self.info, Some(login)));
                self.respond_to_login(taken).unwrap_or_else(|why| self.end(why));
                progress = true;
                continue;
            }
            if self.next.is_none() {
                match self.input.complete_frame() {
                    Ok(Some(len)) if self.may_start() => match self.take_frame(len) {
                        Ok(()) => {}
                        Err(why) => self.end(why),
                    },
                    Ok(_) => break,
                    Err(FrameSize(size)) => self.end(self.bad_frame_size(size)),
                }
                progress = true;
                continue;
            }
            let Poll::Ready(reservation) = self.poll_memory_of_next(cx) else { break };
            if let Some(next) = self.next.take() {
                self.start(next, reservation, cx);
                progress = true;
            }
        }
        progress
    }

    /// Returns the reason for closing after an invalid frame size. TLS and HTTP clients are detected here, because
    /// their first bytes exceed any limit when read as a size.
    fn bad_frame_size(&self, size: i32) -> Closed {
        let is_first = self.info.client_id.get().is_none();
        let kafkas = self.info.unknown().map(|_| format!("Invalid receive (size = {size})"));
        match (Spoken::of(&size.to_be_bytes()).filter(|_| is_first), kafkas) {
            (Some(spoken), kafkas) => Closed::WrongProtocol(spoken, kafkas),
            (None, Some(kafkas)) => {
                Closed::Handshake(format!("{kafkas}: above sasl.server.max.receive.size before the login"))
            }
            (None, None) => Closed::FrameSize(size),
        }
    }

    /// Whether a quota keeps this connection from being read. A frame that already has memory is completed first, or a throttled
    /// client would keep that memory from others.
    #[inline]
    fn is_muted(&mut self, cx: &mut Context<'_>) -> bool {
        (self.muted.is_some() || self.info.throttle_ms.load(Ordering::Relaxed) > 0)
            && self.poll_throttle(cx).is_pending()
            && !self.input.has_reservation()
    }

    /// Starts or extends the throttle time that a handler has set. Returns `Ready` when it is over.
    #[cold]
    fn poll_throttle(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        if self.info.throttle_ms.load(Ordering::Relaxed) > 0 {
            let ms = self.info.throttle_ms.swap(0, Ordering::Relaxed);
            let until = Instant::now() + Duration::from_millis(u64::from(ms));
            match &mut self.muted {
                Some(muted) if muted.deadline() >= until => {}
                muted => *muted = Some(Box::pin(time::sleep_until(until))),
            }
        }
        if let Some(muted) = &mut self.muted {
            ready!(muted.as_mut().poll(cx));
        }
        self.muted = None;
        Poll::Ready(())
    }

    /// Whether the requests in flight allow the next frame to start.
    fn may_start(&self) -> bool {
        if self.queue.is_empty() {
            return true;
        }
        self.is_produce_next() && self.may_pipeline()
    }

    /// Whether another Produce may be read while earlier ones wait. A frame that already has memory is always completed, because
    /// only its append frees that memory.
    fn may_pipeline(&self) -> bool {
        self.pipelining
            && self.queue.len() < MAX_IN_FLIGHT
            && !self.is_appending()
            && self.input.next_key().is_none_or(|key| key == context::PRODUCE_KEY)
            && (self.input.has_reservation()
                || self.input.has_frame_read_ahead()
                || self.info.node.budget.has_headroom())
    }

    /// Whether the next frame, which may be incomplete, is a Produce.
    fn is_produce_next(&self) -> bool {
        self.input.next_key() == Some(context::PRODUCE_KEY)
    }

    /// Whether to disconnect because the broker cannot learn who has replaced it. The client would otherwise wait for
    /// records that never come. After a disconnect it refreshes its leaders and coordinators, and soon asks another
    /// broker.
    fn must_redirect(&mut self, api_key: i16) -> bool {
        let node = &self.info.node;
        if self.info.is_controller || !(node.sends_clients_on() || node.wants_fence()) {
            self.stale_since = None;
            return false;
        }
        // Keep serving Fetch, so that followers can still replicate the acknowledged records.
        node.wants_fence() && ![context::FETCH_KEY, context::API_VERSIONS_KEY].contains(&api_key)
            || self.stale_since.get_or_insert_with(Instant::now).elapsed() > STALE_TIME
    }

    /// Takes the next frame from the input, parses its header and validates its body.
    fn take_frame(&mut self, frame_bytes: usize) -> Result<(), Closed> {
        let frame = self.input.take_frame(frame_bytes);
        self.info
            .client_id
            .get_or_init(|| parse_header(&frame).map_or(String::new(), |(it, _)| shortened(it.client_id())));
        if let Some(login) = &mut self.login {
            let taken = login.take(&frame, &self.info);
            if !matches!(taken, Taken::Request) {
                self.input.set_frame_bytes_max(frame_bytes_max(&self.info, Some(login)));
                return self.respond_to_login(taken);
            }
        }
        let (header, body_at) =
            parse_header(&frame).map_err(|e| Closed::BadRequest(format!("the request header is malformed: {e}")))?;
        if self.must_redirect(header.api_key) {
            return Err(Closed::StaleMetadata);
        }
        if own_tag::is_in_header(&frame) {
            self.info.announced_node.store(true, Ordering::Relaxed);
        }
        let api = match routing::find(&header, &self.info) {
            Found::Api(api) => api,
            Found::ApiVersionsFallback => {
                self.respond(Handling::Ready(routing::api_versions_fallback(&header, &self.info)));
                return Ok(());
            }
            Found::Rejected(reason) => return Err(Closed::BadRequest(reason)),
        };
        let rejected = |e: &dyn std::fmt::Display| {
            Closed::BadRequest(format!("its request {} v{} cannot be read: {e}", api.name, header.api_version))
        };
        let body =
            repair::audit(header.api_key, header.api_version, frame.slice(body_at..)).map_err(|e| rejected(&e))?;
        let decoded_bytes = match header.api_key {
            PEER if self.info.is_controller => FromPeer::decoded_bytes(&frame.slice(body_at..)),
            _ => body.decoded_bytes,
        };
        if memory_to_handle(&self.info, decoded_bytes).is_none()
            || self.info.unknown().is_some() && decoded_bytes > FREE_BYTES
        {
            return Err(rejected(&format_args!("{decoded_bytes} bytes when decoded are above the node's budget")));
        }
        self.next = Some(Next { api, header, body, frame_bytes, decoded_bytes });
        Ok(())
    }

    fn is_tapped(&self, api_key: i16) -> bool {
        let node = &self.info.node;
        ![context::PRODUCE_KEY, context::FETCH_KEY].contains(&api_key)
            || node.is_tapped()
            || node.testing.seeding.is_pending()
    }

    /// Queues the response to a frame that no handler gets.
    fn respond(&mut self, response: Handling) {
        self.input.release();
        self.queue.push_back(InFlight { response, memory: None, timed: None, counted: None });
    }

    fn respond_to_login(&mut self, taken: Taken) -> Result<(), Closed> {
        match taken {
            Taken::Request => {}
            Taken::Respond(reply) => self.respond(Handling::Ready(reply)),
            Taken::Awaited(reply) => self.respond(Handling::Awaited(reply.0)),
            Taken::Later(inquiry) => {
                // No later request may start meanwhile, not even a Produce.
                self.pipelining = false;
                self.respond(Handling::Awaited(Box::pin(async move {
                    inquiry.await;
                    Reply::Nothing
                })));
            }
            Taken::Expired => return Err(Closed::SessionEnded),
            Taken::Failure(reply, why) => self.fail_login(reply, Closed::Authentication(why)),
            Taken::WrongProtocol(reply, spoken, why) => {
                self.fail_login(reply, Closed::WrongProtocol(spoken, Some(why)))
            }
        }
        Ok(())
    }

    fn fail_login(&mut self, reply: Reply, why: Closed) {
        // The delay slows down the guessing of passwords.
        let due = Instant::now() + self.info.guard.failure_delay;
        self.respond(Handling::Awaited(Box::pin(async move {
            time::sleep_until(due).await;
            reply
        })));
        self.end(why);
        self.timer.as_mut().reset(due + CLOSING_TIME);
    }

    /// Reserves the memory for `next`. A small request needs no reservation.
    fn poll_memory_of_next(&mut self, cx: &mut Context<'_>) -> Poll<Option<Reservation>> {
        let wanted = self.next.as_ref().map_or(0, |next| next.frame_bytes + WORK_FACTOR * next.decoded_bytes);
        if wanted <= FREE_BYTES && self.queue.is_empty() {
            self.input.release();
            return Poll::Ready(None);
        }
        let key = self.next.as_ref().map(|next| next.header.api_key);
        self.input.poll_reservation(wanted, budget_of(&self.info, key), cx)
    }

    fn start(&mut self, next: Next, reservation: Option<Reservation>, cx: &mut Context<'_>) {
        let Next { api, mut header, body, frame_bytes, decoded_bytes } = next;
        let is_produce = header.api_key == context::PRODUCE_KEY;
        if header.client_id != self.client_id {
            self.client_id = header.client_id.map(|id| StrBytes::from_string(id.as_str().to_owned()));
        }
        header.client_id = self.client_id.clone();
        if is_produce && self.is_produce_next() && matches!(self.input.complete_frame(), Ok(Some(_))) {
            // `poll_start` removes the cork even if the next Produce cannot start.
            self.info.cork.set();
        }
        let memory = reservation.map(RequestMemory::new);
        let mut context = RequestContext::new(&self.info, header, frame_bytes);
        context.memory = memory.as_ref().filter(|_| is_produce).cloned();
        let mut timed = Timed::of(&context);
        let counted = Counted::of(&context, api);
        let was_empty = self.queue.is_empty();
        let (response, polled) = Timed::measure(&mut timed, || {
            let body = body.repaired();
            let started =
                if self.is_tapped(api.key) { tap::start(api, context, body) } else { api.start(context, body) };
            let mut response = Handling::Awaited(started);
            let polled = response.poll(cx);
            (response, polled)
        });
        let mut request = match polled {
            Poll::Ready(reply) if was_empty => return self.finish(reply, timed, counted),
            Poll::Ready(reply) => InFlight { response: Handling::Ready(reply), memory, timed, counted },
            Poll::Pending => InFlight { response, memory, timed, counted },
        };
        if !matches!(request.response, Handling::Ready(_)) {
            self.pipelining = is_produce && (self.pipelining || was_empty);
            // A Produce is polled again, because removing the cork may complete it.
            self.is_head_waiting = !is_produce;
            if context::WAITING_KEYS.contains(&api.key) {
                request.waits(decoded_bytes);
            }
        }
        self.queue.push_back(request);
    }

    /// Continues a Produce that has batches left to append. Otherwise it would keep its frame until all earlier ones are replicated.
    fn poll_appending(&mut self, cx: &mut Context<'_>) -> bool {
        if self.queue.len() < 2 || !self.is_appending() {
            return false;
        }
        // Nothing starts after such a Produce, so it is the last in the queue.
        if let Some(last) = self.queue.back_mut()
            && let Poll::Ready(reply) = Timed::measure(&mut last.timed, || last.response.poll(cx))
        {
            last.response = Handling::Ready(reply);
        }
        !self.is_appending()
    }

    /// Whether a Produce has batches that are not in their partitions' inboxes yet.
    fn is_appending(&self) -> bool {
        self.info.unordered.load(Ordering::Acquire) > 0
    }

    /// Collects the finished responses in request order.
    fn poll_responses(&mut self, cx: &mut Context<'_>) -> bool {
        if self.is_head_waiting {
            return false;
        }
        let was_appending = self.is_appending();
        let mut progress = false;
        while let Some(head) = self.queue.front_mut() {
            let Poll::Ready(reply) = Timed::measure(&mut head.timed, || head.response.poll(cx)) else { break };
            let timed = head.timed.take();
            let counted = head.counted.take();
            self.queue.pop_front();
            if self.queue.is_empty() {
                self.pipelining = true;
            }
            self.finish(reply, timed, counted);
            progress = true;
        }
        // Once the head has queued its batches, the next Produce may start. Nothing else wakes the task for that.
        progress || was_appending && !self.is_appending()
    }

    fn finish(&mut self, mut reply: Reply, timed: Option<Box<Timed>>, counted: Option<Counted>) {
        if let Some(counted) = counted {
            counted.on_response(&self.info, &reply);
        }
        if let Some(timed) = timed {
            timed.settle(&mut reply);
        }
        match reply {
            Reply::Frame(frame) => self.out.push(Part::Bytes(frame)),
            Reply::Parts(parts) => parts.into_iter().for_each(|part| self.out.push(part)),
            Reply::Nothing => {}
            Reply::Close(reason) => {
                // Later requests get no response. The earlier ones already have theirs.
                self.queue.clear();
                self.next = None;
                self.ended = None;
                self.end(Closed::Handler(reason));
            }
        }
    }

    fn poll_write(&mut self, cx: &mut Context<'_>) -> io::Result<bool> {
        let mut progress = false;
        while !self.out.is_empty() {
            let written = match self.stream {
                Transport::Plain(socket) => self.out.poll_send(cx, socket),
                Transport::Tls(_) => self.out.poll_write(cx, self.stream),
            };
            match written {
                Poll::Ready(n) => {
                    self.moved(n?);
                    progress = true;
                }
                Poll::Pending => return Ok(progress),
            }
        }
        Ok(progress)
    }

    /// Reads from the socket once, if the connection can accept more input.
    fn poll_read(&mut self, cx: &mut Context<'_>) -> bool {
        if self.is_drained {
            return false;
        }
        match self.input.poll_spill(cx) {
            Ok(false) => {}
            Ok(true) => return true,
            Err(error) => {
                self.end(Closed::Io(error));
                return true;
            }
        }
        // Unsent responses keep the next frame from being read, or from being started.
        if self.next.is_none() && !self.out.is_empty() || self.out.len() >= WRITE_GATHER {
            self.input.poll_granted(cx);
        }
        if self.ended.is_some() || self.next.is_some() || !self.out.is_empty() || self.is_muted(cx) {
            return false;
        }
        let may_start = self.queue.is_empty() || self.may_pipeline();
        let budgets = (budget_of(&self.info, self.input.next_key()), budget_of(&self.info, None));
        let mut read = self.input.poll_read(self.stream, may_start, budgets, cx);
        // With a fixed receive buffer, the bytes below a low-water mark would keep the peer from sending.
        if read.is_pending()
            && self.info.node.config.receive_buffer_bytes.is_none()
            && let Err(error) = self.input.adjust_low_water(self.stream)
        {
            read = Poll::Ready(Err(error));
        }
        match read {
            Poll::Pending => {
                self.is_drained = self.input.is_empty();
                false
            }
            Poll::Ready(Ok(0)) => {
                // The connection may be half-closed, so complete and in-flight requests still get responses.
                self.end(Closed::Peer);
                observe::peer_left(&self.info);
                true
            }
            Poll::Ready(Ok(n)) => {
                if let Some(unauthenticated) = self.info.unknown() {
                    unauthenticated.received(n);
                }
                self.moved(n);
                true
            }
            Poll::Ready(Err(error)) => {
                // The peer can no longer read responses.
                self.queue.clear();
                self.end(Closed::Io(error));
                true
            }
        }
    }

    fn moved(&mut self, n: usize) {
        if !std::mem::replace(&mut self.has_moved, true) {
            self.active = Instant::now();
            self.info.activity.touch(self.active);
        }
        if let Some((_, moved)) = &mut self.window {
            *moved += n;
        }
    }

    /// Ends the connection when its time is up.
    fn poll_timer(&mut self, cx: &mut Context<'_>) -> Poll<Closed> {
        self.has_moved = false;
        loop {
            match self.stall_timeout() {
                None => self.window = None,
                Some(timeout) => {
                    let (since, _) = *self.window.get_or_insert_with(|| (Instant::now(), 0));
                    if since + timeout < self.timer.deadline() {
                        self.timer.as_mut().reset(since + timeout);
                    }
                }
            }
            if self.timer.as_mut().poll(cx).is_pending() {
                return Poll::Pending;
            }
            if self.is_closing() {
                // The peer did not read its last responses in time.
                return Poll::Ready(self.ended.take().unwrap_or(Closed::Peer));
            }
            // Bytes below the low-water mark also count as progress of a slow peer.
            match self.input.drop_low_water(self.stream) {
                Ok(0) => {}
                Ok(unseen) => self.moved(unseen),
                Err(error) => return Poll::Ready(Closed::Io(error)),
            }
            let now = Instant::now();
            let idle_until = self.active + self.idle;
            if idle_until <= now {
                return Poll::Ready(Closed::Idle);
            }
            let mut next = idle_until;
            if let (Some((since, moved)), Some(timeout)) = (self.window, self.stall_timeout()) {
                let check = since + timeout;
                if check > now {
                    next = next.min(check);
                } else if self.is_too_slow(moved, now.duration_since(since)) {
                    self.report_stall();
                    return Poll::Ready(Closed::TooSlow);
                } else {
                    if self.unfinished().is_some_and(|(_, reading)| reading.overdraws()) {
                        self.report_stall();
                    }
                    self.window = None;
                }
            }
            self.timer.as_mut().reset(next);
        }
    }

    /// Reports a stall if others wait for the memory of this connection's next frame.
    fn report_stall(&self) {
        if let Some((_, reading)) = self.input.held().filter(|(_, reading)| reading.is_waited_for()) {
            reading.budget().report_stall();
        }
    }

    /// Returns the stall timeout while the connection holds memory that only progress by the peer can free. Otherwise
    /// returns `None`.
    fn stall_timeout(&self) -> Option<Duration> {
        match self.unfinished() {
            Some((_, reading)) if reading.overdraws() => Some(OVERDRAFT_CHECK),
            Some(_) => Some(STALL_CHECK),
            None => (!self.out.is_empty() || self.is_receiving_to_disk()).then_some(STALL_CHECK),
        }
    }

    /// Returns a frame's reserved bytes and its reservation, while the peer is free to send the rest of it.
    fn unfinished(&self) -> Option<(usize, &Reservation)> {
        self.input.held().filter(|_| self.is_read())
    }

    /// Whether the next frame is on disk, while the peer is free to send the rest of it.
    fn is_receiving_to_disk(&self) -> bool {
        self.input.is_receiving_to_disk() && self.is_read()
    }

    fn is_read(&self) -> bool {
        self.ended.is_none()
            && self.next.is_none()
            && self.out.is_empty()
            && (self.muted.is_none() || self.input.has_reservation())
            && self.may_start()
    }

    /// Whether the peer, which has transferred `moved` bytes in `time`, is too slow while other connections need its
    /// memory, or while it keeps a deleted file open.
    fn is_too_slow(&self, moved: usize, time: Duration) -> bool {
        let least = usize::try_from(time.as_millis()).unwrap_or(usize::MAX).saturating_mul(STALL_BYTES_PER_MS);
        match self.unfinished() {
            Some((held, reading)) => moved < least.min(held / STALL_DIVISOR) && reading.is_waited_for(),
            // Nobody waits for a frame on disk, but it keeps the whole file from being removed.
            None if self.out.is_empty() => moved < least.min(SPILLED_BYTES_MIN) && self.is_receiving_to_disk(),
            None => {
                // Nothing is read while a response is unsent, so a peer that stops reading also keeps its next frame.
                let holds_frame = moved == 0
                    && self.input.has_reservation()
                    && self.input.held().is_some_and(|(_, reading)| reading.is_waited_for());
                holds_frame || moved < least && self.out.holds_needed_memory() || self.out.delays_deletion(moved, time)
            }
        }
    }
}

impl Drop for Connection<'_> {
    fn drop(&mut self) {
        if !self.queue.is_empty() {
            debug!(in_flight = self.queue.len(), "connection ended with requests in flight");
        }
    }
}
