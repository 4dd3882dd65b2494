//! What one URL has answered.

use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use serde::Deserialize;

use super::metrics::Metrics;
use crate::base::http::Answer;
use crate::base::transfer::TransferStatus;
use crate::interface::condition::{Condition, Opening};

/// The answers of one URL. What a member does not serve is empty.
#[derive(Clone, Debug, Default)]
pub(super) struct Said {
    pub(super) cluster_id: String,
    pub(super) members: Vec<Listed>,
    pub(super) vars: Vars,
    pub(super) metrics: Metrics,
    pub(super) health: Health,
    pub(super) version: Version,
    /// Only the leader has it.
    pub(super) progress: Option<Progress>,
}

/// A member in `/v2/members`.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Listed {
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
pub(super) struct Vars {
    #[serde(rename = "raft.status")]
    pub(super) raft: Raft,
    /// Members of etcd and of earlier releases do not have it.
    pub(super) quorate: Option<Condition>,
    #[serde(rename = "quorate.openings")]
    pub(super) openings: Vec<Opening>,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Raft {
    pub(super) id: String,
    pub(super) term: u64,
    pub(super) commit: u64,
    pub(super) lead: String,
    pub(super) applied: u64,
}

/// `/health`
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct Health {
    pub(super) reason: String,
}

/// `/version`
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct Version {
    pub(super) etcdserver: String,
    pub(super) etcdcluster: String,
}

/// `/quorate/members`
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Progress {
    pub(super) members: Vec<Followed>,
}

/// A member, as the leader sees it.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Followed {
    pub(super) id: String,
    pub(super) role: String,
    pub(super) behind: Option<u64>,
    pub(super) healthy: bool,
    pub(super) waits_for: String,
    pub(super) transfer: Option<TransferStatus>,
}

impl Said {
    /// A member as this one sees it, if this one leads.
    pub(super) fn followed(&self, id: &str) -> Option<&Followed> {
        self.progress.as_ref()?.members.iter().find(|member| member.id == id)
    }

    /// Takes the answer for `path` into account.
    pub(super) fn take(&mut self, path: &str, answer: &Answer) {
        if let Some(id) = answer.header("x-etcd-cluster-id") {
            self.cluster_id = id.to_string();
        }
        if path == "/health" {
            self.health = read(answer);
            return;
        }
        if answer.status != 200 {
            return;
        }
        match path {
            "/v2/members" => self.members = read::<List>(answer).members,
            "/debug/vars" => self.vars = read(answer),
            "/metrics" => self.metrics = Metrics::parse(&String::from_utf8_lossy(&answer.body)),
            "/version" => self.version = read(answer),
            _ => self.progress = Some(read(answer)),
        }
    }
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct List {
    members: Vec<Listed>,
}

/// What another program answers is as good as nothing.
fn read<'a, T: Deserialize<'a> + Default>(answer: &'a Answer) -> T {
    serde_json::from_slice(&answer.body).unwrap_or_default()
}
