//! The one rule for a task that has panicked: wait, give up, restart or exit.

use alloc::string::{String, ToString as _};
use core::any::Any;

use serde::{Deserialize, Serialize};

use crate::base::damage::DamagedValue;
use crate::base::time::Duration;

/// How long a task waits for the repair of a value before it tries again.
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// How long a task waits for repairs in all.
const REPAIR_TIMEOUT: Duration = Duration::from_secs(30);

/// A panic of a task.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TaskFailure {
    /// Why the task has panicked.
    pub cause: PanicCause,
    /// Whether the member needs its result.
    pub necessity: Necessity,
}

/// Why code of the core has panicked.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PanicCause {
    /// It has read a value with a wrong checksum.
    Damage(DamagedValue),
    /// Anything else is a bug. This is the message of the panic.
    Bug(String),
}

/// Whether a member can continue without the result of a task.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Necessity {
    /// The member, or one of its safeguards, would wait for ever.
    Essential,
    /// Only one request or one comparison fails.
    Optional,
}

/// What to do about a [`TaskFailure`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum TaskRemedy {
    /// Run the task again after this delay, in which a repair may replace the value.
    Retry(Duration),
    /// Drop the task.
    GiveUp,
    /// Keep retrying after this delay, and restart the process once its peers can restore the member.
    /// Without them, the start would be refused.
    AwaitRestart(DamagedValue, Duration),
    /// End the process with status 70, and this message of the panic.
    Exit(String),
}

impl TaskRemedy {
    /// How long the driver waits before it runs the task again. `None` if it drops the task.
    pub const fn retry_delay(&self) -> Option<Duration> {
        match self {
            Self::Retry(delay) | Self::AwaitRestart(_, delay) => Some(*delay),
            Self::GiveUp | Self::Exit(_) => None,
        }
    }
}

impl PanicCause {
    /// Classifies the payload of a panic.
    pub fn of(payload: &(dyn Any + Send)) -> Self {
        if let Some(value) = DamagedValue::in_panic(payload) {
            return Self::Damage(value);
        }
        let literal = payload.downcast_ref::<&str>().copied();
        let formatted = payload.downcast_ref::<String>().map(String::as_str);
        Self::Bug(literal.or(formatted).unwrap_or("a panic without a message").to_string())
    }
}

impl TaskFailure {
    /// Decides what happens next. `waited` is the time since the task failed first.
    pub fn remedy(&self, waited: Duration) -> TaskRemedy {
        match (&self.cause, self.necessity) {
            // A broken invariant may have affected any state, and a retry would fail in the same
            // way. A member that kept running could lead without ever applying another entry.
            (PanicCause::Bug(message), _) => TaskRemedy::Exit(message.clone()),
            (PanicCause::Damage(_), _) if waited < REPAIR_TIMEOUT => TaskRemedy::Retry(RETRY_DELAY),
            (PanicCause::Damage(_), Necessity::Optional) => TaskRemedy::GiveUp,
            (PanicCause::Damage(value), Necessity::Essential) => {
                TaskRemedy::AwaitRestart(*value, RETRY_DELAY)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const VALUE: DamagedValue = DamagedValue::IN_SNAPSHOT;

    fn remedy(cause: PanicCause, necessity: Necessity, seconds: u64) -> TaskRemedy {
        TaskFailure { cause, necessity }.remedy(Duration::from_secs(seconds))
    }

    #[test]
    fn essential_task_keeps_waiting_and_then_names_the_value_that_blocks_it() {
        let after = |seconds| remedy(PanicCause::Damage(VALUE), Necessity::Essential, seconds);
        assert_eq!(after(29), TaskRemedy::Retry(RETRY_DELAY));
        assert_eq!(after(30), TaskRemedy::AwaitRestart(VALUE, RETRY_DELAY));
        assert_eq!(after(30).retry_delay(), Some(RETRY_DELAY));
    }

    #[test]
    fn optional_task_is_dropped_if_no_repair_comes() {
        let after = |seconds| remedy(PanicCause::Damage(VALUE), Necessity::Optional, seconds);
        assert_eq!(after(29), TaskRemedy::Retry(RETRY_DELAY));
        assert_eq!(after(30), TaskRemedy::GiveUp);
    }

    #[test]
    fn task_with_a_bug_is_never_retried() {
        for necessity in [Necessity::Essential, Necessity::Optional] {
            let remedy = remedy(PanicCause::Bug("overflow".into()), necessity, 0);
            assert_eq!(remedy, TaskRemedy::Exit("overflow".into()));
            assert_eq!(remedy.retry_delay(), None);
        }
    }
}
