//! The traffic between Ottla's nodes: messages of raft, and questions to the active controller.
//!
//! Both travel as requests of Ottla's own API ([`PEER`]) on controller listeners. Messages of raft are not answered,
//! and one connection to each voter keeps them in order. `channel` sends the questions.
//!
//! Invariant: the controller's thread never waits for a peer. A message that a peer does not take in time is dropped,
//! and raft is told.

use super::inbox::ControllerInbox;
use bytes::{BufMut, Bytes, BytesMut};
use ottla_base::ids::Uuid;
use ottla_base::wire::{CLASSIC, Reader, Sink, Source};
use ottla_client::connection::Connection;
use ottla_controller::raft::voters::VoterSet;
use ottla_controller::raft::wire::PeerMessage;
use ottla_controller::wire::Question;
use ottla_disk::Failure;
use ottla_metadata::access::Position;
use ottla_metadata::audit::Requester;
use ottla_net::task::boxed;
use ottla_net::time::{self, Instant};
use ottla_protocol::api::PEER;
use std::collections::HashMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::sync::mpsc;

/// The capacity of each peer's message queue.
const QUEUE_CAPACITY: usize = 1024;
/// The initial and the maximum reconnect backoff.
const RECONNECT_MIN: Duration = Duration::from_millis(10);
const RECONNECT_MAX: Duration = Duration::from_millis(500);
const CONNECT_TIMEOUT: Duration = Duration::from_millis(500);
/// How often to reconnect without a message to send, to find out whether the peer's process has ended. A killed process
/// may close its listener after its connections, so the first attempt may succeed. Its last message may also arrive
/// after the first report of its end, and make it look alive again.
const PROBES_MAX: u32 = 3;
/// A controller that closes a connection this soon after the first message is taken to refuse the messages.
const HANG_UP_TIME_MAX: Duration = Duration::from_secs(1);
/// The maximum number of remembered controller addresses, including those of former directory ids.
const ADDRESSES_MAX: usize = 256;

/// Frames up to this size are accepted from controllers even if `socket.request.max.bytes` is lower. They carry
/// metadata batches, which KRaft transfers in Fetch responses instead.
pub const FRAME_MAX: usize = 100 << 20;

const RAFT: u8 = 0;
const QUESTION: u8 = 1;
const ACCESS: u8 = 2;

#[derive(Debug)]
pub enum FromPeer {
    /// A message of raft, which is not answered.
    Raft(PeerMessage),
    /// A question, which is answered with an `ControllerResponse`, and the client that has caused it.
    Question(Question, Option<Requester>),
    /// A controller asks for the users and ACLs, if this one's metadata is later than its own. Otherwise the response
    /// is empty.
    Access(Position),
}

impl FromPeer {
    /// Returns the memory to reserve for a decoded request, in addition to its frame. A snapshot is not copied out of
    /// the frame, so it does not count.
    pub(crate) fn decoded_bytes(body: &[u8]) -> usize {
        if body.first() == Some(&RAFT) { body.len().min(PeerMessage::DECODED_BYTES_MAX) } else { body.len() }
    }

    /// Reads a request's body. One that is meant for another cluster is refused.
    pub fn decode(body: &Bytes, cluster_id: &str) -> Result<FromPeer, String> {
        let r = &mut Reader::new(body);
        let (kind, meant) = r.get_u8().and_then(|kind| Ok((kind, r.get_text(CLASSIC)?))).map_err(|e| e.to_string())?;
        if meant != cluster_id {
            return Err(format!("it is meant for the cluster {meant}"));
        }
        let body = body.slice(body.len() - r.remaining()..);
        match kind {
            RAFT => PeerMessage::decode(&body).map(FromPeer::Raft).map_err(|e| e.to_string()),
            QUESTION => Question::decode(&body).map(|(question, requester)| FromPeer::Question(question, requester)),
            ACCESS => Position::decode(&mut Reader::new(&body)).map(FromPeer::Access).map_err(|e| e.to_string()),
            other => Err(format!("unknown request kind {other}")),
        }
    }
}

