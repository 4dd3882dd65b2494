//! The v3 clients of `world`. They speak gRPC, or JSON to the gateway, through the real driver.
//!
//! - `clients` runs the workloads of `lockstep`, and `outcome` converts their requests and results.
//! - `watchers` sends `watch_requests` on streams, which `v3_watch` and `wakeups` check.
//! - `rpc` makes a call by either protocol, with `grpc` and `gateway`. `status` parses its errors.
//! - `headers` checks the header of each response, and `renewals` feeds the oracle of that name.
//! - `flood` sends many puts at once, for the `fairness` oracle.

mod clients;
mod flood;
mod gateway;
mod grpc;
mod headers;
mod outcome;
mod renewals;
mod rpc;
mod status;
mod wakeups;
mod watch_requests;
mod watchers;

use clients::Client;
use grpc::Channels;
use headers::Headers;
use quorate_core::api::v3::client_version::ClientApiVersion;
use quorate_core::api::v3::{RpcRequest, timeout};
use quorate_core::proto::maintenance::MoveLeaderRequest;
use rpc::{Protocol, RpcClient};
use watchers::Watcher;

use super::{Process, World, WorldState};
use crate::options::Options;
use crate::oracles::fairness::Fairness;
use crate::oracles::open_peer_port;
use crate::oracles::v3::V3Oracles;
use crate::report::record::Actor;
use crate::rng::{RngStream, SimRng};
use crate::workloads::v3::{self as workload, StreamClient, Workload};

/// The writes that the liveness phase demands after the last watch has begun. Only the member's
/// wakeup can deliver their events.
const LIVENESS_WRITES: u64 = 3;

/// The clients of the v3 API in a run.
#[derive(Debug)]
pub(super) struct V3Clients {
    clients: Vec<Client>,
    workloads: Vec<Box<dyn Workload>>,
    watchers: Vec<Watcher>,
    /// The generator of watches on the keys of the wide workload, if the run has that.
    wide_watches: Option<StreamClient>,
    pub(super) headers: Headers,
    /// The flooded process and its oracle, once the flood has begun.
    flood: Option<(Process, Fairness)>,
    rng: SimRng,
    /// The acknowledged writes that were requested in the liveness phase, after `writes_since`.
    writes: u64,
    writes_since: u64,
}

impl V3Clients {
    pub(super) fn new(options: &Options, seed: u64) -> Self {
        let (workloads, clients) = workload::all(options, Client::new);
        Self {
            clients,
            workloads,
            watchers: (0..options.v3_watchers).map(|_| Watcher::default()).collect(),
            wide_watches: (options.v3_wide > 0).then(|| StreamClient::new(options)),
            headers: Headers::new(options.hosts()),
            rng: SimRng::new(seed, RngStream::V3),
            flood: None,
            writes: 0,
            writes_since: 0,
        }
    }

    /// Demands [`LIVENESS_WRITES`] writes that are requested from now on.
    const fn demand_writes(&mut self, now: u64) {
        self.writes = 0;
        self.writes_since = now;
    }
}

impl World {
    /// Starts the v3 clients and watchers. All share one gRPC connection to each member.
    pub(super) fn begin_v3(&self) {
        let Some(platform) = self.client_platform() else { return };
        let mut state = self.lock();
        let channels = Channels::new(platform.clone(), state.options().stream_window());
        let client = || RpcClient::new(platform.clone(), channels.clone());
        for number in 0..state.v3.clients.len() {
            drop(platform.spawner.spawn(clients::run(self.clone(), client(), number)));
        }
        // The oracle of tenants allows no other v3 clients.
        if state.options().flood_puts > 0 && state.options().v3_tenants == 0 {
            drop(platform.spawner.spawn(flood::run(platform.clone())));
        }
        let bursts = state.draw_bursts();
        for number in state.add_burst_clients() {
            let run = clients::run_bursts(self.clone(), client(), number, bursts);
            drop(platform.spawner.spawn(run));
        }
        for number in 0..state.v3.watchers.len() {
            drop(platform.spawner.spawn(watchers::run(self.clone(), client(), number)));
        }
    }

    /// Asks the member on `host` to hand over to the one on `target`.
    pub(super) async fn move_leader(&self, host: usize, target: usize) -> Result<(), String> {
        let Some(platform) = self.client_platform() else { return Ok(()) };
        let channels = Channels::new(platform.clone(), self.lock().options().stream_window());
        let target_id = self.lock().host_states[target].member.map_or(0, |id| id.0);
        let requests = [RpcRequest::MoveLeader(MoveLeaderRequest { target_id })];
        let options = RpcOptions { host, ..self.lock().draw_rpc_options() };
        let result = RpcClient::new(platform, channels).call(&options, &requests).await;
        result.map(drop).map_err(|failure| format!("{failure:?}"))
    }
}

