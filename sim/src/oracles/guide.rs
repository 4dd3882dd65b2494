//! The `guide` oracle: each process of a deployment ends as the Clustering Guide says.
//!
//! It knows outcomes, and none of the rules that lead to them. No process may ever have another
//! outcome, and once the faults have stopped, each must reach its own.
//!
//! This oracle matches refusals by text, because the guide's literal messages are part of the contract.

mod error_cases;
mod ids;
mod places;
mod writes;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

pub(crate) use error_cases::TokenState;
pub(crate) use places::Places;
use quorate_core::base::dns::DnsQuery;
use quorate_core::base::note::Note;
use quorate_core::base::phase::Phase;
use quorate_core::base::tls::TlsRole;
use quorate_core::interface::{Exit, Output, StopCause, View};
use serde_json::{Value, json};
pub(crate) use writes::Writes;

use crate::environment::clock::START_UNIX_NANOS;
use crate::scenario::deployment::{Deployment, Flags, Source, Spare};

pub(crate) const NAME: &str = "guide";

/// The guide's words for a member that is not at the URL under which it is listed.
const OTHER_URLS: &str =
    "has different advertised URLs in the cluster and advertised peer URLs list";

/// What becomes of the process on a host.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    /// It waits for other founders, or the host has no process.
    Waiting,
    /// It is the member with this ID.
    Member(u64),
    /// It becomes a member with a new ID, which depends on the time of its addition.
    Added,
    /// It competes for the place of a silent member. It waits, gets any new ID, or exits as removed.
    Candidate,
    Proxy,
    /// It exits with this status, a message that contains this text, and a remedy.
    Refused(u8, String),
    /// It must not take part in a cluster, but may wait or exit.
    Excluded,
    /// It exits with status 0, and says that it was removed.
    Removed,
    /// It belongs to another cluster, such as that of the discovery service.
    Service,
    /// It is a cluster of one with a longer list. It serves, or exits because of another cluster there.
    Alone,
}

/// What the current process of a host has shown.
#[derive(Clone, Debug, Default)]
struct Observed {
    has_discovery_flag: bool,
    /// Whether it has asked for SRV records, or called a discovery service.
    has_searched: bool,
    is_serving: bool,
    /// The client URLs to which it forwards requests.
    endpoints: BTreeSet<String>,
    /// How often it has failed to forward a request to each of them.
    failures: BTreeMap<String, u64>,
}

/// The expected outcomes of a deployment.
#[derive(Debug)]
pub(crate) struct Guide {
    deployment: Arc<Deployment>,
    /// For each host. The operator's steps change them.
    pub(crate) outcomes: Vec<Outcome>,
    /// The `-name` on each host. A successor may take that of its predecessor.
    pub(crate) names: Vec<String>,
    /// Set while a scaling group changes the members.
    pub(crate) places: Option<Places>,
    observed: Vec<Observed>,
    /// Known once the founders are.
    cluster_id: Option<u64>,
    added_ids: BTreeSet<u64>,
    /// The v2 writes of all clients.
    pub(crate) writes: Writes,
}

impl Guide {
    pub(crate) fn new(deployment: Arc<Deployment>) -> Self {
        let hosts = deployment.machines.len();
        Self {
            names: deployment.machines.iter().map(|machine| machine.name.clone()).collect(),
            places: None,
            deployment,
            outcomes: vec![Outcome::Waiting; hosts],
            observed: vec![Observed::default(); hosts],
            cluster_id: None,
            added_ids: BTreeSet::new(),
            writes: Writes::default(),
        }
    }

    /// Records that these hosts may form the cluster now.
    pub(crate) fn on_founders(&mut self, founders: impl IntoIterator<Item = usize>) {
        let mut all = Vec::new();
        for host in founders {
            let id =
                ids::member_id(&self.deployment.machines[host].peer_urls, &self.deployment.token());
            self.outcomes[host] = Outcome::Member(id);
            all.push(id);
        }
        self.cluster_id = Some(ids::cluster_id(all));
    }

