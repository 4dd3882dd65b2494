//! What was found out about a start, for people and for programs.

use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use serde::Serialize;

use crate::base::dns::{DnsQuery, DnsRecords, DnsResult, SrvRecord};
use crate::base::error::Refusal;
use crate::base::note::Note;
use crate::config::Config;
use crate::storage::disk_state::DiskState;

/// What a start would do.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum StartDecision {
    /// Go on as the member in the data directory.
    Restart,
    /// Form a new cluster. If the others on its list have just formed it, take its place there.
    Form,
    /// Join a running cluster.
    Join,
    /// Register with a discovery service, and form the cluster once all members have registered.
    Register,
    /// Forward requests to a cluster, without being a member.
    Proxy,
    /// Go on alone with the data of the directory, because of `-force-new-cluster`.
    Force,
    /// Wait for other members, or for their list.
    Wait,
    /// Refuse to start.
    Refuse,
}

/// What was found out. Texts that are unknown are empty.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Findings {
    /// The decision.
    pub decision: Option<StartDecision>,
    /// Why it was taken.
    pub reason: String,
    /// The cause of a refusal, as the start would print it.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub refusal: String,
    /// The remedies of a refusal.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub hints: Vec<String>,
    /// The name of the member.
    pub name: String,
    /// Its ID.
    pub member: String,
    /// The ID of its cluster.
    pub cluster: String,
    /// The data directory.
    pub data_dir: String,
    /// What the directory holds.
    pub data: String,
    /// What was looked up in DNS.
    pub lookups: Vec<DnsLookup>,
    /// The members that have registered with the discovery service, in order.
    pub registered: Vec<String>,
    /// The other members.
    pub peers: Vec<PeerReport>,
    #[serde(skip)]
    observed: ObservedStart,
}

/// What the notes of the start have said.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct ObservedStart {
    formed: bool,
    joined: bool,
    forced: bool,
    /// Why it becomes a proxy, if it does.
    proxy: Option<&'static str>,
    /// Whether the proxy has found members, or none has answered.
    has_polled: bool,
}

/// A query to DNS.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct DnsLookup {
    /// The name.
    pub name: String,
    /// The records.
    pub records: Vec<String>,
    /// Why there are none.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub problem: String,
}

/// Another member of the cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct PeerReport {
    /// Its name and ID.
    pub name: String,
    /// The peer URL that was asked.
    pub url: String,
    /// Why it gave no usable answer.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub problem: String,
    /// The version of etcd's API that it reports.
    pub version: String,
    /// Whether it is a member of Quorate.
    pub is_quorate: bool,
    /// The ID of its cluster.
    pub cluster: String,
    /// Whether its cluster has not formed yet.
    pub is_forming: bool,
    /// The members that it knows.
    pub members: Vec<String>,
    /// Its certificate: the subject, the names and the end of its validity. The driver fills this in.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub certificate: String,
}

impl Findings {
    /// Nothing is known yet but the settings.
    pub(super) fn new(config: &Config) -> Self {
        Self::empty(config.name.clone(), config.data_dir.clone())
    }

    /// The settings themselves are refused.
    pub fn refused(refusal: Refusal) -> Self {
        let mut findings = Self::empty(String::new(), String::new());
        findings.refuse(refusal);
        findings
    }

    fn empty(name: String, data_dir: String) -> Self {
        Self {
            decision: None,
            reason: String::new(),
            refusal: String::new(),
            hints: Vec::new(),
            name,
            member: String::new(),
            cluster: String::new(),
            data_dir,
            data: String::new(),
            lookups: Vec::new(),
            registered: Vec::new(),
            peers: Vec::new(),
            observed: ObservedStart::default(),
        }
    }

    /// Whether the start would go on, at once or once others are there.
    pub fn would_start(&self) -> bool {
        self.decision != Some(StartDecision::Refuse)
    }

    pub(super) fn refuse(&mut self, refusal: Refusal) {
        self.decision = Some(StartDecision::Refuse);
        (self.refusal, self.hints) = (refusal.message, refusal.hints);
    }

    pub(super) fn set_identity(&mut self, member: String, cluster: String) {
        (self.member, self.cluster) = (member, cluster);
    }

