//! One-line descriptions of v2 requests and responses, for the trace.

use std::fmt::Write as _;

use quorate_core::state::v2::store::{Command, Verb};

use super::{OpStatus, brief};
use crate::environment::requests::{Outcome, V2Op, method};

pub(super) fn op(op: &V2Op) -> String {
    match op {
        V2Op::Keys(request) if request.verb == Verb::Get => format!("{} quorum", command(request)),
        V2Op::Keys(request) => command(request),
        V2Op::Read(request) => format!("{}, from this member alone", command(request)),
        V2Op::Watch(watch) => {
            let recursive = if watch.recursive { " recursive" } else { "" };
            let stream = if watch.stream { " stream" } else { "" };
            let mut out = format!("watch {}{recursive}{stream}", watch.path);
            if watch.since > 0 {
                let _ = write!(out, " waitIndex={}", watch.since);
            }
            out
        }
    }
}

pub(super) fn command(request: &Command) -> String {
    let mut out = format!("{} {}", method(request.verb), request.path);
    if request.verb != Verb::Get && !request.value.is_empty() {
        let _ = write!(out, "={}", escape(&request.value));
    }
    if !request.prev_value.is_empty() {
        let _ = write!(out, " prevValue={}", escape(&request.prev_value));
    }
    if request.prev_index > 0 {
        let _ = write!(out, " prevIndex={}", request.prev_index);
    }
    if let Some(exist) = request.prev_exist {
        let _ = write!(out, " prevExist={exist}");
    }
    if let Some(ttl) = request.expiry.seconds() {
        let _ = write!(out, " ttl={ttl}");
    }
    if let Some(refresh) = request.refresh {
        let _ = write!(out, " refresh={refresh}");
    }
    let flags =
        [(request.dir, "dir"), (request.recursive, "recursive"), (request.sorted, "sorted")];
    for (_, name) in flags.iter().filter(|(set, _)| *set) {
        let _ = write!(out, " {name}");
    }
    out
}

pub(super) fn outcome(outcome: &Outcome) -> (OpStatus, String) {
    match outcome {
        Outcome::Answered { result: Ok(event), stamp } => {
            let node = &event.node;
            let value = node.value.as_ref().map(|v| format!("={}", escape(v))).unwrap_or_default();
            let out = format!(
                "{:?} {}{value} changed at {}, index {}",
                event.action, node.path, node.modified_index, stamp.store_index
            );
            (OpStatus::Done, out)
        }
        Outcome::Answered { result: Err(error), .. } => (OpStatus::Failed, brief(error)),
        Outcome::Refused => (OpStatus::Refused, String::new()),
        Outcome::Unknown => (OpStatus::Unknown, String::new()),
    }
}

fn escape(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).escape_debug().take(60).collect()
}