    /// Records the names at the discovery service, in their order. The first ones are the founders.
    pub(crate) fn on_registrations(&mut self, names: &[&str]) {
        let deployment = Arc::clone(&self.deployment);
        let (None, Some(first)) = (self.cluster_id, names.get(deployment.founders())) else {
            return;
        };
        let surplus = (deployment.options.extra > 0).then_some(deployment.host(Spare::Surplus));
        let is_first = |host: &usize| first.contains(&&*deployment.machines[*host].name);
        let (founders, others): (Vec<_>, Vec<_>) =
            deployment.founders().chain(surplus).partition(is_first);
        self.on_founders(founders);
        for host in others {
            self.outcomes[host] = self.surplus_outcome();
        }
    }

    /// The outcome of a process that finds the discovery token full.
    pub(crate) fn surplus_outcome(&self) -> Outcome {
        match self.deployment.options.extra {
            1 => Outcome::Proxy,
            _ => Outcome::Refused(1, "discovery: cluster is full".to_owned()),
        }
    }

    /// The outcome of the founder `id`, if it starts with its first flags and without its data.
    pub(crate) fn wiped_outcome(&self, id: u64) -> Outcome {
        match self.deployment.source {
            Source::List | Source::Srv => {
                Outcome::Refused(1, format!("member {id:x} has already been bootstrapped"))
            }
            _ => Outcome::Refused(1, "has previously registered with discovery service".to_owned()),
        }
    }

    /// The hosts and the IDs of the members.
    pub(crate) fn members(&self) -> impl Iterator<Item = (usize, u64)> {
        self.outcomes.iter().enumerate().filter_map(|(host, outcome)| match outcome {
            Outcome::Member(id) => Some((host, *id)),
            _ => None,
        })
    }

    pub(crate) fn on_start(&mut self, host: usize, flags: &Flags) {
        self.observed[host] =
            Observed { has_discovery_flag: flags.has("discovery"), ..Observed::default() };
    }

    pub(crate) fn on_failover(&mut self, proxy: usize, url: String) {
        *self.observed[proxy].failures.entry(url).or_default() += 1;
    }

    /// How often a proxy has failed to forward a request to a member.
    pub(crate) fn failovers(&self, proxy: usize, member: usize) -> u64 {
        let url = &self.deployment.machines[member].client_url;
        self.observed[proxy].failures.get(url).copied().unwrap_or(0)
    }

    /// Checks the outputs for one input, at the true time `now`.
    pub(crate) fn on_outputs(
        &mut self,
        host: usize,
        outputs: &[Output],
        now: u64,
    ) -> Result<(), String> {
        let is_warning =
            |it: &Output| matches!(it, Output::Note(Note::FlagIgnored { flag: "discovery", .. }));
        for output in outputs {
            let observed = &mut self.observed[host];
            match output {
                Output::Publish(view) if view.formed => self.on_view(host, view, now)?,
                Output::Route(routes) if self.outcomes[host] == Outcome::Proxy => {
                    let urls = routes.available.iter().chain(&routes.down);
                    observed.endpoints = urls.map(ToString::to_string).collect();
                    let mut machines = self.deployment.machines.iter().zip(&self.outcomes);
                    if machines.any(|(machine, outcome)| {
                        *outcome == Outcome::Service
                            && observed.endpoints.contains(&machine.client_url)
                    }) {
                        return Err("forwards to another cluster".to_owned());
                    }
                }
                Output::Route(_) => return Err(self.unexpected(host, "runs as a proxy")),
                Output::Dns { query: DnsQuery::Services(_), .. } => observed.has_searched = true,
                Output::Http { request, .. } => {
                    observed.has_searched |= request.role == TlsRole::Public;
                }
                Output::Note(Note::BootDecided { restart: true, .. }) => {
                    if observed.has_searched {
                        return Err("has data, but has searched for its cluster".to_owned());
                    }
                    if observed.has_discovery_flag && !outputs.iter().any(is_warning) {
                        return Err("ignores -discovery without a warning".to_owned());
                    }
                }
                _ => {}
            }
        }
        Ok(())
    }

