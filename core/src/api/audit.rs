//! The lines of the audit log.
//!
//! Each field is chosen by name, so no value, password or token can get into a line.

pub mod quota;

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::net::IpAddr;

use super::migration::is_finish_request;
use super::v3::{GrpcCode, RpcRequest, RpcResponse, Status};
use super::{Route, path};
use crate::api::audit::quota::AuditClass;
use crate::base::applied::AppliedEntry;
use crate::base::escape::escape;
use crate::base::http::{Reply, RequestHead};
use crate::base::json::{JsonWriter, ObjectWriter};
use crate::base::secret::redact;
use crate::base::time::WallTime;
use crate::base::time::rfc3339::Rfc3339;
use crate::interface::View;
use crate::proto::kv::{OpResponse, Operation, TxnRequest, TxnResponse};
use crate::proto::lock::{ProclaimRequest, ResignRequest};
use crate::proto::log::Proposal;
use crate::proto::maintenance::AlarmAction;
use crate::state::cluster::json::ConfChangeContext;
use crate::state::entry::conf_change::{ConfChange, ConfChangeKind};
use crate::state::entry::request::EntryRequest;
use crate::state::v2::auth::{ENABLED_KEY, basic_auth_user};
use crate::state::v2::store::Verb;

/// Longer keys and names are cut, so that one request cannot displace the lines of others.
const MAX_TEXT_BYTES: usize = 1024;
/// The keys of a lease are listed in the event loop, so their number is limited.
const MAX_LEASE_KEYS: usize = 100;
/// A refused transaction has changed none of its keys, and any client can send one.
const MAX_REFUSED_KEYS: usize = 4;
const LINE_BYTES: usize = 256;

const ABANDONED: &str = "unknown: the client did not wait for the result";

/// A request that may get a line in the audit log.
#[derive(Debug)]
pub struct AuditedRequest<'a> {
    address: Option<IpAddr>,
    kind: RequestKind<'a>,
}

#[derive(Debug)]
enum RequestKind<'a> {
    V3 { request: RpcRequest, user: &'a str },
    Http { head: &'a RequestHead, certified: Option<&'a str>, is_write: bool, has_login: bool },
}

