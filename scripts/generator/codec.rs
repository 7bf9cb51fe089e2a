//! Support for the generated request and response codecs: zero-copy reading from a frame, and a public interface for
//! each message that matches kafka-protocol's.
//!
//! `scripts/generate` copies this file from `scripts/generator/codec.rs` while `TYPED` in `rpc.py` names an API.

#![allow(unused_imports, reason = "which are used depends on the APIs")]

pub(crate) use bytes::{BufMut, Bytes, BytesMut};
pub(crate) use kafka_protocol::protocol::buf::{ByteBuf, ByteBufMut};
pub(crate) use kafka_protocol::protocol::{StrBytes, VersionRange};
pub(crate) use ottla_base::ids::Uuid;
pub(crate) use ottla_base::wire::{Sink, Source, Tags, WireError, absent, check_version, nullable_if};

/// Reads a message from the front of a frame.
pub(crate) struct FrameReader<'a>(&'a mut Bytes);

impl FrameReader<'_> {
    pub(crate) fn new(frame: &mut Bytes) -> FrameReader<'_> {
        FrameReader(frame)
    }

    fn need(&self, needed: usize) -> Result<(), WireError> {
        let left = self.0.len();
        if needed > left { Err(WireError::Truncated { needed, left }) } else { Ok(()) }
    }
}

impl Source for FrameReader<'_> {
    type Text = StrBytes;

    fn left(&self) -> usize {
        self.0.len()
    }

    fn get_array<const N: usize>(&mut self) -> Result<[u8; N], WireError> {
        let left = self.0.len();
        let bytes = *self.0.first_chunk::<N>().ok_or(WireError::Truncated { needed: N, left })?;
        self.skip(N)?;
        Ok(bytes)
    }

    fn get_text_of(&mut self, len: usize) -> Result<StrBytes, WireError> {
        StrBytes::try_from(self.get_blob_of(len)?).map_err(|_| WireError::NotUtf8)
    }

    fn get_blob_of(&mut self, len: usize) -> Result<Bytes, WireError> {
        self.need(len)?;
        Ok(self.0.split_to(len))
    }

    fn skip(&mut self, len: usize) -> Result<(), WireError> {
        self.need(len)?;
        bytes::Buf::advance(self.0, len);
        Ok(())
    }
}

/// Gives a generated struct its versions and its public functions, and makes it one of kafka-protocol's messages.
macro_rules! message {
    ($name:ident, $low:literal, $high:literal, $key:literal, $kind:ident, $flexible:literal) => {
        impl $name {
            /// `api_key`.
            pub(crate) const API_KEY: i16 = $key;

            /// Writes the body. An error when `version` is not known or cannot express a field that is set.
            pub fn encode(&self, buf: &mut BytesMut, version: i16) -> Result<(), WireError> {
                check_version(stringify!($name), version, $low, $high)?;
                self.write(version, buf)
            }

            /// Takes the body from the front of `buf`; strings and bytes are slices of it.
            pub fn decode(buf: &mut Bytes, version: i16) -> Result<Self, WireError> {
                check_version(stringify!($name), version, $low, $high)?;
                Self::read(version, &mut FrameReader::new(buf))
            }
        }

        impl kafka_protocol::protocol::Message for $name {
            const VERSIONS: VersionRange = VersionRange { min: $low, max: $high };
            const DEPRECATED_VERSIONS: Option<VersionRange> = None;
        }

        impl kafka_protocol::protocol::Encodable for $name {
            fn encode<B: ByteBufMut>(&self, buf: &mut B, version: i16) -> anyhow::Result<()> {
                let mut out = BytesMut::with_capacity(256);
                $name::encode(self, &mut out, version)?;
                buf.put_slice(&out);
                Ok(())
            }

            fn compute_size(&self, version: i16) -> anyhow::Result<usize> {
                let mut out = BytesMut::new();
                $name::encode(self, &mut out, version)?;
                Ok(out.len())
            }
        }

        impl kafka_protocol::protocol::Decodable for $name {
            fn decode<B: ByteBuf>(buf: &mut B, version: i16) -> anyhow::Result<Self> {
                let mut frame = buf.peek_bytes(0..buf.remaining());
                let before = frame.len();
                let message = $name::decode(&mut frame, version)?;
                buf.advance(before - frame.len());
                Ok(message)
            }
        }

        impl kafka_protocol::protocol::HeaderVersion for $name {
            fn header_version(version: i16) -> i16 {
                message!(@header $kind, version >= $flexible)
            }
        }
    };
    (@header request, $is_flexible:expr) => { 1 + i16::from($is_flexible) };
    // The ApiVersions response is read before its version is known (KIP-511).
    (@header response, $is_flexible:expr) => { i16::from($is_flexible && Self::API_KEY != 18) };
}

/// Pairs requests with their responses, so that code generic over kafka-protocol's `Request` takes ours too.
macro_rules! requests {
    ($($request:ident => $response:ident,)*) => {
        $(impl kafka_protocol::protocol::Request for crate::messages::$request {
            const KEY: i16 = Self::API_KEY;
            type Response = crate::messages::$response;
        })*

        #[test]
        fn every_message_is_read_and_written_as_kafka_does() {
            for line in include_str!("golden.txt").lines() {
                match line.split(' ').next().unwrap() {
                    $(stringify!($request) => check_sample::<crate::messages::$request>(line),
                    stringify!($response) => check_sample::<crate::messages::$response>(line),)*
                    name => panic!("{name} has no codec"),
                }
            }
        }
    };
}

/// Checks a line of the golden file, which has the name of a message, a version and the bytes in hexadecimal.
#[cfg(test)]
fn check_sample<T: kafka_protocol::protocol::Encodable + kafka_protocol::protocol::Decodable>(line: &str) {
    let mut words = line.split(' ').skip(1);
    let version = words.next().unwrap().parse().unwrap();
    let hex = words.next().unwrap();
    let byte = |at| u8::from_str_radix(&hex[at..at + 2], 16).unwrap();
    let bytes = Bytes::from_iter((0..hex.len()).step_by(2).map(byte));

    let mut rest = Bytes::from([&bytes[..], b"rest"].concat());
    let message = T::decode(&mut rest, version).expect(line);
    assert_eq!(&rest[..], b"rest", "{line}");
    let mut encoded = BytesMut::new();
    message.encode(&mut encoded, version).expect(line);
    assert_eq!(encoded, bytes, "{line}");
    assert_eq!(message.compute_size(version).expect(line), bytes.len(), "{line}");
    for end in 0..bytes.len() {
        assert!(T::decode(&mut bytes.slice(..end), version).is_err(), "{line} truncated at {end}");
    }
}
