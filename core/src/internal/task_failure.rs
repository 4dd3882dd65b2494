//! The one rule for a task that has panicked: wait, give up, restart or exit.

use alloc::string::{String, ToString as _};
use core::any::Any;

use serde::{Deserialize, Serialize};

use crate::base::time::Duration;
use crate::state::v3::keyspace::damage::DamagedValue;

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
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TaskRemedy<'a> {
    /// Run the task again after this delay, in which a repair may replace the value.
    Retry(Duration),
    /// Drop the task.
    GiveUp,
    /// Keep retrying after this delay, and restart the process once its peers can restore the member.
    /// Without them, the start would be refused.
    AwaitRestart(DamagedValue, Duration),
    /// End the process with status 70, and this message of the panic.
    Exit(&'a str),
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
    pub fn remedy(&self, waited: Duration) -> TaskRemedy<'_> {
        match (&self.cause, self.necessity) {
            // A broken invariant may have affected any state, and a retry would fail in the same
            // way. A member that kept running could lead without ever applying another entry.
            (PanicCause::Bug(message), _) => TaskRemedy::Exit(message),
            (PanicCause::Damage(_), _) if waited < REPAIR_TIMEOUT => TaskRemedy::Retry(RETRY_DELAY),
            (PanicCause::Damage(_), Necessity::Optional) => TaskRemedy::GiveUp,
            (PanicCause::Damage(value), Necessity::Essential) => {
                TaskRemedy::AwaitRestart(*value, RETRY_DELAY)
            }
        }
    }
}
