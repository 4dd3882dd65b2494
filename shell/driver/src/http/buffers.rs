//! A thread-local pool of request and response buffers.
//!
//! The pool is a stack, because the most recently used buffer is likely still in the CPU cache.

use std::cell::RefCell;

/// Maximum number of pooled buffers per thread.
const MAX_POOLED: usize = 8;
/// Larger buffers are freed instead of pooled.
const MAX_BUFFER_BYTES: usize = 16 * 1024;

thread_local! {
    static BUFFERS: RefCell<Vec<Vec<u8>>> = const { RefCell::new(Vec::new()) };
}

/// Returns an empty buffer, from the pool if possible.
pub(crate) fn acquire() -> Vec<u8> {
    BUFFERS.with_borrow_mut(Vec::pop).unwrap_or_default()
}

/// Returns a buffer to the pool.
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
        for _ in 0..2 * MAX_POOLED {
            release(vec![1; 10]);
        }
        assert_eq!((0..2 * MAX_POOLED).filter(|_| acquire().capacity() > 0).count(), MAX_POOLED);
    }
}
