//! Buffers for requests and answers.
//!
//! A processor waits long for memory that it has not used lately. So each thread keeps a few buffers, and
//! uses the last one again first.

use std::cell::RefCell;

/// How many buffers a thread keeps.
const MAX_POOLED: usize = 8;
/// The largest buffer that is kept, in bytes.
const MAX_BUFFER_BYTES: usize = 16 * 1024;

thread_local! {
    static BUFFERS: RefCell<Vec<Vec<u8>>> = const { RefCell::new(Vec::new()) };
}

/// An empty buffer.
pub(crate) fn acquire() -> Vec<u8> {
    BUFFERS.with_borrow_mut(Vec::pop).unwrap_or_default()
}

/// Keeps a buffer for others.
pub(crate) fn release(mut buffer: Vec<u8>) {
    if buffer.capacity() == 0 || buffer.capacity() > MAX_BUFFER_BYTES {
        return;
    }
    buffer.clear();
    BUFFERS.with_borrow_mut(|buffers| {
        if buffers.len() < MAX_POOLED {
            buffers.push(buffer);
        }
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pool_returns_the_last_released_buffer_cleared() {
        for size in [0, 100, 200, MAX_BUFFER_BYTES + 1] {
            release(vec![1; size]);
        }
        for size in [200, 100, 0] {
            let buffer = acquire();
            assert_eq!((buffer.len(), buffer.capacity()), (0, size));
        }
    }

    #[test]
    fn pool_size_is_bounded() {
        (0..2 * MAX_POOLED).for_each(|_| release(vec![1; 10]));
        assert_eq!((0..2 * MAX_POOLED).filter(|_| acquire().capacity() > 0).count(), MAX_POOLED);
    }
}
