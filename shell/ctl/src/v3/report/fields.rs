//! `-w fields`: one `"Name" : value` line for each field.

use std::fmt::Display;

use quorate_core::proto::ResponseHeader;
use quorate_core::proto::auth::PermissionType;
use quorate_core::proto::cluster::Member;
use quorate_core::proto::kv::{
    DeleteRangeResponse, KeyValue, OpResponse, PutResponse, RangeResponse, TxnResponse,
};
use quorate_core::proto::maintenance::StatusResponse;

use super::output::Output;
use super::{Layout, Report, alarm_name, event_name};
use crate::v3::go::quote;

/// Prints a report. Returns `None` if it has no such format.
pub(super) fn print(out: &mut Output, report: &Report<'_>) -> Option<()> {
    let fields = &mut Fields(out);
    match report {
        Report::Range { response, .. } => fields.range(response),
        Report::Put(response) => fields.put(response),
        Report::Delete(response) => fields.delete(response),
        Report::Txn(response) => fields.txn(response),
        Report::Watch(response) => {
            fields.header(response.header);
            for event in &response.events {
                fields.value("Type", event_name(event));
                fields.pairs("Prev", &event.prev_kv).pairs("", &event.kv);
            }
            fields
        }
        Report::LeaseGrant(it) => fields.header(it.header).value("ID", it.id).value("TTL", it.ttl),
        Report::LeaseRenewal(it) => {
            fields.header(it.header).value("ID", it.id).value("TTL", it.ttl)
        }
        Report::LeaseTtl { response: it, .. } => {
            fields.header(it.header).value("ID", it.id).value("TTL", it.ttl);
            fields.value("GrantedTTL", it.granted_ttl).texts("Key", &it.keys)
        }
        Report::Leases(it) => {
            it.leases.iter().fold(fields.header(it.header), |all, lease| all.value("ID", lease.id))
        }
        Report::Members(it) => it.members.iter().fold(fields.header(it.header), Fields::member),
        Report::Health(checks) => checks.iter().fold(fields, |all, it| {
            all.text("Endpoint", &it.endpoint).value("Health", it.error.is_empty());
            all.value("Took", &it.took).value("Error", &it.error).blank_line()
        }),
        Report::Status(statuses, layout) => statuses
            .iter()
            .fold(fields, |all, (endpoint, status)| all.status(endpoint, status, *layout)),
        Report::Hashes(hashes, layout) => hashes.iter().fold(fields, |all, (endpoint, it)| {
            all.header(it.header).text("Endpoint", endpoint).value("Hash", it.hash);
            if *layout == Layout::Etcd36 {
                all.value("HashRevision", it.hash_revision);
            }
            all.blank_line()
        }),
        Report::Alarms(it) => it.alarms.iter().fold(fields.header(it.header), |all, alarm| {
            all.value("MemberID", alarm.member_id);
            all.value("AlarmType", alarm_name(alarm)).blank_line()
        }),
        Report::Snapshot { status, keys, version } => {
            fields.value("Hash", status.hash).value("Revision", status.revision);
            fields.value("Keys", keys).value("Size", status.size);
            version.iter().fold(fields, |all, version| all.value("Version", version))
        }
        Report::FileHash(it) => {
            fields.value("Hash", it.hash).value("Hash revision", it.revision);
            fields.value("Compact revision", it.compacted)
        }
        Report::Role { response, .. } => {
            response.perm.iter().fold(fields.header(response.header), |all, it| {
                // etcdctl prints two spaces before the type.
                let name = match it.perm_type() {
                    PermissionType::Read => " READ",
                    PermissionType::Write => " WRITE",
                    PermissionType::Readwrite => " READWRITE",
                };
                all.value("PermType", name).text("Key", &it.key).text("RangeEnd", &it.range_end)
            })
        }
        Report::Roles(it) => {
            fields.header(it.header).0.push("\"Roles\" :");
            it.roles.iter().for_each(|role| fields.0.push(format!(" {}", quote(role.as_bytes()))));
            fields.blank_line()
        }
        Report::Done { response, .. } => fields.header(response.header),
        Report::MemberAdd { .. }
        | Report::MemberChange { .. }
        | Report::Downgrade { .. }
        | Report::AuthStatus(_)
        | Report::User { .. }
        | Report::Users(_) => return None,
    };
    Some(())
}