/// Returns the start of a request's body.
fn begin(kind: u8, cluster_id: &str) -> io::Result<BytesMut> {
    let mut body = BytesMut::new();
    body.put_u8(kind);
    body.put_text(CLASSIC, cluster_id).map_err(io::Error::other)?;
    Ok(body)
}

pub(super) fn question_body(
    cluster_id: &str,
    question: &Question,
    requester: Option<&Requester>,
) -> io::Result<BytesMut> {
    let mut body = begin(QUESTION, cluster_id)?;
    question.encode_for(requester, &mut body).map_err(io::Error::other)?;
    Ok(body)
}

pub(crate) fn access_body(cluster_id: &str, own: Position) -> io::Result<BytesMut> {
    let mut body = begin(ACCESS, cluster_id)?;
    own.encode(&mut body);
    Ok(body)
}

/// Sends messages of raft to the other controllers. Owned by the controller's thread.
#[derive(Debug)]
pub(crate) struct RaftTransport {
    node_id: i32,
    cluster_id: Arc<str>,
    /// The first of `controller.listener.names`: voters talk to each other there.
    listener: String,
    runtime: Handle,
    controller: ControllerInbox,
    /// The peers by node id and directory id. The directory id is zero if it is not known.
    peers: HashMap<(i32, Uuid), Peer>,
    /// The addresses of voters, of former voters, and of controllers that have greeted this one.
    addresses: HashMap<(i32, Uuid), (String, u16)>,
    /// The endpoints of each voter, as the metadata log had them last.
    written: HashMap<(i32, Uuid), Vec<(String, String, u16)>>,
}

#[derive(Debug)]
struct Peer {
    address: (String, u16),
    queue: mpsc::Sender<PeerMessage>,
}

impl RaftTransport {
    /// A transport without peers. `controller` is told of messages that cannot be delivered.
    pub(crate) fn new(
        node_id: i32,
        cluster_id: &str,
        listener: String,
        runtime: Handle,
        controller: ControllerInbox,
    ) -> RaftTransport {
        RaftTransport {
            node_id,
            cluster_id: cluster_id.into(),
            listener,
            runtime,
            controller,
            peers: HashMap::new(),
            addresses: HashMap::new(),
            written: HashMap::new(),
        }
    }

    /// Takes over the endpoints of `voters`, and starts a delivery task for each new address.
    pub(crate) fn set_voters(&mut self, voters: &VoterSet) {
        let mut known = std::mem::take(&mut self.peers);
        if self.addresses.len() >= ADDRESSES_MAX {
            // Non-voters will send their addresses again with their next greeting.
            self.addresses.clear();
            self.written.clear();
        }
        // Former voters keep their addresses: a leader that was removed still has to hear that the others have recorded
        // its removal.
        for voter in voters.iter() {
            // Only a change in the log replaces an address: a voter that has moved greets before a leader can record
            // that.
            let key = (voter.id, voter.directory_id);
            if self.written.get(&key) != Some(&voter.endpoints) {
                self.written.insert(key, voter.endpoints.clone());
                self.set_address(voter.id, voter.directory_id, &voter.endpoints);
            }
        }
        for (key, address) in self.addresses.clone() {
            let peer = match known.remove(&key).filter(|peer| peer.address == address) {
                Some(peer) => peer,
                None => {
                    let (queue, waiting) = mpsc::channel(QUEUE_CAPACITY);
                    let controller = self.controller.clone();
                    self.runtime.spawn(boxed(deliver(
                        (self.node_id, Arc::clone(&self.cluster_id)),
                        key.0,
                        address.clone(),
                        waiting,
                        controller,
                    )));
                    Peer { address, queue }
                }
            };
            self.peers.insert(key, peer);
        }
    }

    /// The address of the listener on which controllers talk to each other.
    fn address_of(&self, endpoints: &[(String, String, u16)]) -> Option<(String, u16)> {
        let endpoint = endpoints.iter().find(|(name, ..)| name.eq_ignore_ascii_case(&self.listener));
        endpoint.or(endpoints.first()).map(|(_, host, port)| (host.clone(), *port))
    }

