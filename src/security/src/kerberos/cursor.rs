//! Reads the big-endian fields of keytabs and ticket caches.

/// The unread bytes of a file in which a counted field has a length of `LENGTH_BYTES` bytes.
pub(super) struct Cursor<'a, const LENGTH_BYTES: usize>(pub &'a [u8]);

impl<'a, const LENGTH_BYTES: usize> Cursor<'a, LENGTH_BYTES> {
    /// Decodes a name lossily, so that another principal's name in Latin-1 does not make the file unusable.
    pub(super) fn text(&mut self) -> Option<String> {
        self.counted().map(|bytes| String::from_utf8_lossy(bytes).into_owned())
    }

    pub(super) fn counted(&mut self) -> Option<&'a [u8]> {
        let len = self.take(LENGTH_BYTES)?.iter().fold(0, |len, byte| len << 8 | usize::from(*byte));
        self.take(len)
    }

    pub(super) fn short(&mut self) -> Option<u16> {
        self.array().map(u16::from_be_bytes)
    }

    pub(super) fn long(&mut self) -> Option<u32> {
        self.array().map(u32::from_be_bytes)
    }

    pub(super) fn array<const N: usize>(&mut self) -> Option<[u8; N]> {
        self.take(N)?.try_into().ok()
    }

    pub(super) fn take(&mut self, len: usize) -> Option<&'a [u8]> {
        self.0.split_off(..len)
    }
}
