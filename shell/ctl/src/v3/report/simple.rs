//! `-w simple`: plain lines.

use quorate_core::proto::auth::{PermissionType, RoleGetResponse};
use quorate_core::proto::kv::{
    DeleteRangeResponse, KeyValue, OpResponse, PutResponse, TxnResponse,
};
use quorate_core::proto::lease::LeaseTimeToLiveResponse;

use super::output::Output;
use super::table::Table;
use super::{EndpointHealth, Report, alarm_name, event_name};
use crate::v3::key_range::{OPEN_END, prefix_end};

pub(super) fn print(out: &mut Output, report: &Report<'_>, hex: bool) {
    let mut keys = KeyPrinter { out, hex };
    match report {
        Report::Range { response, values_only: true } => {
            response.kvs.iter().for_each(|kv| keys.bytes(&kv.value));
        }
        Report::Range { response, .. } => keys.pairs(&response.kvs),
        Report::Put(response) => keys.put(response),
        Report::Delete(response) => keys.delete(response),
        Report::Txn(response) => keys.txn(response),
        Report::Watch(response) => {
            for event in &response.events {
                keys.out.line(event_name(event));
                keys.pairs(event.prev_kv.iter().chain(&event.kv));
            }
        }
        Report::LeaseGrant(lease) => {
            out.line(format!("lease {:016x} granted with TTL({}s)", lease.id, lease.ttl));
        }
        Report::LeaseRenewal(lease) => {
            out.line(format!("lease {:016x} keepalived with TTL({})", lease.id, lease.ttl));
        }
        Report::LeaseTtl { response, with_keys } => lease_ttl(out, response, *with_keys),
        Report::Leases(response) => {
            out.line(format!("found {} leases", response.leases.len()));
            response.leases.iter().for_each(|lease| out.line(format!("{:016x}", lease.id)));
        }
        Report::Members(_)
        | Report::Status(..)
        | Report::Hashes(..)
        | Report::Snapshot { .. }
        | Report::FileHash(_) => {
            let rows = Table::of(report).map(|table| table.rows).unwrap_or_default();
            rows.iter().for_each(|row| out.line(row.join(", ")));
        }
        Report::MemberAdd { summary, .. }
        | Report::MemberChange { summary, .. }
        | Report::Downgrade { summary, .. } => out.line(summary),
        Report::Done { summary, .. } => out.line(summary),
        Report::Health(checks) => checks.iter().for_each(|check| health(out, check)),
        Report::Alarms(response) => {
            for alarm in &response.alarms {
                let member = match alarm.member_id {
                    0 => String::new(),
                    id => format!("memberID:{id} "),
                };
                out.line(format!("{member}alarm:{} ", alarm_name(alarm)));
            }
        }
        Report::AuthStatus(status) => {
            out.line(format!("Authentication Status: {}", status.enabled));
            out.line(format!("AuthRevision: {}", status.auth_revision));
        }
        Report::User { name, response } => {
            out.push(format!("User: {name}\nRoles:"));
            response.roles.iter().for_each(|role| out.push(format!(" {role}")));
            out.push("\n");
        }
        Report::Users(response) => response.users.iter().for_each(|user| out.line(user)),
        Report::Role { name, response } => role(out, name, response),
        Report::Roles(response) => response.roles.iter().for_each(|role| out.line(role)),
    }
}

/// Prints keys and values, each on its own line.
struct KeyPrinter<'a> {
    out: &'a mut Output,
    hex: bool,
}

impl KeyPrinter<'_> {
    fn bytes(&mut self, bytes: &[u8]) {
        if !self.hex {
            return self.out.line(bytes);
        }
        let digit = |nibble: u8| b"0123456789abcdef"[usize::from(nibble)];
        let escape = |byte: &u8| [b'\\', b'x', digit(byte >> 4), digit(byte & 15)];
        self.out.line(bytes.iter().flat_map(escape).collect::<Vec<_>>());
    }

    fn pairs<'a>(&mut self, kvs: impl IntoIterator<Item = &'a KeyValue>) {
        for kv in kvs {
            self.bytes(&kv.key);
            self.bytes(&kv.value);
        }
    }

    fn put(&mut self, response: &PutResponse) {
        self.out.line("OK");
        self.pairs(&response.prev_kv);
    }

    fn delete(&mut self, response: &DeleteRangeResponse) {
        self.out.line(response.deleted.to_string());
        self.pairs(&response.prev_kvs);
    }

    fn txn(&mut self, response: &TxnResponse) {
        self.out.line(if response.succeeded { "SUCCESS" } else { "FAILURE" });
        for response in response.responses.iter().filter_map(|op| op.response.as_ref()) {
            self.out.line("");
            match response {
                OpResponse::Range(range) => self.pairs(&range.kvs),
                OpResponse::Put(put) => self.put(put),
                OpResponse::DeleteRange(delete) => self.delete(delete),
                OpResponse::Txn(txn) => self.txn(txn),
            }
        }
    }
}

fn lease_ttl(out: &mut Output, lease: &LeaseTimeToLiveResponse, with_keys: bool) {
    let LeaseTimeToLiveResponse { id, ttl, granted_ttl, keys, .. } = lease;
    if (*granted_ttl, *ttl) == (0, -1) {
        return out.line(format!("lease {id:016x} already expired"));
    }
    out.push(format!("lease {id:016x} granted with TTL({granted_ttl}s), remaining({ttl}s)"));
    if with_keys {
        out.push([b", attached keys([", &keys.join(&b' ')[..], b"])"].concat());
    }
    out.push("\n");
}

fn health(out: &mut Output, EndpointHealth { endpoint, took, error }: &EndpointHealth) {
    if error.is_empty() {
        out.line(format!("{endpoint} is healthy: successfully committed proposal: took = {took}"));
    } else {
        out.console
            .eprint(format!("{endpoint} is unhealthy: failed to commit proposal: {error}\n"));
    }
}

fn role(out: &mut Output, name: &str, response: &RoleGetResponse) {
    out.line(format!("Role {name}"));
    let sections = [("KV Read:", PermissionType::Write), ("KV Write:", PermissionType::Read)];
    for (heading, excluded) in sections {
        out.line(heading);
        for permission in response.perm.iter().filter(|it| it.perm_type() != excluded) {
            let (key, end) = (&permission.key[..], &permission.range_end[..]);
            out.push(match end {
                [] => [b"\t", key].concat(),
                OPEN_END => [b"\t[", key, b", <open ended>"].concat(),
                _ => [b"\t[", key, b", ", end, b")"].concat(),
            });
            if !key.is_empty() && prefix_end(key) == end {
                out.push([b" (prefix ", key, b")"].concat());
            }
            out.push("\n");
        }
    }
}