    /// Remembers where a controller listens. Takes effect with the next [`RaftTransport::set_voters`].
    pub(crate) fn set_address(&mut self, id: i32, directory_id: Uuid, endpoints: &[(String, String, u16)]) {
        let Some(address) = self.address_of(endpoints).filter(|_| id != self.node_id) else { return };
        self.addresses.insert((id, directory_id), address);
    }

    /// Queues a message of raft. False if it is dropped, because the peer is unknown or its queue is full.
    pub(crate) fn send(&self, message: PeerMessage) -> bool {
        self.receiver_of(&message).is_some_and(|peer| peer.queue.try_send(message).is_ok())
    }

    /// Prepares a message for another thread to send. `None` if the peer is unknown.
    pub(super) fn address(&self, message: PeerMessage) -> Option<Addressed> {
        Some(Addressed { queue: self.receiver_of(&message)?.queue.clone(), message })
    }

    fn receiver_of(&self, message: &PeerMessage) -> Option<&Peer> {
        let id = message.to;
        let directory_id = message.to_directory;
        let peer = self.peers.get(&(id, directory_id)).or_else(|| self.peers.get(&(id, Uuid::nil())));
        peer.or_else(|| {
            let mut of_node = self.peers.iter().filter(|((known, _), _)| *known == id && directory_id.is_nil());
            of_node.next().map(|(_, peer)| peer)
        })
    }
}

/// A message of raft with the queue of its receiver.
#[derive(Debug)]
pub(super) struct Addressed {
    pub queue: mpsc::Sender<PeerMessage>,
    pub message: PeerMessage,
}

impl Addressed {
    /// Queues a copy of the message, unless the queue is full.
    pub(super) fn send(&self) {
        let _ = self.queue.try_send(self.message.clone());
    }
}

async fn ended(connection: &mut Option<Connection>) {
    match connection {
        Some(open) => open.ended().await,
        None => std::future::pending().await,
    }
}

/// Whether a connection attempt that failed after `taken` shows that no controller is at the address. TLS and login
/// failures do not show that, and their timeouts are longer. A TCP timeout may mean that the network is not ready yet,
/// so it counts only if `failing`, the time for which all attempts have failed, is long enough.
fn is_absence(error: &io::Error, taken: Duration, failing: Duration) -> bool {
    const TIMEOUTS_GRACE: Duration = Duration::from_secs(5);
    match error.kind() {
        io::ErrorKind::TimedOut => failing >= TIMEOUTS_GRACE && taken < 2 * CONNECT_TIMEOUT,
        // This process lacks descriptors or memory.
        _ if Failure::of(error) == Failure::Process => false,
        _ => !error.get_ref().is_some_and(|cause| cause.is::<ottla_client::Error>()),
    }
}