struct Fields<'a>(&'a mut Output);

impl Fields<'_> {
    fn value(&mut self, name: impl Display, value: impl Display) -> &mut Self {
        self.0.line(format!("\"{name}\" : {value}"));
        self
    }

    fn text(&mut self, name: impl Display, text: impl AsRef<[u8]>) -> &mut Self {
        self.value(name, quote(text.as_ref()))
    }

    fn texts(&mut self, name: &str, texts: &[impl AsRef<[u8]>]) -> &mut Self {
        texts.iter().fold(self, |all, text| all.text(name, text))
    }

    fn blank_line(&mut self) -> &mut Self {
        self.0.line("");
        self
    }

    fn header(&mut self, header: Option<ResponseHeader>) -> &mut Self {
        let header = header.unwrap_or_default();
        self.value("ClusterID", header.cluster_id).value("MemberID", header.member_id);
        self.value("Revision", header.revision).value("RaftTerm", header.raft_term)
    }

    fn pairs<'a>(
        &mut self,
        prefix: &str,
        kvs: impl IntoIterator<Item = &'a KeyValue>,
    ) -> &mut Self {
        for kv in kvs {
            self.text(format_args!("{prefix}Key"), &kv.key)
                .value(format_args!("{prefix}CreateRevision"), kv.create_revision)
                .value(format_args!("{prefix}ModRevision"), kv.mod_revision)
                .value(format_args!("{prefix}Version"), kv.version)
                .text(format_args!("{prefix}Value"), &kv.value)
                .value(format_args!("{prefix}Lease"), kv.lease);
        }
        self
    }

    fn range(&mut self, it: &RangeResponse) -> &mut Self {
        self.header(it.header).pairs("", &it.kvs).value("More", it.more).value("Count", it.count)
    }

    fn put(&mut self, it: &PutResponse) -> &mut Self {
        self.header(it.header).pairs("Prev", &it.prev_kv)
    }

    fn delete(&mut self, it: &DeleteRangeResponse) -> &mut Self {
        self.header(it.header).value("Deleted", it.deleted).pairs("Prev", &it.prev_kvs)
    }

    fn txn(&mut self, it: &TxnResponse) -> &mut Self {
        self.header(it.header).value("Succeeded", it.succeeded);
        let responses = it.responses.iter().filter_map(|op| op.response.as_ref());
        responses.fold(self, |all, response| match response {
            OpResponse::Range(range) => all.range(range),
            OpResponse::Put(put) => all.put(put),
            OpResponse::DeleteRange(delete) => all.delete(delete),
            OpResponse::Txn(txn) => all.txn(txn),
        })
    }

    fn member(&mut self, it: &Member) -> &mut Self {
        self.value("ID", it.id).text("Name", &it.name);
        self.texts("PeerURL", &it.peer_ur_ls).texts("ClientURL", &it.client_ur_ls);
        self.value("IsLearner", it.is_learner).blank_line()
    }

    fn status(&mut self, endpoint: &str, it: &StatusResponse, layout: Layout) -> &mut Self {
        self.header(it.header).text("Version", &it.version);
        match layout {
            Layout::Etcd35 => self.value("DBSize", it.db_size),
            Layout::Etcd36 => self
                .text("StorageVersion", &it.storage_version)
                .value("DBSize", it.db_size)
                .value("DBSizeInUse", it.db_size_in_use)
                .value("DBSizeQuota", it.db_size_quota),
        };
        self.value("Leader", it.leader)
            .value("IsLearner", it.is_learner)
            .value("RaftIndex", it.raft_index)
            .value("RaftTerm", it.raft_term)
            .value("RaftAppliedIndex", it.raft_applied_index)
            .value("Errors", format_args!("[{}]", it.errors.join(" ")))
            .text("Endpoint", endpoint);
        if layout == Layout::Etcd36 {
            let downgrade = it.downgrade_info.clone().unwrap_or_default();
            self.text("DowngradeTargetVersion", &downgrade.target_version);
            self.value("DowngradeEnabled", downgrade.enabled);
        }
        self.blank_line()
    }
}
