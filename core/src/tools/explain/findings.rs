//! The report of `quorate explain`, which is printed as text or as JSON.

use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use serde::Serialize;

use super::stricter::{EarlierRole, StricterRule};
use crate::base::corruption::CheckEvent;
use crate::base::decision::{Decision, WaitCause};
use crate::base::dns::{DnsQuery, DnsRecords, DnsResult, SrvRecord};
use crate::base::error::Refusal;
use crate::base::id::{ClusterId, MemberId};
use crate::base::note::Note;
use crate::base::repair::RepairEvent;
use crate::node::boot::BootWait;
use crate::storage::disk_state::DiskState;

/// What a start would do.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum StartDecision {
    /// Restart as the member in the data directory, or as the one that etcd's tools restored there.
    Restart,
    /// Form a new cluster, or start as a late member if the listed peers have just formed it.
    Form,
    /// Join a running cluster.
    Join,
    /// Register with a discovery service, and form the cluster once all members have registered.
    Register,
    /// Forward requests to a cluster, without being a member.
    Proxy,
    /// Restart as a single-member cluster, because of `-force-new-cluster`.
    Force,
    /// Wait for other members, or for the initial member list.
    Wait,
    /// Refuse to start.
    Refuse,
}

/// The findings of a dry run. Unknown strings are empty.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Findings {
    /// The decision.
    pub decision: Option<StartDecision>,
    /// The reason for the decision.
    pub reason: String,
    /// The cause of a refusal, as the start would print it.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub refusal: String,
    /// The remedies of a refusal.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub hints: Vec<String>,
    /// The name of the member.
    pub name: String,
    /// The member ID.
    pub member: String,
    /// The cluster ID.
    pub cluster: String,
    /// The data directory.
    pub data_dir: String,
    /// A description of the directory's contents.
    pub data: String,
    /// Whether the member runs on the directory, so that the findings are for its next start.
    pub is_running: bool,
    /// The DNS lookups and their results.
    pub lookups: Vec<DnsLookup>,
    /// The members that have registered with the discovery service, in order.
    pub registered: Vec<String>,
    /// The other members.
    pub peers: Vec<PeerReport>,
    /// The rules that may lock out clients which an earlier release has served.
    pub stricter: Vec<StricterRule>,
    #[serde(skip)]
    pub(super) observed: ObservedStart,
    /// What follows from a change of the peer URLs in the flags.
    #[serde(skip)]
    move_hint: Option<String>,
    /// The member's client URL, if the member runs, or may run because a port is unavailable.
    #[serde(skip)]
    pub(super) status_url: Option<String>,
}

/// The state of the node when the dry run ends.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum BootState {
    Started,
    /// The node is still waiting for its peers.
    Waiting,
    /// The node is about to change the data of another server.
    Writing,
}

/// The facts that the node has reported.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct ObservedStart {
    /// The last decision. A restart that has no peer to ask needs none.
    pub(super) decision: Option<Decision>,
    /// Whether the start would form its cluster without a confirmation from its peers.
    pub(super) asks_no_peer: bool,
    pub(super) takes_over: bool,
    pub(super) has_etcd_data: bool,
    /// Whether `-migrate-from-etcd` is set.
    pub(super) migrates: bool,
    /// Whether the start is that of `quorate join`.
    pub(super) has_endpoints: bool,
    pub(super) is_beside_etcd: bool,
    /// Whether a file has seemed damaged or missing.
    pub(super) has_unusable_file: bool,
    pub(super) earlier_role: EarlierRole,
    pub(super) member: Option<MemberId>,
    /// Why the node becomes a proxy, if it does.
    proxy: Option<&'static str>,
    /// Whether the proxy has completed a poll of the members, successful or not.
    has_polled: bool,
}

/// A DNS lookup and its result.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct DnsLookup {
    /// The name that was queried.
    pub name: String,
    /// The records.
    pub records: Vec<String>,
    /// Why there are no records.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub problem: String,
}

/// Another member of the cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct PeerReport {
    /// The peer's name and ID.
    pub name: String,
    /// The peer URL that was queried.
    pub url: String,
    /// Why the peer gave no usable response.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub problem: String,
    /// The etcd version that the peer reports.
    pub version: String,
    /// Whether the peer runs Quorate.
    pub is_quorate: bool,
    /// The peer's cluster ID.
    pub cluster: String,
    /// Whether the peer is still waiting to form its cluster.
    pub is_forming: bool,
    /// The members that the peer knows.
    pub members: Vec<String>,
    /// The subject, names and expiry time of the peer's certificate. The driver fills this in.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub certificate: String,
}

