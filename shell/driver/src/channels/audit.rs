//! The bounded queue between the requests that are audited and the writer of the audit log.

use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};

use quorate_core::api::audit::quota::{AuditClass, AuditQuota};
use quorate_core::api::audit::{AuditOutcome, AuditedRequest};
use quorate_core::base::time::Instant;

use crate::concurrency::sync::lock;
use crate::platform::Platform;

/// The lines of the audit log that are not written yet. Adding one never waits for the writer.
#[derive(Debug, Default)]
pub struct AuditQueue {
    waiting: Mutex<(Vec<u8>, AuditQuota)>,
    dropped: AtomicU64,
}

impl AuditQueue {
    pub(crate) fn push(&self, class: AuditClass, line: &[u8], now: Instant) {
        let (lines, quota) = &mut *lock(&self.waiting);
        if quota.admit(class, line.len(), now) {
            lines.extend_from_slice(line);
        } else {
            self.count_dropped(1);
        }
    }

    /// Removes the waiting lines. They replace the content of `buffer`, whose memory is reused.
    pub fn take(&self, buffer: &mut Vec<u8>) {
        buffer.clear();
        let (lines, quota) = &mut *lock(&self.waiting);
        std::mem::swap(lines, buffer);
        quota.clear_waiting();
    }

    /// Counts lines that could not be written.
    pub fn count_dropped(&self, lines: u64) {
        self.dropped.fetch_add(lines, Ordering::Relaxed);
    }

    /// How many lines were lost since the start.
    pub fn dropped(&self) -> u64 {
        self.dropped.load(Ordering::Relaxed)
    }
}

/// Logs a request when it ends in any way. Otherwise a client could hide a write by hanging up.
pub(crate) struct AuditGuard<'a, P: Platform> {
    queue: &'a AuditQueue,
    platform: &'a P,
    request: Option<AuditedRequest<'a>>,
}

impl<'a, P: Platform> AuditGuard<'a, P> {
    /// The guard is boxed, because it is part of the future of every request.
    pub(crate) fn start(
        queue: Option<&'a AuditQueue>,
        platform: &'a P,
        request: impl FnOnce() -> Option<AuditedRequest<'a>>,
    ) -> Option<Box<Self>> {
        Some(Box::new(Self { queue: queue?, platform, request: Some(request()?) }))
    }

    pub(crate) fn finish(&mut self, outcome: &AuditOutcome<'_>) {
        if let Some(line) =
            self.request.take().and_then(|it| it.line(outcome, self.platform.wall()))
        {
            self.queue.push(outcome.class(), &line, self.platform.mono());
        }
    }
}

impl<P: Platform> Drop for AuditGuard<'_, P> {
    fn drop(&mut self) {
        self.finish(&AuditOutcome::Abandoned);
    }
}
