//! Parses `/v2/keys` requests into reads, watches and store commands.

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
use crate::state::v2::auth::Access;
use crate::state::v2::store::{Command, Expiry, KEYS_DIR, Verb, Watch};

/// The maximum number of components of a key. etcd has no limit, but Quorate walks its key tree
/// recursively, so a deeper key could overflow the stack.
pub(crate) const DEPTH_LIMIT: usize = 512;

/// The longest TTL in seconds, about 136 years. A longer one means "never": the log has expiry times
/// in signed nanoseconds, and an overflow would make every member delete the key at once.
const MAX_TTL: u64 = u32::MAX as u64;

/// The key that a request addresses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyTarget {
    /// The key from the path, decoded. It need not be UTF-8.
    key: Vec<u8>,
    /// The length of `key` without a trailing slash.
    len: usize,
    /// Whether the body is a form and must be read. Otherwise it counts as empty.
    pub reads_body: bool,
}

/// A parsed `/v2/keys` request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum KeyAction {
    /// A non-quorum read, which is served from this member's local state.
    Read(LocalRead),
    /// A watch.
    Watch(Watch),
    /// A write or a quorum read, which goes through the log.
    Command {
        /// The command to propose.
        command: Command,
        /// Whether the reply to a successful write omits the JSON fields `node` and `prevNode`.
        no_value_on_success: bool,
    },
}

impl KeyTarget {
    /// `key` is what follows `/v2/keys` in a clean path.
    pub(crate) fn new(key: &[u8], reads_body: bool) -> Self {
        let len = key.strip_suffix(b"/").unwrap_or(key).len();
        Self { key: key.to_vec(), len, reads_body }
    }

    /// The decoded key.
    pub(crate) fn key(&self) -> &[u8] {
        &self.key
    }

    /// Returns the permission that the client needs for a parsed request.
    pub fn access<'a>(&'a self, method: Method, parsed: &KeyAction) -> Access<'a> {
        let recursive = match parsed {
            KeyAction::Read(read) => read.recursive,
            KeyAction::Watch(watch) => watch.recursive,
            KeyAction::Command { command, .. } => command.recursive,
        };
        // `parse` has rejected keys that are not UTF-8.
        let key = str::from_utf8(&self.key).unwrap_or_default();
        Access::Keys { key, recursive, write: !matches!(method, Method::Get | Method::Head) }
    }

    fn path(&self) -> Result<String, V2Error> {
        let invalid = |cause: String| V2Error::new(V2Code::InvalidField, cause);
        let key = str::from_utf8(&self.key[..self.len])
            .map_err(|_| invalid("key is not UTF-8".into()))?;
        if key.bytes().filter(|byte| *byte == b'/').count() > DEPTH_LIMIT {
            return Err(invalid(format!("key has more than {DEPTH_LIMIT} components")));
        }
        Ok([KEYS_DIR, key].concat())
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

/// Returns whether a request is a watch, which may wait forever.
///
/// A client that has half-closed its connection may be gone, so the driver cancels its watches but
/// still sends its other replies.
pub fn is_watch(head: &RequestHead) -> bool {
    if head.method != Method::Get || head.query.is_empty() {
        return false;
    }
    let is_set = |form: &Form, name| flag(form, name) == Ok(true);
    Form::read(head, &[])
        .is_ok_and(|form| is_set(&form, Param::Wait) && !is_set(&form, Param::Quorum))
}

/// Parses a request to `/v2/keys`. `cluster` is the local cluster ID, once it is known.
///
/// # Errors
/// The reply to a malformed request, with the error that etcd would report first. Unlike in etcd,
/// a key that is not UTF-8 or is nested too deeply is refused (error 209).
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
    // Check every parameter, whatever the method, in the order in which etcd reports errors.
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
    let expiry = match expiry {
        Expiry::After(seconds) if seconds > MAX_TTL => Expiry::Never,
        expiry => expiry,
    };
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
    let command = Command {
        value: form.take_value(Param::Value).unwrap_or_default(),
        dir,
        prev_value: form.take_value(Param::PrevValue).unwrap_or_default(),
        prev_index,
        prev_exist,
        expiry,
        recursive,
        sorted,
        refresh,
        ..Command::new(verb, path)
    };
    Ok(KeyAction::Command { command, no_value_on_success })
}

/// Parses a store index, which defaults to 0.
fn index(form: &Form, name: Param) -> Result<u64, V2Error> {
    let Some(text) = form.value(name) else { return Ok(0) };
    parse_uint(text).ok_or_else(|| invalid(V2Code::IndexNotANumber, name))
}

/// Parses a boolean, which defaults to false.
fn flag(form: &Form, name: Param) -> Result<bool, V2Error> {
    let Some(text) = form.value(name) else { return Ok(false) };
    boolean(text).ok_or_else(|| invalid(V2Code::InvalidField, name))
}

/// Parses an optional boolean. As in etcd, the error has no quotes around the name.
fn optional_flag(form: &Form, name: Param) -> Result<Option<bool>, V2Error> {
    let Some(text) = form.value(name) else { return Ok(None) };
    let error =
        || V2Error::new(V2Code::InvalidField, format!("invalid value for {}", name.as_str()));
    boolean(text).map(Some).ok_or_else(error)
}

/// Parses a TTL in seconds. An empty value means no TTL.
fn ttl(form: &Form) -> Result<Expiry, V2Error> {
    let text = form.value(Param::Ttl).filter(|text| !text.is_empty());
    let Some(text) = text else { return Ok(Expiry::Never) };
    parse_uint(text).map(Expiry::After).ok_or_else(|| invalid(V2Code::TtlNotANumber, Param::Ttl))
}

fn invalid(code: V2Code, name: Param) -> V2Error {
    V2Error::new(code, format!("invalid value for \"{}\"", name.as_str()))
}

/// Parses decimal digits. Unlike `str::parse`, it rejects a leading `+`.
pub(crate) fn parse_uint(text: &[u8]) -> Option<u64> {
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