    fn on_view(&mut self, host: usize, view: &View, now: u64) -> Result<(), String> {
        self.observed[host].is_serving = view.ready && view.phase() == Phase::Serving;
        let (id, cluster) =
            (view.member.unwrap_or_default().0, view.cluster_id.unwrap_or_default().0);
        if self.outcomes[host] == Outcome::Added
            && self.is_added_id(host, id, now)
            && self.added_ids.insert(id)
        {
            self.outcomes[host] = Outcome::Member(id);
        }
        if let (Some(places), Outcome::Member(_) | Outcome::Candidate) =
            (&mut self.places, &self.outcomes[host])
        {
            places.check(view, now)?;
        }
        match self.outcomes[host] {
            Outcome::Service | Outcome::Alone | Outcome::Removed => Ok(()),
            Outcome::Candidate => self.check_cluster_id(cluster),
            Outcome::Member(expected) if id == expected => self.check_cluster_id(cluster),
            _ => Err(self.unexpected(host, &format!("is member {id:x} of cluster {cluster:x}"))),
        }
    }

    /// Two additions of one URL within a second need different IDs, so the time may be a little ahead.
    fn is_added_id(&self, host: usize, id: u64, now: u64) -> bool {
        let [first, last] = [0, now].map(|time| (START_UNIX_NANOS as u64 + time) / 1_000_000_000);
        let urls = &self.deployment.machines[host].peer_urls;
        (first..=last + 1).any(|second| ids::member_id(urls, &second.to_string()) == id)
    }

    /// Checks an exit that neither a fault nor a signal explains.
    pub(crate) fn on_exit(&self, host: usize, exit: &Exit) -> Result<(), String> {
        let is_expected = match (&self.outcomes[host], exit) {
            (Outcome::Removed | Outcome::Candidate, Exit::Stopped(StopCause::Removed)) => {
                exit.code() == 0
            }
            (Outcome::Excluded, Exit::Refused(refusal, _)) => !refusal.hints.is_empty(),
            (Outcome::Alone, Exit::Refused(refusal, _)) => {
                exit.code() == 1 && refusal.message.starts_with("conflicting cluster ID")
            }
            (Outcome::Refused(status, text), Exit::Refused(refusal, _)) => {
                exit.code() == *status
                    && refusal.message.contains(text)
                    && !refusal.hints.is_empty()
            }
            _ => false,
        };
        if is_expected {
            Ok(())
        } else {
            Err(self.unexpected(host, &format!("exits with {exit:?}")))
        }
    }

    /// Whether a lookup that has failed or was `misleading` explains an exit. A list is compared with the
    /// advertised URLs only once. SRV lookups are repeated, but a false "no such name" uncovers the decoys.
    pub(crate) fn follows_from_lookup(&self, exit: &Exit, misleading: bool) -> bool {
        let Deployment { source, has_decoys, .. } = &*self.deployment;
        (*source == Source::List || misleading && *has_decoys)
            && matches!(exit, Exit::Refused(refusal, _) if refusal.message.contains(OTHER_URLS))
    }

    /// Whether the running process of a host has reached its outcome.
    pub(crate) fn is_reached(&self, host: usize) -> bool {
        let Observed { is_serving, endpoints, .. } = &self.observed[host];
        let urls = self.members().map(|(host, _)| &self.deployment.machines[host].client_url);
        match self.outcomes[host] {
            Outcome::Member(_) | Outcome::Service | Outcome::Alone => *is_serving,
            Outcome::Proxy => {
                !endpoints.is_empty() && endpoints.iter().eq(BTreeSet::from_iter(urls))
            }
            _ => false,
        }
    }

    pub(crate) fn check_cluster_id(&self, found: u64) -> Result<(), String> {
        match self.cluster_id.unwrap_or_default() {
            expected if expected == found => Ok(()),
            expected => Err(format!("has the cluster ID {found:x} instead of {expected:x}")),
        }
    }

    /// Checks a response to `GET /v2/members`.
    pub(crate) fn check_members(&self, found: &Value) -> Result<(), String> {
        let mut members = Vec::from_iter(self.members());
        members.sort_by_key(|(_, id)| *id);
        let members = Vec::from_iter(members.into_iter().map(|(host, id)| {
            let machine = &self.deployment.machines[host];
            json!({
                "id": format!("{id:x}"),
                "name": self.names[host],
                "peerURLs": BTreeSet::from_iter(&machine.peer_urls),
                "clientURLs": [machine.client_url],
            })
        }));
        let expected = json!({ "members": members });
        if *found == expected {
            Ok(())
        } else {
            Err(format!("lists {found} instead of {expected}"))
        }
    }

    fn unexpected(&self, host: usize, found: &str) -> String {
        format!("its outcome must be {:x?}, but it {found}", self.outcomes[host])
    }
}
