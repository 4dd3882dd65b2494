//! What the members of a running cluster have responded to the queries of the check.

use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use serde::Deserialize;

use super::settings::EtcdSettings;
use crate::api::capacity::Capacity;
use crate::api::migration::{MigratingMember, MigrationReport, Software};
use crate::base::http::CallResponse;
use crate::base::http::gate::is_host_refusal;
use crate::base::id::MemberId;
use crate::interface::condition::MemberCondition;
use crate::proto::cluster::Member;
use crate::proto::maintenance::{HashKvResponse, StatusResponse};
use crate::state::cluster::version::Version;

/// The responses of a cluster. A field keeps its default if its query has failed.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Observation {
    /// All members.
    pub members: Vec<ObservedMember>,
    /// Whether v3 auth is enabled.
    pub has_auth: bool,
    /// Whether etcd has refused to validate a downgrade, because one is in progress.
    pub is_downgrading: bool,
    /// The numbers of keys and leases.
    pub keys: Option<KeyCounts>,
    /// The revision at which the voters were asked for their hashes; `None` if they were not.
    pub hashed_revision: Option<i64>,
}

/// The numbers from which the size of a store is estimated.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct KeyCounts {
    /// The current keys.
    pub current: u64,
    /// The keys at the compacted revision.
    pub at_compaction: u64,
    /// The mean length of some keys, in bytes.
    pub key_len: u64,
    /// The leases.
    pub leases: u64,
}

/// The responses of one member.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct ObservedMember {
    /// The member, as the cluster lists it.
    pub listed: Member,
    /// Its status, or why it gave none.
    pub status: Result<StatusResponse, String>,
    /// Its hash at [`Observation::hashed_revision`], if it was asked.
    pub hash: Option<Result<HashKvResponse, String>>,
    vars: ObservedVars,
    /// Whether it has refused an HTTP request as only Quorate does.
    is_quorate_grpc_port: bool,
    compact_revision: Option<i64>,
    pub(super) has_v2_keys: bool,
    /// Whether it reports the cluster version of etcd 2.3 or 3.4.
    pub(super) is_mixed_v2: bool,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
struct ObservedVars {
    cmdline: Vec<String>,
    quorate: Option<MemberCondition>,
    #[serde(rename = "quorate.capacity")]
    capacity: Option<Capacity>,
    #[serde(rename = "quorate.migration")]
    migration: Option<MigrationReport>,
}

impl ObservedMember {
    /// The paths to request from a member's client URL.
    pub const HTTP_PATHS: [&str; 4] = ["/debug/vars", "/metrics", "/v2/keys/", "/version"];

    /// A member with its status, and without other responses.
    pub fn new(listed: Member, status: Result<StatusResponse, String>) -> Self {
        Self {
            listed,
            status,
            hash: None,
            vars: ObservedVars::default(),
            is_quorate_grpc_port: false,
            compact_revision: None,
            has_v2_keys: false,
            is_mixed_v2: false,
        }
    }

    /// Stores the response for one of [`Self::HTTP_PATHS`].
    pub fn record(&mut self, path: &str, response: &CallResponse) {
        let text = String::from_utf8_lossy(&response.body);
        match (path, response.status) {
            (_, 421) => self.is_quorate_grpc_port = !is_host_refusal(response),
            ("/debug/vars", 200) => self.vars = serde_json::from_str(&text).unwrap_or_default(),
            ("/metrics", 200) => {
                let metric = "etcd_debugging_mvcc_compact_revision ";
                let value = text.lines().find_map(|line| line.strip_prefix(metric));
                let value = value.and_then(|value| value.parse::<f64>().ok());
                self.compact_revision = value.map(|value| value as i64);
            }
            ("/v2/keys/", 200) => self.has_v2_keys = text.contains("\"nodes\":[{"),
            ("/version", 200) => {
                let has_version = |version| text.contains(&format!("\"etcdcluster\":\"{version}"));
                self.is_mixed_v2 = has_version("2.3") || has_version("3.4");
            }
            _ => {}
        }
    }

    /// The name, or the ID of a member without one.
    pub fn name(&self) -> String {
        match self.listed.name.as_str() {
            "" => MemberId(self.listed.id).to_string(),
            name => name.into(),
        }
    }

    /// The server that the member runs, if it has responded.
    pub fn software(&self) -> Software {
        match self.status {
            _ if self.vars.quorate.is_some() || self.is_quorate_grpc_port => Software::Quorate,
            Ok(_) => Software::Etcd,
            Err(_) => Software::Unknown,
        }
    }

    /// The report of a Quorate member that is migrating.
    pub const fn migration(&self) -> Option<&MigrationReport> {
        self.vars.migration.as_ref()
    }

    /// The release of an etcd member.
    pub(super) fn etcd_version(&self) -> Option<Version> {
        let status = self.status.as_ref().ok().filter(|_| self.software() == Software::Etcd)?;
        Version::parse(&status.version)
    }

