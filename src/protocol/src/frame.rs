//! Frames: a size of four bytes, then that many bytes (`NetworkReceive`, `NetworkSend`).
//!
//! The broker does the socket I/O. This module handles the size prefix: its limits and its position.

use bytes::{Bytes, BytesMut};
use thiserror::Error;

/// Bytes of the size that stands before each frame.
pub(crate) const SIZE_LENGTH: usize = 4;

/// A size that a frame must not have. The connection is closed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub(crate) enum FrameError {
    /// Below zero.
    #[error("frame size {0} is negative")]
    Negative(i32),
    /// Above the limit (`socket.request.max.bytes` for requests).
    #[error("frame size {size} is above {max}")]
    TooLarge {
        /// The declared size.
        size: i32,
        /// The limit.
        max: usize,
    },
}

/// Parses a size prefix, and returns how many bytes follow. Zero is accepted here, although such a frame has no header.
pub(crate) fn frame_size(size: [u8; SIZE_LENGTH], max: usize) -> Result<usize, FrameError> {
    let size = i32::from_be_bytes(size);
    match usize::try_from(size) {
        Err(_) => Err(FrameError::Negative(size)),
        Ok(bytes) if bytes > max => Err(FrameError::TooLarge { size, max }),
        Ok(bytes) => Ok(bytes),
    }
}

/// Writes the size of a frame into its first four bytes. Returns `None` if the size does not fit.
pub fn finish_frame(mut out: BytesMut) -> Option<Bytes> {
    let size = i32::try_from(out.len().checked_sub(4)?).ok()?;
    *out.first_chunk_mut::<4>()? = size.to_be_bytes();
    Some(out.freeze())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_are_bounded() {
        assert_eq!(frame_size([0, 0, 0, 0], 10), Ok(0));
        assert_eq!(frame_size([0, 0, 0, 10], 10), Ok(10));
        assert_eq!(frame_size([0, 0, 0, 11], 10), Err(FrameError::TooLarge { size: 11, max: 10 }));
        assert_eq!(frame_size([0xff; 4], 10), Err(FrameError::Negative(-1)));
    }
}