/// How a request has ended.
#[derive(Debug)]
#[non_exhaustive]
pub enum AuditOutcome<'a> {
    /// A v3 call has succeeded.
    Response(&'a RpcResponse),
    /// A v3 call has failed.
    Failure(&'a Status),
    /// An HTTP request got this reply. A write of v2 keys also has an index.
    Reply(&'a Reply, Option<u64>),
    /// The client has given up. The request may still be applied.
    Abandoned,
}

impl AuditOutcome<'_> {
    /// The class of the line for this outcome.
    pub const fn class(&self) -> AuditClass {
        use GrpcCode::{Canceled, DeadlineExceeded, Internal, Unavailable, Unknown};
        match self {
            Self::Response(_) | Self::Reply(Reply { status: ..300, .. }, _) => AuditClass::Success,
            Self::Abandoned | Self::Reply(Reply { status: 500.., .. }, _) => AuditClass::Unknown,
            Self::Failure(Status {
                code: Canceled | DeadlineExceeded | Internal | Unavailable | Unknown,
                ..
            }) => AuditClass::Unknown,
            Self::Failure(_) | Self::Reply(..) => AuditClass::Refusal,
        }
    }
}

impl<'a> AuditedRequest<'a> {
    /// Returns `None` for a read, and for the renewal of a lease.
    pub fn v3(request: &RpcRequest, user: &'a str, address: Option<IpAddr>) -> Option<Self> {
        use RpcRequest as R;
        let is_audited = match request {
            R::Txn(txn) => has_write(txn),
            R::Alarm(alarm) => alarm.action != i32::from(AlarmAction::Get),
            R::Range(_) | R::RangeStream(_) | R::Watch(_) | R::Leader(_) | R::Observe(_) => false,
            R::LeaseKeepAlive(_) | R::LeaseTimeToLive(_) | R::LeaseLeases(_) => false,
            R::MemberList(_) | R::Status(_) | R::HealthCheck(_) | R::AuthStatus(_) => false,
            R::Hash(_) | R::HashKv(_) | R::Snapshot(_) | R::Defragment(_) => false,
            R::UserGet(_) | R::UserList(_) | R::RoleGet(_) | R::RoleList(_) => false,
            _ => true,
        };
        is_audited
            .then(|| Self { address, kind: RequestKind::V3 { request: request.clone(), user } })
    }

    /// Returns `None` for the v3 gateway, and for a read without a password. `common_name` is that
    /// of a verified client certificate.
    pub fn http(
        head: &'a RequestHead,
        view: &View,
        common_name: Option<&'a str>,
        address: Option<IpAddr>,
    ) -> Option<Self> {
        if head.method.is_safe() && head.header("authorization").is_none() {
            return None;
        }
        let any_auth = view.auth.enabled || view.users.enabled();
        let (may_write, has_login) = match super::route(head) {
            Route::V3(_) => return None,
            Route::Keys(_) => (true, view.auth.enabled),
            Route::Members(_) | Route::Auth(_) | Route::LogLevel => (true, any_auth),
            _ => (is_finish_request(head), any_auth),
        };
        let is_write = may_write && !head.method.is_safe();
        let certified = head.certified_user(common_name);
        Some(Self { address, kind: RequestKind::Http { head, certified, is_write, has_login } })
    }

    /// Renders the line, unless the request was a read or a login, and was not refused.
    pub fn line(&self, outcome: &AuditOutcome<'_>, now: WallTime) -> Option<Vec<u8>> {
        let is_refused = match outcome {
            AuditOutcome::Reply(reply, _) => reply.status == 401,
            other => matches!(other, AuditOutcome::Failure(_)),
        };
        let is_write = match &self.kind {
            RequestKind::V3 { request, .. } => !matches!(request, RpcRequest::Authenticate(_)),
            RequestKind::Http { is_write, .. } => *is_write,
        };
        if !is_write && !is_refused {
            return None;
        }
        Some(line(now, |out| {
            match self.address {
                Some(address) => out.plain_string("address", address),
                None => out.string("address", b""),
            }
            match &self.kind {
                RequestKind::V3 { request, user } => describe_v3(out, request, user, Some(outcome)),
                RequestKind::Http { head, certified, has_login, .. } => {
                    describe_http(out, head, *certified, *has_login || is_refused);
                }
            }
            describe_outcome(out, outcome);
        }))
    }
}

/// A line for each lease whose keys were deleted since the last view. Only the leader writes these,
/// because an expiry has no client.
pub fn lease_lines(view: &View, now: WallTime) -> impl Iterator<Item = Vec<u8>> {
    let applied = (view.ready && view.leader == view.member).then_some(&view.status.applied);
    applied.into_iter().flat_map(|it| &it.deleted_leases).map(move |&(lease, revision)| {
        let mut changes = view.keys.changes(revision).take_while(|it| it.revision() == revision);
        line(now, |out| {
            out.string("address", b"");
            out.string("user", b"");
            out.string("method", b"DeleteLeaseKeys");
            write_id(out, "lease", lease);
            let listed = changes.by_ref().take(MAX_LEASE_KEYS);
            write_keys(out, listed.map(|change| KeyWrite::new("delete", change.raw_key())));
            if changes.next().is_some() {
                out.set_true("more");
            }
            out.int("revision", revision);
            out.string("result", b"ok");
        })
    })
}

/// A line for each change of members, users or roles that was applied between two views. Some have
/// no client, such as a join and a promotion, and their leader may fail, so every member writes
/// these. It writes none while it starts, because it then applies its old entries again.
pub fn access_lines(before: &View, view: &View, now: WallTime) -> Vec<Vec<u8>> {
    let applied = before.ready.then_some(&view.status.applied);
    let entries = applied.into_iter().flat_map(|it| &it.access_changes);
    entries.filter_map(|entry| access_line(entry, before, now)).collect()
}

fn access_line(entry: &AppliedEntry, before: &View, now: WallTime) -> Option<Vec<u8>> {
    let render = |describe: &dyn Fn(&mut ObjectWriter<'_>)| {
        line(now, |out| {
            out.string("address", b"");
            describe(out);
            out.uint("entry", entry.index);
            out.string("result", b"ok");
        })
    };
    if entry.is_conf_change {
        let change = ConfChange::decode(entry.data.clone()).ok()?;
        return Some(render(&|out| describe_conf_change(out, &change, before)));
    }
    Some(match EntryRequest::decode(&entry.data).ok()? {
        EntryRequest::V3(request) => {
            let user = request.header.unwrap_or_default().username;
            let request = auth_request(request.proposal?)?;
            render(&|out| describe_v3(out, &request, &user, None))
        }
        EntryRequest::V2(command) => render(&|out| {
            out.string("user", b"");
            let method = if command.verb == Verb::Delete { "DELETE" } else { "PUT" };
            out.string("method", method.as_bytes());
            write_text(out, "path", &command.path);
            if command.path == ENABLED_KEY {
                out.bool("enabled", command.value == "true");
            }
        }),
    })
}

/// The request that a proposal stands for, if it changes users or roles.
fn auth_request(proposal: Proposal) -> Option<RpcRequest> {
    Some(match proposal {
        Proposal::AuthEnable(it) => RpcRequest::AuthEnable(it),
        Proposal::AuthDisable(it) => RpcRequest::AuthDisable(it),
        Proposal::UserAdd(it) => RpcRequest::UserAdd(it),
        Proposal::UserDelete(it) => RpcRequest::UserDelete(it),
        Proposal::UserChangePassword(it) => RpcRequest::UserChangePassword(it),
        Proposal::UserGrantRole(it) => RpcRequest::UserGrantRole(it),
        Proposal::UserRevokeRole(it) => RpcRequest::UserRevokeRole(it),
        Proposal::RoleAdd(it) => RpcRequest::RoleAdd(it),
        Proposal::RoleDelete(it) => RpcRequest::RoleDelete(it),
        Proposal::RoleGrantPermission(it) => RpcRequest::RoleGrantPermission(it),
        Proposal::RoleRevokePermission(it) => RpcRequest::RoleRevokePermission(it),
        _ => return None,
    })
}

fn describe_conf_change(out: &mut ObjectWriter<'_>, change: &ConfChange, before: &View) {
    let context = ConfChangeContext::decode(&change.context).ok();
    let is_promotion = context.as_ref().is_some_and(|it| it.promote);
    let method = match change.kind {
        ConfChangeKind::RemoveNode => "MemberRemove",
        ConfChangeKind::UpdateNode => "MemberUpdate",
        _ if is_promotion => "MemberPromote",
        ConfChangeKind::AddNode | ConfChangeKind::AddLearner => "MemberAdd",
    };
    out.string("user", b"");
    out.string("method", method.as_bytes());
    write_id(out, "member", change.node.0);
    // The entry of a removal or a promotion has no URLs.
    let given = context.as_ref().filter(|_| !is_promotion).map(|it| &it.member);
    if let Some(member) = given.or_else(|| before.cluster.members.get(&change.node)) {
        let urls: Vec<&str> = member.peer_urls.iter().map(|url| url.as_str()).collect();
        write_text(out, "peer_urls", &*redact(&urls.join(",")));
    }
}

/// The line that stands for `count` lost ones.
pub fn dropped_line(count: u64, now: WallTime) -> Vec<u8> {
    line(now, |out| out.uint("dropped", count))
}

fn line(now: WallTime, fields: impl FnOnce(&mut ObjectWriter<'_>)) -> Vec<u8> {
    let mut json = JsonWriter::with_buffer(Vec::new(), LINE_BYTES);
    json.object(|out| {
        out.plain_string("time", Rfc3339(now.unix_nanos()));
        fields(out);
    });
    json.raw("\n");
    json.into_buffer()
}

/// Without `has_login`, the password was not checked, so its user name proves nothing.
fn describe_http(
    out: &mut ObjectWriter<'_>,
    head: &RequestHead,
    certified: Option<&str>,
    has_login: bool,
) {
    let mut buffer = [0; 256];
    let header = head.header("authorization").filter(|_| has_login);
    let name_len = header.and_then(|text| basic_auth_user(text, &mut buffer)).map(<[u8]>::len);
    // Text without a colon may be a password alone.
    let name = name_len.filter(|len| buffer.get(*len) == Some(&b':')).map(|len| &buffer[..len]);
    write_text(out, "user", name.or_else(|| certified.map(str::as_bytes)).unwrap_or_default());
    out.string("method", head.method.name().as_bytes());
    let raw = head.path.as_bytes();
    write_text(out, "path", path::decode(raw).as_deref().unwrap_or(raw));
}

fn describe_v3(
    out: &mut ObjectWriter<'_>,
    request: &RpcRequest,
    user: &str,
    outcome: Option<&AuditOutcome<'_>>,
) {
    use RpcRequest as R;
    write_text(out, "user", if let R::Authenticate(login) = request { &login.name } else { user });
    let method = request.method().path().rsplit('/').next().unwrap_or_default();
    out.string("method", method.as_bytes());
    let response =
        if let Some(AuditOutcome::Response(response)) = outcome { Some(*response) } else { None };
    let mut write_grant = |user: &str, role: &str| {
        write_text(out, "name", user);
        write_text(out, "role", role);
    };
    match request {
        R::UserGrantRole(it) => write_grant(&it.user, &it.role),
        R::UserRevokeRole(it) => write_grant(&it.name, &it.role),
        R::UserAdd(it) => write_text(out, "name", &it.name),
        R::UserDelete(it) => write_text(out, "name", &it.name),
        R::UserChangePassword(it) => write_text(out, "name", &it.name),
        R::RoleAdd(it) => write_text(out, "role", &it.name),
        R::RoleDelete(it) => write_text(out, "role", &it.role),
        R::RoleGrantPermission(it) => {
            write_text(out, "role", &it.name);
            let grants = it.perm.iter().map(|it| {
                let op = ["read", "write", "readwrite"][it.perm_type() as usize];
                KeyWrite { op, key: &it.key, end: &it.range_end }
            });
            write_keys(out, grants);
        }
        R::RoleRevokePermission(it) => {
            write_text(out, "role", &it.role);
            write_keys(out, [KeyWrite { op: "revoke", key: &it.key, end: &it.range_end }]);
        }
        R::Put(it) => write_keys(out, [KeyWrite::new("put", &it.key)]),
        R::DeleteRange(it) => {
            write_keys(out, [KeyWrite { op: "delete", key: &it.key, end: &it.range_end }]);
        }
        R::Txn(txn) => {
            let response = if let Some(RpcResponse::Txn(it)) = response { Some(it) } else { None };
            let mut writes = Vec::new();
            collect_writes(txn, response, &mut writes);
            let is_refused = outcome.is_some_and(|it| it.class() == AuditClass::Refusal);
            let limit = if is_refused { MAX_REFUSED_KEYS } else { usize::MAX };
            let has_more = writes.len() > limit;
            write_keys(out, writes.into_iter().take(limit));
            if has_more {
                out.set_true("more");
            }
        }
        R::Compact(it) => out.int("compacted", it.revision),
        R::LeaseRevoke(it) => write_id(out, "lease", it.id),
        R::Lock(it) => write_text(out, "name", &it.name),
        R::Campaign(it) => write_text(out, "name", &it.name),
        R::Unlock(it) => write_keys(out, [KeyWrite::new("delete", &it.key)]),
        R::Proclaim(ProclaimRequest { leader: Some(it), .. }) => {
            write_keys(out, [KeyWrite::new("put", &it.key)]);
        }
        R::Resign(ResignRequest { leader: Some(it) }) => {
            write_keys(out, [KeyWrite::new("delete", &it.key)]);
        }
        R::MemberAdd(it) => write_text(out, "peer_urls", &*redact(&it.peer_ur_ls.join(","))),
        R::MemberUpdate(it) => {
            write_id(out, "member", it.id);
            write_text(out, "peer_urls", &*redact(&it.peer_ur_ls.join(",")));
        }
        R::MemberRemove(it) => write_id(out, "member", it.id),
        R::MemberPromote(it) => write_id(out, "member", it.id),
        R::MoveLeader(it) => write_id(out, "member", it.target_id),
        R::Alarm(it) => {
            write_id(out, "member", it.member_id);
            write_text(out, "name", format!("{:?} {:?}", it.action(), it.alarm()));
        }
        _ => {}
    }
}

fn describe_outcome(out: &mut ObjectWriter<'_>, outcome: &AuditOutcome<'_>) {
    match outcome {
        AuditOutcome::Abandoned => return write_text(out, "result", ABANDONED),
        AuditOutcome::Failure(status) => {
            return write_text(out, "result", &*redact(&status.message));
        }
        // The body of a v2 error may quote values.
        AuditOutcome::Reply(Reply { status: status @ 300.., .. }, _) => {
            return out.plain_string("result", format_args!("HTTP status {status}"));
        }
        AuditOutcome::Reply(_, Some(index)) => out.uint("index", *index),
        AuditOutcome::Reply(reply, None) => {
            #[derive(serde::Deserialize)]
            struct AddedMember {
                id: String,
            }
            if let Ok(AddedMember { id }) = serde_json::from_slice(&reply.body) {
                write_text(out, "member", id);
            }
        }
        AuditOutcome::Response(response) => {
            match response {
                RpcResponse::DeleteRange(it) => out.int("deleted", it.deleted),
                RpcResponse::Txn(it) => out.bool("succeeded", it.succeeded),
                RpcResponse::LeaseGrant(it) => write_id(out, "lease", it.id),
                RpcResponse::MemberAdd(it) => {
                    write_id(out, "member", it.member.as_ref().map_or(0, |member| member.id));
                }
                _ => {}
            }
            if let Some(revision @ 1..) = response.revision() {
                out.int("revision", revision);
            }
        }
    }
    out.string("result", b"ok");
}

struct KeyWrite<'a> {
    op: &'static str,
    key: &'a [u8],
    end: &'a [u8],
}

impl<'a> KeyWrite<'a> {
    const fn new(op: &'static str, key: &'a [u8]) -> Self {
        Self { op, key, end: &[] }
    }
}

fn has_write(txn: &TxnRequest) -> bool {
    txn.success.iter().chain(&txn.failure).any(|op| match &op.request {
        Some(Operation::Txn(nested)) => has_write(nested),
        Some(Operation::Put(_) | Operation::DeleteRange(_)) => true,
        Some(Operation::Range(_)) | None => false,
    })
}

/// Collects the writes of the branch that has run. Without a response, either one may have.
fn collect_writes<'a>(
    txn: &'a TxnRequest,
    response: Option<&TxnResponse>,
    writes: &mut Vec<KeyWrite<'a>>,
) {
    let branches = [(true, &txn.success), (false, &txn.failure)].into_iter();
    let taken = branches.filter(|branch| response.is_none_or(|it| it.succeeded == branch.0));
    for (at, op) in taken.flat_map(|(_, ops)| ops).enumerate() {
        match &op.request {
            Some(Operation::Put(it)) => writes.push(KeyWrite::new("put", &it.key)),
            Some(Operation::DeleteRange(it)) => {
                writes.push(KeyWrite { op: "delete", key: &it.key, end: &it.range_end });
            }
            Some(Operation::Txn(nested)) => {
                let result = response.and_then(|it| it.responses.get(at)?.response.as_ref());
                let result = if let Some(OpResponse::Txn(it)) = result { Some(it) } else { None };
                collect_writes(nested, result, writes);
            }
            Some(Operation::Range(_)) | None => {}
        }
    }
}

fn write_keys<'a>(out: &mut ObjectWriter<'_>, keys: impl IntoIterator<Item = KeyWrite<'a>>) {
    out.value("keys", |json| {
        json.array(keys, |json, KeyWrite { op, key, end }| {
            json.object(|out| {
                out.string("op", op.as_bytes());
                write_text(out, "key", key);
                if !end.is_empty() {
                    write_text(out, "range_end", end);
                }
            });
        });
    });
}

fn write_id(out: &mut ObjectWriter<'_>, name: &str, id: impl core::fmt::LowerHex) {
    out.plain_string(name, format_args!("{id:x}"));
}

fn write_text(out: &mut ObjectWriter<'_>, name: &str, text: impl AsRef<[u8]>) {
    let text = text.as_ref();
    if text.len() > MAX_TEXT_BYTES {
        out.string(name, (escape(&text[..MAX_TEXT_BYTES]) + "…").as_bytes());
    } else if text.iter().all(|byte| matches!(byte, b' '..=b'~') && *byte != b'\\') {
        out.string(name, text);
    } else {
        out.string(name, escape(text).as_bytes());
    }
}