/// Delivers messages in order, on one connection at a time, until the transport lets go of the peer.
async fn deliver(
    (node_id, cluster_id): (i32, Arc<str>),
    peer: i32,
    (host, port): (String, u16),
    mut waiting: mpsc::Receiver<PeerMessage>,
    controller: ControllerInbox,
) {
    let client_id = format!("controller-{node_id}");
    let mut connection: Option<Connection> = None;
    let mut backoff = RECONNECT_MIN;
    let mut next_try = Instant::now();
    let mut first_sent: Option<Instant> = None;
    let mut failing_since: Option<Instant> = None;
    let mut has_warned = false;
    let mut probes_left = 0;
    loop {
        let next_probe = (connection.is_none() && probes_left > 0).then_some(next_try);
        let message = tokio::select! {
            biased;
            message = waiting.recv() => match message {
                Some(message) => message,
                None => return,
            },
            () = ended(&mut connection) => {
                connection = None;
                if first_sent.take().is_some_and(|at| at.elapsed() < HANG_UP_TIME_MAX) {
                    controller.dialer().hung_up(&host, port, &cluster_id);
                }
                continue;
            }
            () = time::at(next_probe) => {
                match controller.dialer().open(&host, port, &client_id, CONNECT_TIMEOUT).await {
                    Ok(open) => (connection, backoff, failing_since) = (Some(open), RECONNECT_MIN, None),
                    // The machine answers, and nothing listens on the port.
                    Err(error) if error.kind() == io::ErrorKind::ConnectionRefused => controller.gone(peer),
                    Err(_) => {}
                }
                probes_left -= 1;
                next_try = Instant::now() + backoff;
                continue;
            }
        };
        if connection.is_none() && next_try <= Instant::now() {
            let begun = Instant::now();
            match controller.dialer().open(&host, port, &client_id, CONNECT_TIMEOUT).await {
                Ok(open) => (connection, backoff, failing_since) = (Some(open), RECONNECT_MIN, None),
                Err(error) => {
                    if is_absence(&error, begun.elapsed(), failing_since.get_or_insert(begun).elapsed()) {
                        controller.absent(peer);
                    }
                    next_try = Instant::now() + backoff;
                    backoff = (2 * backoff).min(RECONNECT_MAX);
                }
            }
        }
        let Some(open) = &mut connection else {
            controller.unreachable(peer);
            continue;
        };
        probes_left = PROBES_MAX;
        let Ok(mut body) = begin(RAFT, &cluster_id) else { return };
        message.encode(&mut body);
        if body.len() > FRAME_MAX && !std::mem::replace(&mut has_warned, true) {
            tracing::error!(
                "Controller {peer} needs a metadata snapshot of {} bytes, which exceeds the default limit of \
                 {FRAME_MAX}. It cannot catch up unless it accepts a request of that size. Make sure that its \
                 socket.request.max.bytes is larger than the snapshot.",
                body.len()
            );
        }
        let limit = CONNECT_TIMEOUT.max(Duration::from_secs(body.len() as u64 >> 20));
        match open.post(PEER, 0, &body, limit).await {
            Ok(()) => {
                first_sent.get_or_insert_with(Instant::now);
                controller.raft_metrics().count_traffic(open);
                if message.snapshot.is_some() {
                    controller.snapshot_sent(peer);
                }
            }
            Err(_) => {
                connection = None;
                first_sent = None;
                controller.unreachable(peer);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::quorum::inbox::Message;
    use std::sync::mpsc::Receiver;
    use tokio::io::AsyncReadExt;
    use tokio::net::TcpListener;

    const TIMEOUT: Duration = Duration::from_secs(60);

    /// Delivers one message to controller 2, which closes the connection and still listens.
    async fn disconnected() -> (TcpListener, mpsc::Sender<PeerMessage>, Receiver<Box<Message>>) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = ("127.0.0.1".to_owned(), listener.local_addr().unwrap().port());
        let (controller, inbox) = ControllerInbox::new(Arc::default());
        let (queue, waiting) = mpsc::channel(1);
        tokio::spawn(deliver((1, "cluster".into()), 2, address, waiting, controller));
        queue.send(PeerMessage::default()).await.unwrap();
        listener.accept().await.unwrap().0.read_u8().await.unwrap();
        (listener, queue, inbox)
    }

    #[tokio::test]
    async fn a_killed_peer_is_reported_twice_even_if_its_listener_closes_last() {
        let (listener, _queue, inbox) = disconnected().await;
        let probe = time::timeout(TIMEOUT, listener.accept()).await.unwrap().unwrap();
        drop((listener, probe));
        let receive = move || [(); 2].map(|()| *inbox.recv_timeout(TIMEOUT).unwrap());
        let messages = tokio::task::spawn_blocking(receive).await.unwrap();
        assert!(matches!(messages, [Message::Gone(2), Message::Gone(2)]), "{messages:?}");
    }

    #[tokio::test]
    async fn a_peer_that_closes_every_connection_is_not_reported_or_probed_forever() {
        let (listener, _queue, inbox) = disconnected().await;
        for _ in 0..PROBES_MAX {
            time::timeout(TIMEOUT, listener.accept()).await.unwrap().unwrap();
        }
        assert!(time::timeout(10 * RECONNECT_MIN, listener.accept()).await.is_err());
        assert!(inbox.try_recv().is_err());
    }
}
