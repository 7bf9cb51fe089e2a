//! The byte stream of a client or server connection, in plaintext or over TLS.
//!
//! Under TLS, what is written may wait in a buffer until it is flushed.

use bytes::{Buf, BytesMut};
use ottla_security::tls;
use std::cell::Cell;
use std::future::poll_fn;
use std::io::{self, IoSlice};
use std::pin::{Pin, pin};
use std::task::{Context, Poll, ready};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio_rustls::{TlsAcceptor, TlsConnector, TlsStream};

/// The read size for a busy socket. rustls itself asks for 4 KiB at a time.
const READ_AHEAD: usize = 128 * 1024;
/// The number of bytes that a listener encrypts per system call. With rustls's default of 64 KiB, serving a consumer
/// costs a sixth more.
const WRITE_BYTES: usize = 260 * 1024;

thread_local! {
    /// A spare read-ahead buffer, which the connections of this thread borrow in turn.
    static SPARE: Cell<BytesMut> = Cell::new(BytesMut::new());
}

#[derive(Debug)]
pub enum Transport {
    Plain(TcpStream),
    Tls(Box<TlsStream<Socket>>),
}

impl Transport {
    /// Performs the client side of the handshake.
    pub async fn connect(stream: TcpStream, tls: &tls::Client, host: &str) -> io::Result<Transport> {
        let connecting = TlsConnector::from(tls.config()).connect(tls::server_name(host)?, Socket::new(stream));
        Ok(Transport::secured(connecting.await?.into()))
    }

    /// Performs the server side of the handshake. While it waits, `received` is called with the number of newly
    /// received bytes.
    pub async fn accept(stream: TcpStream, tls: &tls::Server, received: impl Fn(usize)) -> io::Result<Transport> {
        let (mut accepting, mut told) = (TlsAcceptor::from(tls.config()).accept(Socket::new(stream)), 0);
        let accepted = poll_fn(|cx| {
            let polled = Pin::new(&mut accepting).poll(cx);
            if let Some(socket) = accepting.get_ref() {
                received(socket.received - std::mem::replace(&mut told, socket.received));
            }
            polled
        });
        Ok(Transport::secured(accepted.await.map_err(tls::explained)?.into()))
    }

    fn secured(mut stream: TlsStream<Socket>) -> Transport {
        stream.get_mut().0.is_secured = true;
        if let TlsStream::Server(stream) = &mut stream {
            stream.get_mut().1.set_buffer_limit(Some(WRITE_BYTES));
        }
        Transport::Tls(Box::new(stream))
    }

    fn socket(&self) -> &TcpStream {
        match self {
            Transport::Plain(socket) => socket,
            Transport::Tls(stream) => &stream.get_ref().0.stream,
        }
    }

    /// Returns the number of unread bytes in the kernel's receive buffer, or 0 if that is unknown.
    pub fn arrived(&self) -> usize {
        ottla_os::socket::arrived_bytes(self.socket())
    }

    /// Sets the number of bytes that may queue in the kernel before the reading task has to be woken.
    pub fn set_low_water(&self, bytes: usize) -> io::Result<()> {
        ottla_os::socket::set_low_water(self.socket(), bytes)
    }

    /// Sets whether TLS may read ahead. A connection keeps those bytes in memory for as long as it is not read.
    pub fn set_reads_ahead(&mut self, reads_ahead: bool) {
        if let Transport::Tls(stream) = self {
            let socket = stream.get_mut().0;
            socket.reads_ahead = reads_ahead;
        }
    }

    /// Returns the peer's certificate, which the TLS handshake has verified.
    pub fn certificate(&self) -> Option<&[u8]> {
        match self {
            Transport::Plain(_) => None,
            Transport::Tls(stream) => Some(stream.get_ref().1.peer_certificates()?.first()?),
        }
    }
}

/// Whether TLS itself has failed, and not the connection under it.
pub fn is_refusal(error: &io::Error) -> bool {
    error.get_ref().is_some_and(|inner| inner.is::<tokio_rustls::rustls::Error>())
}