    pub(super) fn set_disk_state(&mut self, disk: &DiskState) {
        self.data = match disk {
            DiskState::Empty => "no member yet".to_string(),
            DiskState::Member => "a member".to_string(),
            DiskState::Proxy => "a proxy".to_string(),
            DiskState::Etcd(entries) => format!("data of etcd: {}", entries.join(", ")),
            DiskState::Foreign(entries) => {
                format!("files of another program: {}", entries.join(", "))
            }
        };
    }

    pub(super) fn record_lookup(&mut self, query: &DnsQuery, answer: &DnsResult) {
        let (DnsQuery::Addresses(name) | DnsQuery::Services(name)) = query;
        let (records, problem) = match answer {
            Ok(DnsRecords::Addresses(found)) => {
                (found.iter().map(|address| address.to_string()).collect(), String::new())
            }
            Ok(DnsRecords::Services(found)) => {
                let record = |it: &SrvRecord| format!("{}:{}", it.target, it.port);
                (found.iter().map(record).collect(), String::new())
            }
            Err(failure) => (Vec::new(), failure.to_string()),
        };
        let lookup = DnsLookup { name: name.to_string(), records, problem };
        self.lookups.retain(|known| known.name != lookup.name);
        self.lookups.push(lookup);
    }

    pub(super) fn note(&mut self, note: &Note) {
        match note {
            Note::BootDecided { member, cluster, .. } => {
                self.set_identity(member.to_string(), cluster.to_string());
            }
            Note::Formed => self.observed.formed = true,
            Note::Joined => self.observed.joined = true,
            Note::Forced { .. } => self.observed.forced = true,
            Note::ProxyAgain { .. } => {
                self.observed.proxy = Some("its data directory was that of a proxy before");
            }
            Note::DiscoveryFull => {
                self.observed.proxy = Some("the cluster of its discovery token is full");
            }
            Note::ProxyEndpoints { .. } | Note::ProxySilence { .. } | Note::ProxyMisled { .. } => {
                self.observed.has_polled = true;
            }
            Note::Discovered { registered, .. } => self.registered.clone_from(registered),
            _ => {}
        }
    }

    /// The node forwards requests.
    pub(super) fn mark_proxy(&mut self) {
        self.observed.proxy.get_or_insert("-proxy asks for that");
    }

    /// Whether the decision is known once the node has started. A proxy still asks for the members.
    pub(super) const fn is_conclusive(&self) -> bool {
        self.observed.proxy.is_none() || self.observed.has_polled
    }

    /// The start has come to its end, or `is_waiting` for others.
    pub(super) fn conclude(&mut self, is_waiting: bool) {
        const EMPTY_DIR: &str = "its data directory holds no member";
        let ObservedStart { formed, joined, forced, proxy, .. } = self.observed;
        let (decision, reason) = if let Some(reason) = proxy {
            (StartDecision::Proxy, reason.into())
        } else if is_waiting {
            (StartDecision::Wait, format!("{EMPTY_DIR}, and others are missing"))
        } else if forced {
            (StartDecision::Force, "-force-new-cluster asks for that".into())
        } else if joined {
            (StartDecision::Join, format!("{EMPTY_DIR}, and the cluster has a place for it"))
        } else if formed {
            (StartDecision::Form, format!("{EMPTY_DIR}, and all members on its list are ready"))
        } else {
            let reason = "its data directory holds it. The flags for a first start do not count";
            (StartDecision::Restart, reason.into())
        };
        (self.decision, self.reason) = (Some(decision), reason);
    }

    /// The other members no longer list this one.
    pub(super) fn mark_removed(&mut self) {
        if self.decision == Some(StartDecision::Restart) {
            self.hints = Vec::from([
                "the cluster has removed this member, so it would stop by itself".into(),
                "to use the machine again, remove the data directory, and add it as a new member"
                    .into(),
            ]);
        }
    }

    /// The node would register with a discovery service.
    pub(super) fn register(&mut self) {
        self.decision = Some(StartDecision::Register);
        self.reason = "its data directory holds no member, and the token has a place".into();
    }
}
