//! Reads the status as `quorate status` does, and passes it to the `status` oracle.
//!
//! The core's [`Survey`] chooses the URLs and builds the report. Each world supplies the responses.

use std::sync::Arc;

use quorate_core::api::diagnosis::relay::RelayedReport;
use quorate_core::api::diagnosis::survey::{
    record_peer_report, record_survey_results, take_relay_urls,
};
use quorate_core::api::diagnosis::{ClusterStatus, SURVEY_PATHS, Survey};
use quorate_core::api::health::HealthVerdict;
use quorate_core::base::http::CallResponse;
use quorate_core::base::http::call_error::CallError;
use quorate_core::base::id::MemberId;
use quorate_core::base::url::Url;
use quorate_core::interface::View;
use quorate_core::state::cluster::Cluster;

use super::HostStates;
use super::interface::WorldParts;
use super::liveness::Liveness;
use crate::environment::machine::Machine as _;
use crate::environment::members::{CLIENT_PORT, host_name, host_number};
use crate::oracles::status::{ClusterTruth, Contact, ProcessTruth, StatusCheck};
use crate::report::record::Traced;

/// The results of the [`SURVEY_PATHS`] at one URL, up to the first failure.
pub(crate) type SurveyResults = Vec<Result<CallResponse, CallError>>;

/// How a world asks its members for the status.
pub(crate) trait StatusSource: Liveness {
    /// Records the members' responses in a reading, now or later. Then passes it to
    /// [`on_status`](super::operator::on_status).
    fn read_status(&mut self, reading: StatusReading);
}

/// The parts of a host's last view that the status shows.
#[derive(Debug)]
pub(super) struct ShownState {
    raft: (Option<MemberId>, u64, Option<MemberId>),
    verdict: HealthVerdict,
    cluster: Arc<Cluster>,
}

impl HostStates {
    /// Counts a view if it changes the status.
    pub(super) fn on_publish(&mut self, host: usize, view: &View) {
        self[host].published |= view.ready;
        let (raft, verdict) = ((view.member, view.term, view.leader), HealthVerdict::of(view));
        let is_same = self[host].shown.as_ref().is_some_and(|last| {
            (last.raft, last.verdict) == (raft, verdict)
                && Arc::ptr_eq(&last.cluster, &view.cluster)
        });
        if !is_same {
            self[host].shown =
                Some(ShownState { raft, verdict, cluster: Arc::clone(&view.cluster) });
            self.shown_changes += 1;
        }
    }

    /// The hosts that an operator knows as those of members.
    pub(super) fn member_hosts(&self) -> Vec<usize> {
        (0..self.count()).filter(|host| self[*host].has_member()).collect()
    }
}

/// One run of `quorate status`.
#[derive(Debug)]
pub(crate) struct StatusReading {
    survey: Survey,
    /// The state at the beginning.
    truth: ClusterTruth,
    /// If set, a firewall hides the client ports of all other hosts.
    only_reachable: Option<usize>,
    contacts: Vec<Contact>,
    relayed: u64,
    has_failed_relay: bool,
    /// Whether the operator waits for this status.
    pub(super) is_for_operator: bool,
}

impl StatusReading {
    fn new(truth: ClusterTruth, endpoints: &[usize]) -> Self {
        let url = |host: &usize| format!("http://{}:{CLIENT_PORT}", host_name(*host));
        Self {
            survey: Survey::new(&Vec::from_iter(endpoints.iter().map(url))),
            only_reachable: None,
            contacts: vec![Contact::NotAsked; truth.processes.len()],
            relayed: 0,
            has_failed_relay: false,
            is_for_operator: false,
            truth,
        }
    }

    /// A reading by the operator. As the manual says, it names all members, a random one first.
    pub(super) fn for_operator(world: &mut impl Liveness) -> Self {
        Self { is_for_operator: true, ..Self::new(truth(world), &shuffled_members(world)) }
    }

    /// A reading among faults: at all members, at one, or at one through a firewall.
    pub(crate) fn sample(world: &mut impl Liveness) -> Self {
        let (truth, members) = (truth(world), shuffled_members(world));
        match (world.random_index(3), truth.working_quorum()) {
            (0, _) => Self::new(truth, &members),
            (1, Some(quorum)) => {
                let host = quorum.hosts[world.random_index(quorum.hosts.len())];
                Self { only_reachable: Some(host), ..Self::new(truth, &[host]) }
            }
            _ => Self::new(truth, &members[..members.len().min(1)]),
        }
    }

