//! Frames: a size of four bytes, then that many bytes (`NetworkReceive`, `NetworkSend`).
//!
//! The broker does the socket I/O. This module writes the size prefix.

use bytes::{Bytes, BytesMut};

/// Writes the size of a frame into its first four bytes. Returns `None` if the size does not fit.
pub fn finish_frame(mut out: BytesMut) -> Option<Bytes> {
    let size = i32::try_from(out.len().checked_sub(4)?).ok()?;
    *out.first_chunk_mut::<4>()? = size.to_be_bytes();
    Some(out.freeze())
}
