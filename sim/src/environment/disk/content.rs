//! The content of a simulated file.
//!
//! Most of a log is preallocated space. So trailing zeros are counted, not stored.

#[derive(Clone, Debug, Default)]
pub(super) struct FileContent {
    /// Everything up to the last written byte.
    written: Vec<u8>,
    /// In bytes. Everything after `written` is zero.
    len: u64,
}

impl FileContent {
    pub(super) const fn len(&self) -> u64 {
        self.len
    }

    /// Writes at an offset. A hole reads as zeros.
    pub(super) fn put(&mut self, at: u64, bytes: &[u8]) {
        let start = at as usize;
        let end = start + bytes.len();
        if self.written.len() < end {
            self.written.resize(end, 0);
        }
        self.written[start..end].copy_from_slice(bytes);
        self.len = self.len.max(end as u64);
    }

    /// Truncates the file, or extends it with zeros.
    pub(super) fn resize(&mut self, len: u64) {
        self.written.truncate(len as usize);
        self.len = len;
    }

    /// Copies the written bytes in a range from `source`.
    pub(super) fn copy_from(&mut self, source: &Self, range: std::ops::Range<usize>) {
        let range = range.start..range.end.min(source.written.len());
        self.put(range.start as u64, &source.written[range]);
    }

    pub(super) fn into_bytes(mut self) -> Vec<u8> {
        self.written.resize(self.len as usize, 0);
        self.written
    }
}

#[cfg(test)]
mod tests {
    use super::FileContent;

    #[test]
    fn unwritten_bytes_read_as_zero() {
        let mut content = FileContent::default();
        content.resize(6);
        content.put(1, b"ab");
        assert_eq!(content.clone().into_bytes(), b"\0ab\0\0\0");
        content.put(7, b"c");
        assert_eq!((content.len(), content.clone().into_bytes()), (8, b"\0ab\0\0\0\0c".to_vec()));
        content.resize(2);
        content.resize(4);
        assert_eq!((content.len(), content.into_bytes()), (4, b"\0a\0\0".to_vec()));
    }
}