    /// Takes the URLs to query, each with its host if that is reachable. Empty at the end.
    pub(crate) fn take_urls(&mut self) -> Vec<(String, Option<usize>)> {
        let urls = self.survey.next_urls();
        let with_host = |url: String| {
            let host = self.host_of(&url);
            (url, host.filter(|host| self.only_reachable.is_none_or(|only| only == *host)))
        };
        urls.into_iter().map(with_host).collect()
    }

    fn host_of(&self, url: &str) -> Option<usize> {
        host_number(Url::parse(url).ok()?.host(), self.contacts.len())
    }

    pub(crate) fn record(&mut self, url: &str, results: SurveyResults) {
        let contact = contact_of(&results);
        let is_recorded = record_survey_results(&mut self.survey, url, results);
        if let Some(host) = self.host_of(url) {
            self.contacts[host] = if is_recorded { contact } else { Contact::NoResponse };
        }
    }

    /// Takes the hosts to ask for the reports of their peers, once no URL is left.
    pub(crate) fn take_relays(&mut self) -> Vec<usize> {
        take_relay_urls(&mut self.survey).iter().filter_map(|url| self.host_of(url)).collect()
    }

    /// Records the response of such a host.
    pub(crate) fn record_relay(&mut self, response: Option<&CallResponse>) {
        self.has_failed_relay |= response.is_none();
        for report in response.into_iter().flat_map(RelayedReport::parse_all) {
            let is_recorded = record_peer_report(&mut self.survey, &report);
            self.relayed += u64::from(is_recorded);
            match self.host_of(&report.url).map(|host| &mut self.contacts[host]) {
                None | Some(Contact::Responded { .. }) => {}
                Some(contact) if is_recorded => *contact = contact_of(&report.results()),
                Some(contact) => *contact = Contact::NoReport,
            }
        }
    }

    /// Builds the status, and compares it with the truth unless that has changed meanwhile.
    pub(super) fn finish(self, world: &mut impl Liveness) -> ClusterStatus {
        let status = self.survey.status(world.now(0).wall);
        world.record_fault(|| {
            let first = status.report.findings.first();
            let first = first.map(|it| format!(": {}: {}", it.what, it.remedy)).unwrap_or_default();
            Traced::Step(format!("status: {}{first}", status.headline))
        });
        let check = StatusCheck {
            status: &status,
            truth: &self.truth,
            contacts: &self.contacts,
            has_failed_relay: self.has_failed_relay,
        };
        if truth(world) == self.truth && check.is_decidable() {
            let stats = world.parts().stats;
            stats.statuses_checked += 1;
            stats.reports_relayed += self.relayed;
            world.check(check.check());
        }
        status
    }
}

fn contact_of(results: &SurveyResults) -> Contact {
    let mut responses = SURVEY_PATHS.iter().zip(results);
    let passes_health_check = responses
        .any(|(path, it)| *path == "/health" && it.as_ref().is_ok_and(|it| it.status == 200));
    Contact::Responded { passes_health_check }
}

fn shuffled_members(world: &mut impl Liveness) -> Vec<usize> {
    let mut hosts = world.parts().host_states.member_hosts();
    let first = world.random_index(hosts.len());
    hosts.rotate_left(first);
    hosts
}

/// The state of all hosts now.
pub(super) fn truth(world: &mut impl Liveness) -> ClusterTruth {
    let WorldParts { host_states, oracles, stats, .. } = world.parts();
    let changes = host_states.shown_changes + stats.restarts + stats.pauses;
    let config = oracles.committed_log().configurations().latest().cloned();
    let impostors = Vec::from_iter(host_states.all.iter().map(|it| it.impersonates.is_some()));
    let swapped = Vec::from_iter((0..host_states.count()).filter(|it| host_states.is_swapped(*it)));
    let process = |(host, is_impostor)| {
        if world.is_paused(host) {
            return None;
        }
        world.inspect(host, |node, view| {
            let raft = node.as_node().and_then(|node| node.inspect()).map(|it| it.raft);
            Some(ProcessTruth::new(raft, view?, is_impostor))
        })?
    };
    let processes = impostors.into_iter().enumerate().map(process).collect();
    ClusterTruth { processes, config, changes, swapped }
}