    pub(super) fn etcd_settings(&self) -> Option<EtcdSettings> {
        let is_known = self.software() == Software::Etcd && !self.vars.cmdline.is_empty();
        is_known.then(|| EtcdSettings::reported(&self.name(), &self.vars.cmdline))
    }

    pub(super) const fn capacity(&self) -> Option<&Capacity> {
        self.vars.capacity.as_ref()
    }

    /// Whether the member runs Quorate, but has not said whether it is migrating.
    pub(super) const fn hides_its_state(&self) -> bool {
        self.is_quorate_grpc_port
    }

    fn revision(&self) -> Option<i64> {
        Some(self.status.as_ref().ok()?.header.as_ref()?.revision)
    }
}

impl Observation {
    /// The highest revision that all responding voters have.
    pub fn common_revision(&self) -> Option<i64> {
        let voters = self.members.iter().filter(|member| !member.listed.is_learner);
        voters.filter_map(ObservedMember::revision).min()
    }

    /// The revision up to which the history is compacted; 0 if it is not, or if that is unknown.
    pub fn compact_revision(&self) -> i64 {
        let known = self.members.iter().filter_map(|member| match &member.hash {
            Some(Ok(hash)) => Some(hash.compact_revision),
            _ => member.compact_revision,
        });
        known.max().unwrap_or(0).max(0)
    }

    /// The oldest release among the etcd members.
    pub fn oldest_etcd(&self) -> Option<Version> {
        self.members.iter().filter_map(ObservedMember::etcd_version).min()
    }

    /// Whether `AuthStatus` is harmless. It enters the log, where it makes some patch releases of
    /// etcd 3.4 exit.
    pub fn may_query_auth(&self) -> bool {
        self.members.iter().all(|member| member.status.is_ok())
            && self.oldest_etcd().is_none_or(|oldest| oldest >= Version::new(3, 5, 0))
    }

    /// Whether the v3 API has ever been written to, as far as a client can tell.
    pub(super) fn has_v3_data(&self) -> bool {
        self.has_auth
            || self.common_revision() > Some(1)
            || self.keys.is_some_and(|keys| keys.leases > 0)
    }

    /// The hashes that members have returned.
    pub(super) fn hashes(&self) -> impl Iterator<Item = (&ObservedMember, &HashKvResponse)> {
        self.members
            .iter()
            .filter_map(|member| Some((member, member.hash.as_ref()?.as_ref().ok()?)))
    }

    pub(super) fn hashes_equal_at(&self) -> Option<i64> {
        let voters = self.members.iter().filter(|member| !member.listed.is_learner).count();
        let hashes = self.hashes().map(|(_, hash)| (hash.compact_revision, hash.hash));
        let hashes: Vec<(i64, u32)> = hashes.collect();
        let are_equal = hashes.len() == voters && hashes.windows(2).all(|two| two[0] == two[1]);
        self.hashed_revision.filter(|_| are_equal && voters > 1)
    }

    pub(super) fn migrating_members(&self) -> Vec<MigratingMember> {
        let reports: Vec<_> = self.members.iter().filter_map(ObservedMember::migration).collect();
        let describe = |member: &ObservedMember| {
            let id = MemberId(member.listed.id).to_string();
            let status = member.status.as_ref().ok();
            let (software, version) = match (member.software(), &member.vars.quorate, status) {
                (software, Some(condition), _) => (software, condition.version.clone()),
                (Software::Etcd, _, Some(status)) => (Software::Etcd, status.version.clone()),
                (Software::Quorate, ..) => (Software::Quorate, String::new()),
                _ => MigrationReport::software_of(&reports, &id),
            };
            MigratingMember {
                id,
                name: member.name(),
                software,
                version,
                is_leader: status.is_some_and(|status| status.leader == member.listed.id),
                is_learner: member.listed.is_learner,
                responds: status.is_some(),
                hash_match: member.migration().and_then(|report| report.hash_match.clone()),
            }
        };
        let mut members: Vec<MigratingMember> = self.members.iter().map(describe).collect();
        members.sort_by(|a, b| (&a.name, &a.id).cmp(&(&b.name, &b.id)));
        members
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::discovery_service::to_response;
    use crate::api::router::refuse_on_grpc_port;
    use crate::base::http::reply;

    #[test]
    fn grpc_port_is_told_from_a_host_whitelist() {
        let is_grpc_port = |reply| {
            let mut member = ObservedMember::new(Member::default(), Err(String::new()));
            member.record("/version", &to_response(reply));
            member.is_quorate_grpc_port
        };
        assert!(is_grpc_port(refuse_on_grpc_port()));
        assert!(!is_grpc_port(reply::text(421, String::from("the host is not listed"))));
    }
}
