//! The parsed responses of one surveyed endpoint.

use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use serde::Deserialize;

use super::metrics::ScrapedMetrics;
use crate::base::http::CallResponse;
use crate::base::transfer::TransferStatus;
use crate::interface::condition::{MemberCondition, OpenAccess};

/// The outcome of querying one URL.
#[derive(Clone, Debug)]
pub(super) struct EndpointResult {
    pub(super) url: String,
    pub(super) outcome: Result<Responses, String>,
}

/// The responses of one URL. Resources that the member does not serve keep their default.
#[derive(Clone, Debug, Default)]
pub(super) struct Responses {
    pub(super) cluster_id: String,
    pub(super) members: Vec<ListedMember>,
    pub(super) vars: DebugVars,
    pub(super) metrics: ScrapedMetrics,
    pub(super) health: HealthBody,
    pub(super) version: VersionBody,
    /// Served only by the leader.
    pub(super) progress: Option<ProgressBody>,
}

/// A member in `/v2/members`.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct ListedMember {
    pub(super) id: String,
    pub(super) name: String,
    #[serde(rename = "peerURLs")]
    pub(super) peer_urls: Vec<String>,
    #[serde(rename = "clientURLs")]
    pub(super) client_urls: Vec<String>,
}

/// `/debug/vars`
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct DebugVars {
    #[serde(rename = "raft.status")]
    pub(super) raft: RaftStatus,
    /// Absent on etcd and on earlier Quorate releases.
    pub(super) quorate: Option<MemberCondition>,
    #[serde(rename = "quorate.openings")]
    pub(super) open_access: Vec<OpenAccess>,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct RaftStatus {
    pub(super) id: String,
    pub(super) term: u64,
    pub(super) commit: u64,
    pub(super) lead: String,
    pub(super) applied: u64,
}

/// `/health`
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct HealthBody {
    pub(super) reason: String,
}

/// `/version`
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct VersionBody {
    pub(super) etcdserver: String,
    pub(super) etcdcluster: String,
}

/// `/quorate/members`
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct ProgressBody {
    pub(super) members: Vec<FollowerStatus>,
}

/// A member, as the leader sees it.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct FollowerStatus {
    pub(super) id: String,
    pub(super) role: String,
    pub(super) behind: Option<u64>,
    pub(super) healthy: bool,
    pub(super) waits_for: String,
    pub(super) transfer: Option<TransferStatus>,
}

impl Responses {
    /// Returns the leader's view of member `id`, if these are the leader's responses.
    pub(super) fn follower(&self, id: &str) -> Option<&FollowerStatus> {
        self.progress.as_ref()?.members.iter().find(|member| member.id == id)
    }

    /// Parses and stores the response for `path`.
    pub(super) fn record(&mut self, path: &str, response: &CallResponse) {
        if let Some(id) = response.header("x-etcd-cluster-id") {
            self.cluster_id = id.to_string();
        }
        match path {
            "/health" => self.health = parse_or_default(response),
            _ if response.status != 200 => {}
            "/v2/members" => self.members = parse_or_default::<MemberListBody>(response).members,
            "/debug/vars" => self.vars = parse_or_default(response),
            "/metrics" => {
                self.metrics = ScrapedMetrics::parse(&String::from_utf8_lossy(&response.body));
            }
            "/version" => self.version = parse_or_default(response),
            _ => self.progress = Some(parse_or_default(response)),
        }
    }
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct MemberListBody {
    members: Vec<ListedMember>,
}

/// A body that does not parse, such as that of an unrelated server, counts as empty.
fn parse_or_default<'a, T: Deserialize<'a> + Default>(response: &'a CallResponse) -> T {
    serde_json::from_slice(&response.body).unwrap_or_default()
}
