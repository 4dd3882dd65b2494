//! The released functions that take the failure of a call as a message.

use alloc::string::String;

use crate::base::http::call_error::{CallError, CallErrorKind};

/// A released driver reports only a message, so the kind must be inferred from its words.
pub(super) fn from_message(message: String) -> CallError {
    if message.contains("certificate") {
        CallError::new(CallErrorKind::Certificate, message)
    } else if message.to_ascii_lowercase().contains("connection refused") {
        CallError::new(CallErrorKind::Refused, message)
    } else if message.contains("timed out") || message.contains("no response within") {
        CallError::new(CallErrorKind::TimedOut, message)
    } else {
        CallError::new(CallErrorKind::Other, message)
    }
}
