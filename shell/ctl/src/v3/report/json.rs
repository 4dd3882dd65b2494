//! `-w json`: the responses as Go encodes the structs of etcd's client.
//!
//! This is not the JSON of the gateway: numbers have no quotes, and several names differ.

use std::fmt::Display;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use quorate_core::base::json::go::write_string;
use quorate_core::proto::ResponseHeader;
use quorate_core::proto::cluster::{Member, MembersResponse};
use quorate_core::proto::kv::{
    DeleteRangeResponse, KeyValue, OpResponse, PutResponse, RangeResponse, TxnResponse,
};
use quorate_core::proto::maintenance::{HashKvResponse, StatusResponse};
use quorate_core::proto::watch::WatchResponse;

use super::output::Output;
use super::{EndpointHealth, Report};

pub(super) fn print(out: &mut Output, report: &Report<'_>, hex: bool) {
    match report {
        Report::Health(checks) => array(out, checks, |out, it| object(out, |o| health(o, it))),
        Report::Status(statuses, _) => per_endpoint(out, "Status", statuses, status),
        Report::Hashes(hashes, _) => per_endpoint(out, "HashKV", hashes, hash),
        Report::Members(response) if hex => object(out, |o| hex_members(o, response)),
        _ => object(out, |o| response(o, report)),
    }
    out.push("\n");
}

fn response(o: &mut Object<'_>, report: &Report<'_>) {
    match report {
        Report::Range { response, .. } => range(o, response),
        Report::Put(response) => put(o, response),
        Report::Delete(response) => delete(o, response),
        Report::Txn(response) => txn(o, response),
        Report::Watch(response) => watch(o, response),
        // etcd's client embeds the header in the responses for leases.
        Report::LeaseGrant(it) => {
            o.header_fields(it.header).always("ID", it.id).always("TTL", it.ttl);
            o.always("Error", quoted(&it.error));
        }
        Report::LeaseRenewal(it) => {
            o.header_fields(it.header).always("ID", it.id).always("TTL", it.ttl);
        }
        Report::LeaseTtl { response: it, .. } => {
            o.header_fields(it.header).always("id", it.id).always("ttl", it.ttl);
            o.always("granted-ttl", it.granted_ttl).nullable("keys", &it.keys, base64);
        }
        Report::Leases(it) => {
            o.header_fields(it.header);
            array(o.key("leases"), &it.leases, |out, it| out.push(format!("{{\"id\":{}}}", it.id)));
        }
        Report::Members(it) | Report::MemberChange { response: it, .. } => {
            o.header(it.header).objects("members", &it.members, member);
        }
        Report::MemberAdd { response: it, .. } => {
            o.header(it.header).optional("member", it.member.as_ref(), member);
            o.objects("members", &it.members, member);
        }
        Report::Alarms(it) => {
            o.header(it.header).objects("alarms", &it.alarms, |o, it| {
                o.value("memberID", it.member_id).value("alarm", it.alarm);
            });
        }
        Report::Downgrade { response: it, .. } => {
            o.header(it.header).text("version", &it.version);
        }
        Report::Snapshot { status, keys, version } => {
            o.always("hash", status.hash).always("revision", status.revision);
            o.always("totalKey", keys).always("totalSize", status.size);
            if let Some(version) = version {
                o.always("version", quoted(version));
            }
        }
        Report::FileHash(it) => {
            o.always("hash", it.hash).always("hashRevision", it.revision);
            o.always("compactRevision", it.compacted);
        }
        Report::AuthStatus(it) => {
            o.header(it.header).value("enabled", it.enabled);
            o.value("authRevision", it.auth_revision);
        }
        Report::User { response: it, .. } => {
            o.header(it.header).texts("roles", &it.roles);
        }
        Report::Users(it) => {
            o.header(it.header).texts("users", &it.users);
        }
        Report::Role { response: it, .. } => {
            o.header(it.header).objects("perm", &it.perm, |o, it| {
                o.value("permType", it.perm_type);
                o.bytes("key", &it.key).bytes("range_end", &it.range_end);
            });
        }
        Report::Roles(it) => {
            o.header(it.header).texts("roles", &it.roles);
        }
        Report::Done { response, .. } => {
            o.header(response.header);
        }
        // These are arrays.
        Report::Health(_) | Report::Status(..) | Report::Hashes(..) => {}
    }
}