impl WorldState {
    /// Chooses the member, the protocol and the metadata of a call.
    fn draw_rpc_options(&mut self) -> RpcOptions {
        let rng = &mut self.v3.rng;
        let host = match &self.healthy {
            Some(healthy) => healthy[rng.index(healthy.len())],
            None => self.host_states.next_occupied(rng.index(self.member_hosts)),
        };
        let is_json = rng.below(100) < self.scenario.options.v3_json_percent;
        let protocol = if is_json { Protocol::Json } else { Protocol::Grpc };
        RpcOptions {
            host,
            protocol,
            needs_leader: rng.below(4) == 0,
            deadline_ms: None,
            token: None,
        }
    }

    /// The actor of a v3 client in the trace.
    const fn actor_v3(&self, number: usize) -> Actor {
        Actor::Client(self.clients.len() + number)
    }

    /// Prepares the v3 clients for the liveness phase, which begins now.
    pub(super) fn begin_liveness_v3(&mut self) {
        self.v3.demand_writes(self.liveness_since);
        // A full store may refuse all writes of v2 clients.
        self.write_acknowledged |= self.options().quota_bytes > 0;
        self.mark_delayed_watchers();
    }

    /// Whether the clients of both APIs continue. They stop once the liveness phase has its writes.
    pub(super) fn needs_requests(&self) -> bool {
        self.healthy.is_none()
            || !self.write_acknowledged
            || self.needs_v3_write()
            || self.oracles.service.needs_requests(self.now())
    }

    /// Whether the v2 clients continue. Across sites, they would keep a low limit of waiting requests
    /// filled, and starve the logins of v3. So there they stop as soon as they have their own write.
    pub(super) fn needs_v2_requests(&self) -> bool {
        let is_crowded = self.options().sites > 0 && self.options().waiting_requests > 0;
        self.needs_requests() && !(is_crowded && self.healthy.is_some() && self.write_acknowledged)
    }

    /// Whether v3 writes must still be acknowledged in the liveness phase. The cluster enables v3
    /// only once the leader has heard from all members.
    fn needs_v3_write(&self) -> bool {
        let Some(healthy) = &self.healthy else { return false };
        let mut views = healthy.iter().filter_map(|host| self.hosts[*host].view());
        self.v3.writes < LIVENESS_WRITES
            && self.options().writes_v3()
            && views.any(|view| view.has_v3 || view.cluster.members.len() == healthy.len())
    }

    /// Describes the first v3 liveness condition that is not met yet.
    pub(super) fn unmet_v3(&mut self, healthy: &[usize]) -> Option<String> {
        if self.needs_v3_write() {
            return Some("too few writes of the v3 API were acknowledged".to_owned());
        }
        if self.v3.clients.iter().any(Client::is_waiting) {
            return Some("a v3 client is waiting for a response".to_owned());
        }
        let views = || healthy.iter().filter_map(|host| self.hosts[*host].view());
        let overdue = views().find_map(|view| V3Oracles::overdue(&view.keys));
        let overdue_task = |host: &usize| {
            let view = self.hosts[*host].view()?;
            let open_port = open_peer_port(view, healthy.len()).filter(|_| self.options().tls == 0);
            self.oracles.overdue_task(*host, view, healthy.len()).or(open_port)
        };
        let overdue = overdue.or_else(|| healthy.iter().find_map(overdue_task));
        let has_v3 = views().any(|view| view.has_v3);
        overdue.or_else(|| has_v3.then(|| self.lagging_watcher()).flatten())
    }

    /// Checks the client histories, and the final state of the healthy members once they converge.
    pub(super) fn finish_v3(&mut self, healthy: &[usize]) {
        self.stats.auto_compactions = self.oracles.v3().auto_compactions();
        self.stats.leases_expired = self.oracles.v3().expired_leases();
        self.stats.checked_v3 = self.oracles.v3().checked_responses();
        let view = healthy.first().and_then(|host| self.hosts[*host].view());
        let keys = view.map(|view| &view.keys);
        let mut workloads = self.v3.workloads.iter_mut();
        let verdict = workloads.try_for_each(|workload| workload.finish(&mut self.stats, keys));
        self.check(verdict);
    }
}

/// The target, the protocol and the metadata of a call.
#[derive(Clone, Debug)]
struct RpcOptions {
    host: usize,
    protocol: Protocol,
    /// Whether the call fails at once at a member without a leader.
    needs_leader: bool,
    /// The time after which the member cancels the call.
    deadline_ms: Option<u64>,
    token: Option<String>,
}

impl RpcOptions {
    /// The request headers. The gateway has its own names for some of gRPC's metadata.
    fn headers(&self) -> Vec<(&'static str, String)> {
        let is_grpc = self.protocol == Protocol::Grpc;
        let has_leader = if is_grpc { "hasleader" } else { "grpc-metadata-hasleader" };
        let token_name = if is_grpc { "token" } else { "authorization" };
        let headers = [
            self.token.clone().map(|token| (token_name, token)),
            is_grpc.then(|| (ClientApiVersion::HEADER, "3.6".to_owned())),
            self.needs_leader.then(|| (has_leader, "true".to_owned())),
            self.deadline_ms.map(|millis| (timeout::HEADER, format!("{millis}m"))),
        ];
        headers.into_iter().flatten().collect()
    }
}