impl AsyncRead for Transport {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let stream = match self.get_mut() {
            Transport::Plain(stream) => return Pin::new(stream).poll_read(cx, buf),
            Transport::Tls(stream) => stream,
        };
        // Return all available data, as a socket does, instead of one TLS record. Data that arrives together is then
        // appended together.
        let start = buf.filled().len();
        loop {
            let before = buf.filled().len();
            match Pin::new(&mut **stream).poll_read(cx, buf) {
                Poll::Ready(Ok(())) if buf.filled().len() > before && buf.remaining() > 0 => {}
                Poll::Pending if before == start => return Poll::Pending,
                // Many clients close without a TLS `close_notify`. Frames are length-prefixed, so truncation is still
                // detected.
                Poll::Ready(Err(error)) if error.kind() != io::ErrorKind::UnexpectedEof => {
                    return Poll::Ready(Err(error));
                }
                _ => return Poll::Ready(Ok(())),
            }
        }
    }
}

/// Implements `AsyncWrite` for a type by delegating to the stream that the expression returns.
macro_rules! writes_to {
    ($name:ty, $own:ident => $stream:expr) => {
        impl $name {
            fn writer(self: Pin<&mut Self>) -> Pin<&mut (dyn AsyncWrite + Unpin)> {
                let $own = self.get_mut();
                Pin::new($stream)
            }
        }

        impl AsyncWrite for $name {
            fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
                self.writer().poll_write(cx, bytes)
            }

            fn poll_write_vectored(
                self: Pin<&mut Self>,
                cx: &mut Context<'_>,
                slices: &[IoSlice<'_>],
            ) -> Poll<io::Result<usize>> {
                self.writer().poll_write_vectored(cx, slices)
            }

            fn is_write_vectored(&self) -> bool {
                true
            }

            fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
                self.writer().poll_flush(cx)
            }

            fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
                self.writer().poll_shutdown(cx)
            }
        }
    };
}

writes_to!(Socket, own => &mut own.stream as &mut (dyn AsyncWrite + Unpin));
writes_to!(Transport, own => match own {
    Transport::Plain(stream) => stream as &mut (dyn AsyncWrite + Unpin),
    Transport::Tls(stream) => &mut **stream,
});

/// The socket underneath TLS. It has no buffer while idle.
#[derive(Debug)]
pub struct Socket {
    stream: TcpStream,
    ahead: BytesMut,
    /// Whether the TLS handshake is complete. Nothing is read ahead until then.
    is_secured: bool,
    /// Whether the last read filled its buffer.
    is_streaming: bool,
    reads_ahead: bool,
    received: usize,
}

impl Socket {
    fn new(stream: TcpStream) -> Socket {
        Socket {
            stream,
            ahead: BytesMut::new(),
            is_secured: false,
            is_streaming: false,
            reads_ahead: true,
            received: 0,
        }
    }
}

impl AsyncRead for Socket {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let (own, before) = (self.get_mut(), buf.filled().len());
        if own.ahead.is_empty() && !(own.is_streaming && own.reads_ahead) {
            ready!(Pin::new(&mut own.stream).poll_read(cx, buf))?;
            own.received = own.received.saturating_add(buf.filled().len() - before);
            own.is_streaming = own.is_secured && buf.remaining() == 0;
            return Poll::Ready(Ok(()));
        }
        let mut polled = Poll::Ready(Ok(()));
        if own.ahead.is_empty() {
            own.ahead = SPARE.take();
            own.ahead.reserve(READ_AHEAD);
            polled = pin!(own.stream.read_buf(&mut own.ahead)).poll(cx).map_ok(drop);
            own.is_streaming = polled.is_pending() || own.ahead.len() > buf.remaining();
        }
        let count = own.ahead.len().min(buf.remaining());
        buf.put_slice(&own.ahead[..count]);
        own.ahead.advance(count);
        if own.ahead.is_empty() {
            SPARE.set(std::mem::take(&mut own.ahead));
        }
        polled
    }
}
