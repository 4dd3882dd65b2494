//! `/v2/keys`: parses requests.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use bytes::Bytes;

use super::error::{V2Code, V2Error};
use super::form::{Form, Param};
use super::read::LocalRead;
use crate::api::limits;
use crate::base::http::{Method, Reply, RequestHead};
use crate::base::id::ClusterId;
pub use crate::compat::api::v2::keys::*;
use crate::state::v2::auth::Access;
use crate::state::v2::store::{Command, Expiry, Verb, Watch};

/// The path of all client keys in the store.
pub(crate) const ROOT: &str = "/1";

/// How deep keys may be nested, in components. etcd has no limit. This one is needed because the
/// tree is walked by recursion.
pub const DEPTH_LIMIT: usize = 512;

/// The key that a request is about.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyTarget {
    /// The key from the path, decoded. It need not be UTF-8.
    key: Vec<u8>,
    /// Its length without a slash at the end.
    len: usize,
    /// Whether to read the body, because it is a form. Otherwise the body counts as empty.
    pub reads_body: bool,
}

/// What a request asks for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum KeyAction {
    /// A plain read, which is answered from the view.
    Read(LocalRead),
    /// A watch.
    Watch(Watch),
    /// A write or a quorum read, which goes through the log.
    Command {
        /// The command for the node.
        command: Command,
        /// Whether the reply to a successful write leaves out the stored node.
        no_value_on_success: bool,
    },
}

impl KeyTarget {
    /// `key` is what follows `/v2/keys` in a clean path.
    pub(crate) fn new(key: &[u8], reads_body: bool) -> Self {
        let len = key.strip_suffix(b"/").unwrap_or(key).len();
        Self { key: key.to_vec(), len, reads_body }
    }

    /// The permission that the client needs for a parsed request.
    pub fn access<'a>(&'a self, method: Method, parsed: &KeyAction) -> Access<'a> {
        let recursive = match parsed {
            KeyAction::Read(read) => read.recursive,
            KeyAction::Watch(watch) => watch.recursive,
            KeyAction::Command { command, .. } => command.recursive,
        };
        // A parsed key is UTF-8: all others were refused.
        let key = str::from_utf8(&self.key).unwrap_or_default();
        Access::Keys { key, recursive, write: !matches!(method, Method::Get | Method::Head) }
    }

    /// The path in the store.
    fn path(&self) -> Result<String, V2Error> {
        let invalid = |cause: String| V2Error::new(V2Code::InvalidField, cause);
        let key = str::from_utf8(&self.key[..self.len])
            .map_err(|_| invalid("key is not UTF-8".into()))?;
        if key.bytes().filter(|byte| *byte == b'/').count() > DEPTH_LIMIT {
            return Err(invalid(format!("key has more than {DEPTH_LIMIT} components")));
        }
        Ok([ROOT, key].concat())
    }
}

/// The reply to an unauthorized request.
pub fn unauthorized(cluster: Option<ClusterId>) -> Reply {
    V2Error::new(V2Code::Unauthorized, "Insufficient credentials").reply(cluster)
}

/// The reply to a form that is too long.
pub fn body_too_long(cluster: Option<ClusterId>) -> Reply {
    V2Error::new(V2Code::InvalidForm, "http: POST too large").reply(cluster)
}

/// The reply to a body that ends before its announced length.
pub fn body_truncated(cluster: Option<ClusterId>) -> Reply {
    V2Error::new(V2Code::InvalidForm, limits::UNEXPECTED_EOF).reply(cluster)
}

/// The reply to a watch when `limit` watches are open already.
pub fn too_many_watches(limit: usize, cluster: Option<ClusterId>) -> Reply {
    V2Error::new(V2Code::RaftInternal, limits::too_many_watches(limit)).reply(cluster)
}

/// Whether a request waits for something that may never happen.
///
/// A client that has closed its sending side may be gone. It still gets its replies, but nothing is
/// kept waiting for it.
pub fn is_watch(head: &RequestHead) -> bool {
    if head.method != Method::Get || head.query.is_empty() {
        return false;
    }
    let is_set = |form: &Form, name| flag(form, name) == Ok(true);
    Form::read(head, &[])
        .is_ok_and(|form| is_set(&form, Param::Wait) && !is_set(&form, Param::Quorum))
}

/// Parses a request to `/v2/keys`. `cluster` is this member's, once it is known.
///
/// # Errors
/// The reply to a malformed request. It reports the fault that comes first in etcd's order. Unlike
/// in etcd, a key that is not UTF-8 or is nested too deeply is refused (error 209).
pub fn parse(
    head: &RequestHead,
    target: &KeyTarget,
    body: &[u8],
    cluster: Option<ClusterId>,
) -> Result<KeyAction, Reply> {
    parse_action(head, target, body).map_err(|error| error.reply(cluster))
}

