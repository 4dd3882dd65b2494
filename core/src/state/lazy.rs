//! The pointer to a node of a persistent structure. It can put off building the node.

use alloc::boxed::Box;
use core::hint::black_box;
use core::ops::Deref;
use core::panic::{RefUnwindSafe, UnwindSafe};

use once_cell::race::OnceBox;
// Without weak references, the check for a sole owner needs no atomic write.
use triomphe::Arc;

/// What a lazy value may be built from. Images have these traits, and contain such values.
pub(crate) trait Shareable: Send + Sync + RefUnwindSafe + UnwindSafe + 'static {}

impl<T: Send + Sync + RefUnwindSafe + UnwindSafe + 'static> Shareable for T {}

/// A shared, copy-on-write value, which may be built at its first use.
pub(super) struct LazyArc<T>(Arc<LazyContent<T>>);

enum LazyContent<T> {
    Ready(T),
    Lazy(OnceBox<T>, Box<dyn Fn() -> T + Send + Sync + RefUnwindSafe + UnwindSafe>),
}

impl<T: Clone> LazyArc<T> {
    pub(super) fn new(value: T) -> Self {
        Self(Arc::new(LazyContent::Ready(value)))
    }

    /// `build` must be pure: threads that race each call it, so that none waits for another. What it
    /// has captured is freed only by a write.
    pub(super) fn lazy(build: impl Fn() -> T + Shareable) -> Self {
        Self(Arc::new(LazyContent::Lazy(OnceBox::new(), Box::new(build))))
    }

    /// Whether this came from [`lazy`](Self::lazy), and was not written since.
    pub(super) fn is_lazy(&self) -> bool {
        matches!(*self.0, LazyContent::Lazy(..))
    }

    /// Returns the value for writing. It is copied first if it is shared or lazy.
    pub(super) fn make_mut(&mut self) -> &mut T {
        if self.is_lazy() || !self.0.is_unique() {
            *self = Self::new(T::clone(self));
        }
        let Some(LazyContent::Ready(value)) = Arc::get_mut(&mut self.0) else {
            unreachable!("a copy is neither shared nor lazy")
        };
        value
    }

    /// Loads the reference count into the CPU's cache.
    pub(super) fn warm(&self) {
        black_box(Arc::strong_count(&self.0));
    }
}

impl<T> Clone for LazyArc<T> {
    fn clone(&self) -> Self {
        Self(Arc::clone(&self.0))
    }
}

impl<T> Deref for LazyArc<T> {
    type Target = T;

    fn deref(&self) -> &T {
        match &*self.0 {
            LazyContent::Ready(value) => value,
            LazyContent::Lazy(value, build) => value.get_or_init(|| Box::new(build())),
        }
    }
}