impl Findings {
    /// The findings if the settings themselves are invalid.
    pub fn refused(refusal: Refusal) -> Self {
        let mut findings = Self::empty(String::new(), String::new());
        findings.refuse(refusal);
        findings
    }

    pub(super) fn empty(name: String, data_dir: String) -> Self {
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
            is_running: false,
            lookups: Vec::new(),
            registered: Vec::new(),
            peers: Vec::new(),
            stricter: Vec::new(),
            observed: ObservedStart::default(),
            move_hint: None,
            status_url: None,
        }
    }

    /// Whether the start would succeed, at once or when the peers are up.
    pub fn would_start(&self) -> bool {
        self.decision != Some(StartDecision::Refuse)
    }

    pub(super) fn refuse(&mut self, refusal: Refusal) {
        self.decision = Some(StartDecision::Refuse);
        self.refusal = refusal.message;
        self.hints = refusal.hints;
    }

    pub(super) fn set_identity(&mut self, member: MemberId, cluster: ClusterId) {
        self.observed.member = Some(member);
        self.member = member.to_string();
        self.cluster = cluster.to_string();
    }

    pub(super) fn set_disk_state(&mut self, disk: &DiskState) {
        self.observed.has_etcd_data = matches!(disk, DiskState::Etcd(_));
        self.observed.earlier_role = match disk {
            DiskState::Member => EarlierRole::Member,
            DiskState::Proxy => EarlierRole::Proxy,
            _ => EarlierRole::None,
        };
        self.data = match disk {
            DiskState::Empty => "no member yet".to_string(),
            DiskState::Member => "a member".to_string(),
            DiskState::Proxy => "a proxy".to_string(),
            DiskState::Etcd(entries) => format!("data of etcd: {}", entries.join(", ")),
            DiskState::Foreign(entries) => {
                format!("no member yet; other files are left alone: {}", entries.join(", "))
            }
        };
    }

    pub(super) fn record_lookup(&mut self, query: &DnsQuery, answer: &DnsResult) {
        let (DnsQuery::Addresses(name) | DnsQuery::Services(name)) = query;
        let mut lookup = DnsLookup { name: name.to_string(), ..DnsLookup::default() };
        match answer {
            Ok(DnsRecords::Addresses(found)) => {
                lookup.records = found.iter().map(|address| address.to_string()).collect();
            }
            Ok(DnsRecords::Services(found)) => {
                let describe = |record: &SrvRecord| format!("{}:{}", record.target, record.port);
                lookup.records = found.iter().map(describe).collect();
            }
            Err(failure) => lookup.problem = failure.to_string(),
        }
        self.lookups.retain(|known| known.name != lookup.name);
        self.lookups.push(lookup);
    }

    pub(super) fn observe_note(&mut self, note: &Note) {
        match note {
            Note::BootDecided { member, cluster, .. } => self.set_identity(*member, *cluster),
            Note::TakingOver { revision, kept_as, .. } => {
                let state = if self.observed.migrates {
                    "has etcd's data"
                } else {
                    "is fresh from a restore"
                };
                self.mark_takeover(format!(
                    "its data directory {state} at revision {revision}. etcd's files would \
                     be kept as {kept_as}"
                ));
            }
            Note::CorruptionCheck(CheckEvent::Repair(
                RepairEvent::Waiting { cause } | RepairEvent::Reset { cause },
            )) => {
                self.decision = Some(StartDecision::Restart);
                self.observed.has_unusable_file = true;
                self.reason = format!("its peers would first have to repair it: {cause}");
            }
            // The repair would write files, so this is as far as the start can be followed.
            Note::CorruptionCheck(CheckEvent::Repair(RepairEvent::Repaired { path }))
                if self.decision.is_none() =>
            {
                self.decision = Some(StartDecision::Restart);
                self.observed.has_unusable_file = true;
                self.reason = format!("it would first rebuild its damaged file {path}");
            }
            Note::WaitingToJoin { missing } => {
                self.hints =
                    missing.iter().map(|(peer, cause)| format!("{peer}: {cause}")).collect();
            }
            Note::PeerUrlsDiffer(mismatch) => self.move_hint = Some(mismatch.to_string()),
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

    pub(super) fn mark_takeover(&mut self, reason: String) {
        self.observed.takes_over = true;
        self.decision = Some(StartDecision::Restart);
        self.reason = reason;
    }

    /// Records that the node runs as a proxy.
    pub(super) fn mark_proxy(&mut self) {
        self.observed.proxy.get_or_insert("-proxy is set");
    }

    /// Whether a started node has all findings. A proxy must first poll the members.
    pub(super) const fn is_conclusive(&self) -> bool {
        self.observed.proxy.is_none() || self.observed.has_polled
    }

    /// Gives the verdict, from the node's last decision.
    pub(super) fn conclude(&mut self, state: BootState) {
        use StartDecision::{Force, Form, Join, Proxy, Register, Restart, Wait};
        let empty = |cause| format!("its data directory holds no member, and {cause}");
        let (verdict, reason) = match (self.observed.proxy, state, self.observed.decision) {
            (Some(reason), ..) => (Proxy, reason.into()),
            (_, BootState::Waiting, _) => (Wait, empty("others are missing")),
            (.., Some(Decision::Apply(_))) => return self.mark_applying(),
            (_, BootState::Writing, _) if self.observed.has_endpoints => {
                (Join, empty("it would ask -endpoints to add it, which may still be refused"))
            }
            (_, BootState::Writing, _) => {
                (Register, empty("the discovery token has room for this member"))
            }
            (.., Some(Decision::Force)) => (Force, "-force-new-cluster is set".into()),
            (.., Some(Decision::Join(_))) => (Join, empty("the cluster lists this member")),
            (.., Some(Decision::StartLate)) => (Form, empty("its peers list it as never started")),
            (.., Some(Decision::Form)) if self.observed.asks_no_peer => {
                (Form, empty("-initial-cluster-form majority does not ask the other members"))
            }
            (.., Some(Decision::Form)) => (Form, empty("all initial members are ready")),
            _ => {
                let reason =
                    "its data directory holds a member, so the bootstrap flags are ignored";
                (Restart, reason.into())
            }
        };
        if verdict != Wait {
            self.hints.clear();
        }
        if self.observed.decision == Some(Decision::Form) && !self.observed.asks_no_peer {
            self.hints.push("a real start first listens for members of an earlier cluster".into());
        }
        self.hints.extend(self.move_hint.take());
        self.decision = Some(verdict);
        self.reason = reason;
    }

    /// Records why the node waits. A dry run binds no port, so no URL can lead to it.
    pub(super) fn record_wait(&mut self, wait: &BootWait) {
        let reason = match wait.cause {
            WaitCause::OwnUrlSilent => {
                self.mark_applying();
                let hint = "it replaces the member at its peer URL, once that URL leads to it";
                self.hints = [hint.into()].into();
                return;
            }
            WaitCause::MoveUnannounced => "its data directory may be a clone",
            WaitCause::CallerMayHaveData => {
                "a member of an earlier cluster may still have its data"
            }
            WaitCause::VotersMissing => "not all voters have confirmed that it has never started",
            WaitCause::QuorumMissing => "no quorum has confirmed that it has never started",
            WaitCause::Admission => "no leader has agreed to add it",
            WaitCause::OwnUrlInUse => "another process responds at its peer URL",
            WaitCause::FoundersMissing | WaitCause::FirstResponses | WaitCause::Listening => {
                &self.reason
            }
        };
        self.reason = reason.into();
        let missing = wait.missing.iter().map(|(peer, cause)| format!("{peer}: {cause}"));
        self.hints = missing.chain(wait.remedy.clone()).collect();
    }

    /// Records that the peers no longer list this member.
    pub(super) fn mark_removed(&mut self) {
        if self.decision == Some(StartDecision::Restart) {
            self.hints = Vec::from([
                "the cluster has removed this member, so it would exit".into(),
                "to use the machine again, remove the data directory, and add it as a new member"
                    .into(),
                "with -auto-join or -initial-cluster-state existing, adding it again is enough"
                    .into(),
            ]);
        }
    }

    /// Records that the node would ask the leader to admit it.
    fn mark_applying(&mut self) {
        self.decision = Some(StartDecision::Join);
        self.reason =
            "its data directory holds no member, and -auto-join has found a quorum".into();
    }

    /// Withdraws a verdict of damage. Files that a running member writes can look damaged to a reader.
    pub(super) fn mark_data_unknown(&mut self) {
        let damage = core::mem::take(&mut self.refusal);
        let damage = if damage.is_empty() { &self.reason } else { &damage };
        self.hints = Vec::from([
            format!("they looked damaged: {damage}"),
            "run this again; if the same file looks damaged, the next start will find that too"
                .into(),
        ]);
        self.decision = Some(StartDecision::Restart);
        self.reason = "its settings are valid. Its data is unknown: the running member may have \
                       changed its files while they were read"
            .into();
    }

    /// Records that `-auto-join` would replace this member.
    pub(super) fn mark_damaged(&mut self, damage: &Refusal) {
        self.observed.has_unusable_file = true;
        self.decision = Some(StartDecision::Wait);
        self.reason = format!(
            "{}. Once a quorum runs without it, -auto-join sets its files aside, and replaces it",
            damage.message
        );
    }
}