fn key_value(o: &mut Object<'_>, kv: &KeyValue) {
    o.bytes("key", &kv.key)
        .value("create_revision", kv.create_revision)
        .value("mod_revision", kv.mod_revision)
        .value("version", kv.version)
        .bytes("value", &kv.value)
        .value("lease", kv.lease);
}

fn range(o: &mut Object<'_>, it: &RangeResponse) {
    o.header(it.header).objects("kvs", &it.kvs, key_value);
    o.value("more", it.more).value("count", it.count);
}

fn put(o: &mut Object<'_>, it: &PutResponse) {
    o.header(it.header).optional("prev_kv", it.prev_kv.as_ref(), key_value);
}

fn delete(o: &mut Object<'_>, it: &DeleteRangeResponse) {
    o.header(it.header).value("deleted", it.deleted).objects("prev_kvs", &it.prev_kvs, key_value);
}

fn txn(o: &mut Object<'_>, it: &TxnResponse) {
    o.header(it.header).value("succeeded", it.succeeded);
    o.objects("responses", &it.responses, |o, op| {
        o.optional("Response", op.response.as_ref(), |o, response| match response {
            OpResponse::Range(it) => object(o.key("response_range"), |o| range(o, it)),
            OpResponse::Put(it) => object(o.key("response_put"), |o| put(o, it)),
            OpResponse::DeleteRange(it) => {
                object(o.key("response_delete_range"), |o| delete(o, it));
            }
            OpResponse::Txn(it) => object(o.key("response_txn"), |o| txn(o, it)),
        });
    });
}