fn parse_action(head: &RequestHead, target: &KeyTarget, body: &[u8]) -> Result<KeyAction, V2Error> {
    let mut form =
        Form::read(head, body).map_err(|cause| V2Error::new(V2Code::InvalidForm, cause))?;
    // Check every parameter, whatever the method, in the order in which etcd reports faults.
    let prev_index = index(&form, Param::PrevIndex)?;
    let since = index(&form, Param::WaitIndex)?;
    let recursive = flag(&form, Param::Recursive)?;
    let sorted = flag(&form, Param::Sorted)?;
    let wait = flag(&form, Param::Wait)?;
    let dir = flag(&form, Param::Dir)?;
    let quorum = flag(&form, Param::Quorum)?;
    let stream = flag(&form, Param::Stream)?;
    if wait && head.method != Method::Get {
        let cause = "\"wait\" can only be used with GET requests";
        return Err(V2Error::new(V2Code::InvalidField, cause));
    }
    if form.value(Param::PrevValue).is_some_and(Bytes::is_empty) {
        return Err(V2Error::new(V2Code::PrevValueRequired, "\"prevValue\" cannot be empty"));
    }
    let no_value_on_success = flag(&form, Param::NoValueOnSuccess)?;
    let expiry = ttl(&form)?;
    let prev_exist = optional_flag(&form, Param::PrevExist)?;
    let refresh = optional_flag(&form, Param::Refresh)?;
    if refresh == Some(true) {
        if form.value(Param::Value).is_some_and(|value| !value.is_empty()) {
            let cause = "A value was provided on a refresh";
            return Err(V2Error::new(V2Code::RefreshWithValue, cause));
        }
        if expiry == Expiry::Never {
            return Err(V2Error::new(V2Code::RefreshWithoutTtl, "No TTL value set"));
        }
    }
    let path = target.path()?;
    let verb = match head.method {
        Method::Put => Verb::Put,
        Method::Post => Verb::Post,
        Method::Delete => Verb::Delete,
        // `quorum` overrides `wait`.
        Method::Get if quorum => Verb::Get,
        _ if wait => return Ok(KeyAction::Watch(Watch { path, recursive, stream, since })),
        _ => return Ok(KeyAction::Read(LocalRead { path, recursive })),
    };
    let mut value = |name| form.take_value(name).unwrap_or_default();
    let (value, prev_value) = (value(Param::Value), value(Param::PrevValue));
    let rest = Command::new(verb, path);
    let command = Command {
        value,
        dir,
        prev_value,
        prev_index,
        prev_exist,
        expiry,
        recursive,
        sorted,
        refresh,
        ..rest
    };
    Ok(KeyAction::Command { command, no_value_on_success })
}

/// A store index; 0 if it is absent.
fn index(form: &Form, name: Param) -> Result<u64, V2Error> {
    let Some(text) = form.value(name) else { return Ok(0) };
    uint(text).ok_or_else(|| invalid(V2Code::IndexNotANumber, name))
}

/// A boolean; false if it is absent.
fn flag(form: &Form, name: Param) -> Result<bool, V2Error> {
    let Some(text) = form.value(name) else { return Ok(false) };
    boolean(text).ok_or_else(|| invalid(V2Code::InvalidField, name))
}

/// A boolean that may be absent. As in etcd, the error has no quotes around the name.
fn optional_flag(form: &Form, name: Param) -> Result<Option<bool>, V2Error> {
    let Some(text) = form.value(name) else { return Ok(None) };
    let error =
        || V2Error::new(V2Code::InvalidField, format!("invalid value for {}", name.as_str()));
    boolean(text).map(Some).ok_or_else(error)
}

/// A time to live in seconds. Empty text means none.
fn ttl(form: &Form) -> Result<Expiry, V2Error> {
    match form.value(Param::Ttl).filter(|text| !text.is_empty()) {
        None => Ok(Expiry::Never),
        Some(text) => {
            let seconds = uint(text).ok_or_else(|| invalid(V2Code::TtlNotANumber, Param::Ttl))?;
            Ok(Expiry::After(seconds))
        }
    }
}

fn invalid(code: V2Code, name: Param) -> V2Error {
    V2Error::new(code, format!("invalid value for \"{}\"", name.as_str()))
}

/// A number of decimal digits only, which fits into 64 bits.
fn uint(text: &[u8]) -> Option<u64> {
    if !text.iter().all(u8::is_ascii_digit) {
        return None;
    }
    str::from_utf8(text).ok()?.parse().ok()
}

fn boolean(text: &[u8]) -> Option<bool> {
    match text {
        b"1" | b"t" | b"T" | b"TRUE" | b"true" | b"True" => Some(true),
        b"0" | b"f" | b"F" | b"FALSE" | b"false" | b"False" => Some(false),
        _ => None,
    }
}

#[cfg(test)]
mod tests;