fn watch(o: &mut Object<'_>, it: &WatchResponse) {
    object(o.key("Header"), |o| {
        o.header_fields(it.header);
    });
    array(o.key("Events"), &it.events, |out, event| {
        object(out, |o| {
            o.value("type", event.r#type).optional("kv", event.kv.as_ref(), key_value);
            o.optional("prev_kv", event.prev_kv.as_ref(), key_value);
        });
    });
    o.always("CompactRevision", it.compact_revision);
    o.always("Canceled", it.canceled).always("Created", it.created);
}

fn member(o: &mut Object<'_>, it: &Member) {
    o.value("ID", it.id).text("name", &it.name);
    o.texts("peerURLs", &it.peer_ur_ls).texts("clientURLs", &it.client_ur_ls);
    o.value("isLearner", it.is_learner);
}

fn hex_members(o: &mut Object<'_>, it: &MembersResponse) {
    fn id(id: u64) -> String {
        format!("\"{id:x}\"")
    }
    let header = it.header.unwrap_or_default();
    object(o.key("header"), |o| {
        o.always("cluster_id", id(header.cluster_id)).always("member_id", id(header.member_id));
        o.always("raft_term", header.raft_term);
    });
    o.objects("members", &it.members, |o, it| {
        o.always("ID", id(it.id)).always("name", quoted(&it.name));
        o.nullable("peerURLs", &it.peer_ur_ls, |url| quoted(url));
        // The last capital is etcdctl 3.5's.
        o.nullable("clientURLS", &it.client_ur_ls, |url| quoted(url));
    });
}

fn health(o: &mut Object<'_>, it: &EndpointHealth) {
    o.text("endpoint", &it.endpoint).always("health", it.error.is_empty());
    o.always("took", quoted(&it.took)).text("error", &it.error);
}

fn status(o: &mut Object<'_>, it: &StatusResponse) {
    o.header(it.header)
        .text("version", &it.version)
        .value("dbSize", it.db_size)
        .value("leader", it.leader)
        .value("raftIndex", it.raft_index)
        .value("raftTerm", it.raft_term)
        .value("raftAppliedIndex", it.raft_applied_index)
        .texts("errors", &it.errors)
        .value("dbSizeInUse", it.db_size_in_use)
        .value("isLearner", it.is_learner)
        .text("storageVersion", &it.storage_version)
        .value("dbSizeQuota", it.db_size_quota)
        .optional("downgradeInfo", it.downgrade_info.as_ref(), |o, it| {
            o.value("enabled", it.enabled).text("targetVersion", &it.target_version);
        });
}

fn hash(o: &mut Object<'_>, it: &HashKvResponse) {
    o.header(it.header).value("hash", it.hash);
    o.value("compact_revision", it.compact_revision).value("hash_revision", it.hash_revision);
}

fn per_endpoint<T>(
    out: &mut Output,
    name: &str,
    responses: &[(String, T)],
    fields: fn(&mut Object<'_>, &T),
) {
    array(out, responses, |out, (endpoint, response)| {
        object(out, |o| {
            o.text("Endpoint", endpoint).optional(name, Some(response), fields);
        });
    });
}

fn quoted(text: &str) -> String {
    let mut quoted = String::new();
    // Writing to memory does not fail.
    let _ = write_string(&mut quoted, text.as_bytes());
    quoted
}

fn base64(bytes: &Bytes) -> String {
    format!("\"{}\"", STANDARD.encode(bytes))
}

fn object(out: &mut Output, fields: impl FnOnce(&mut Object<'_>)) {
    out.push("{");
    fields(&mut Object { out, separator: "" });
    out.push("}");
}

fn array<T>(out: &mut Output, items: &[T], item: impl Fn(&mut Output, &T)) {
    out.push("[");
    for (at, next) in items.iter().enumerate() {
        out.push(if at == 0 { "" } else { "," });
        item(out, next);
    }
    out.push("]");
}

/// The fields of an object. As in Go, most methods omit a zero or empty value.
struct Object<'a> {
    out: &'a mut Output,
    separator: &'static str,
}

impl Object<'_> {
    /// Begins a field. The caller writes its value.
    fn key(&mut self, name: &str) -> &mut Output {
        for part in [std::mem::replace(&mut self.separator, ","), "\"", name, "\":"] {
            self.out.push(part);
        }
        self.out
    }

    fn always(&mut self, name: &str, json: impl Display) -> &mut Self {
        self.key(name).push(json.to_string());
        self
    }

    fn value<T: Copy + Default + Display + PartialEq>(
        &mut self,
        name: &str,
        value: T,
    ) -> &mut Self {
        if value == T::default() { self } else { self.always(name, value) }
    }

    fn text(&mut self, name: &str, text: &str) -> &mut Self {
        if text.is_empty() { self } else { self.always(name, quoted(text)) }
    }

    fn bytes(&mut self, name: &str, bytes: &Bytes) -> &mut Self {
        if bytes.is_empty() { self } else { self.always(name, base64(bytes)) }
    }

    fn texts(&mut self, name: &str, texts: &[String]) -> &mut Self {
        if texts.is_empty() { self } else { self.nullable(name, texts, |text| quoted(text)) }
    }

    /// Writes an array, or `null` if it is empty.
    fn nullable<T>(&mut self, name: &str, items: &[T], json: fn(&T) -> String) -> &mut Self {
        if items.is_empty() {
            return self.always(name, "null");
        }
        array(self.key(name), items, |out, item| out.push(json(item)));
        self
    }

    fn optional<T>(
        &mut self,
        name: &str,
        item: Option<&T>,
        fields: fn(&mut Object<'_>, &T),
    ) -> &mut Self {
        if let Some(item) = item {
            object(self.key(name), |o| fields(o, item));
        }
        self
    }

    fn objects<T>(
        &mut self,
        name: &str,
        items: &[T],
        fields: fn(&mut Object<'_>, &T),
    ) -> &mut Self {
        if !items.is_empty() {
            array(self.key(name), items, |out, item| object(out, |o| fields(o, item)));
        }
        self
    }

    fn header(&mut self, header: Option<ResponseHeader>) -> &mut Self {
        self.optional("header", header.as_ref(), |o, header| {
            o.header_fields(Some(*header));
        })
    }

    fn header_fields(&mut self, header: Option<ResponseHeader>) -> &mut Self {
        let header = header.unwrap_or_default();
        self.value("cluster_id", header.cluster_id).value("member_id", header.member_id);
        self.value("revision", header.revision).value("raft_term", header.raft_term)
    }
}
