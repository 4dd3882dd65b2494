//! A Quorate cluster as the discovery service: one member on its own host, with its own disk. No
//! oracle observes it directly. The oracles check how the members act on its responses.

use std::collections::BTreeSet;
use std::convert::identity;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http_body_util::Full;
use hyper::header::{CONTENT_TYPE, HOST};
use hyper::{Request, StatusCode};
use quorate_core::Node;
use quorate_core::base::id::MemberId;
use quorate_core::base::time::{Instant, Now};
use quorate_core::config::Settings;
use quorate_core::interface::View;
use quorate_core::internal::{Input, Output, Timer};
use quorate_shell::Platform as _;
use quorate_shell::internal::{Machine, NodeDriver};

use super::super::http::connect;
use super::super::platform::SimPlatform;
use super::super::{Event, MS, Process, World, WorldState};
use crate::environment::members::{self, CLIENT_PORT, DISCOVERY_HOST, PEER_PORT};

/// The delay between two attempts to create the token.
const RETRY_INTERVAL: Duration = Duration::from_millis(300);
/// How long the service takes to start, and the maximum delay from the token's creation to the
/// start of a member.
const START_DELAY: u64 = 1000 * MS;

/// The process of the service.
#[derive(Debug, Default)]
pub(super) struct DiscoveryCluster {
    is_running: bool,
    /// Whether the token exists. Faults affect the service only after that, because operators
    /// create the token before they start members.
    has_token: bool,
    /// The last published view.
    view: Option<Arc<View>>,
}

impl DiscoveryCluster {
    /// The members that registered first; empty until there are `size` of them.
    pub(super) fn first_registered(&self, size: usize) -> BTreeSet<MemberId> {
        let read = self.view.as_ref().and_then(|view| view.store.read("/1/token", false).ok());
        let mut entries = read.map(|event| event.node.nodes).unwrap_or_default();
        entries.sort_by_key(|entry| entry.created_index);
        let id = |path: &str| path.rsplit('/').next().and_then(MemberId::parse_hex);
        let first: BTreeSet<MemberId> =
            entries.iter().take(size).filter_map(|entry| id(&entry.path)).collect();
        if first.len() == size { first } else { BTreeSet::new() }
    }
}

/// A node that keeps its published view for the oracles.
struct DiscoveryNode {
    world: World,
    node: Node,
}

impl Machine for DiscoveryNode {
    fn step(&mut self, now: Now, input: Input, out: &mut Vec<Output>) {
        let before = out.len();
        self.node.step(now, input, out);
        for output in &out[before..] {
            if let Output::Publish(view) = output
                && view.ready
            {
                self.world.lock().discovery.cluster.view = Some(Arc::clone(view));
            }
        }
    }

    fn next_timer(&self) -> Option<(Instant, Timer)> {
        self.node.next_timer()
    }
}

impl World {
    /// Starts the process of the service.
    pub(in super::super) fn start_discovery(&self) {
        let state = &mut *self.lock();
        let host = state.discovery_host();
        let time = state.now();
        if std::mem::replace(&mut state.discovery.cluster.is_running, true) {
            return;
        }
        state.tcp.power_up(host);
        let rng = &mut state.rngs.hosts;
        let service_host = &mut state.hosts[host];
        service_host.clock.restart(time, rng.below(1 << 50));
        let (options, files) = (&state.scenario.options, &mut service_host.files);
        let config = members::config(flags(), options, host, files, rng.seed());
        let node = Node::new(config.clone(), rng.seed(), service_host.clock.now(time));
        let process = Process { host, boot: service_host.boot };
        state.runtime.restart(service_host.id);
        let Some(spawner) = state.runtime.get_node(service_host.id) else { return };
        let platform = SimPlatform::new(self.clone(), process, spawner.clone());
        let machine = DiscoveryNode { world: self.clone(), node };
        let driver = NodeDriver::from_config(platform, machine, &config, identity);
        drop(spawner.spawn(async move {
            // The driver runs until the power fails.
            drop(driver.run().await);
        }));
    }
}

impl WorldState {
    /// The host of the service, after the clients' host.
    pub(in super::super) const fn discovery_host(&self) -> usize {
        self.member_hosts + 1
    }

    /// Schedules the start of the service.
    pub(super) fn schedule_discovery(&mut self) {
        let host = self.discovery_host();
        let boot = self.hosts[host].boot;
        self.schedule(START_DELAY / 2, Event::PowerOn(host));
        self.schedule(START_DELAY, Event::Start(Process { host, boot }));
    }

    /// Cuts the power of the service.
    pub(super) fn crash_discovery(&mut self) {
        let DiscoveryCluster { is_running, has_token, .. } = &mut self.discovery.cluster;
        if !*has_token || !std::mem::take(is_running) {
            return;
        }
        let host = self.discovery_host();
        self.tcp.lose_power(host);
        self.hosts[host].boot += 1;
        self.runtime.kill(self.hosts[host].id);
        let damage = self.hosts[host].files.lose_power(&mut self.rngs.disk);
        self.stats.writes_dropped += damage.writes_dropped;
    }
}

/// The flags of the service's only member.
fn flags() -> Settings {
    let [peers, clients] =
        [PEER_PORT, CLIENT_PORT].map(|port| format!("http://{DISCOVERY_HOST}:{port}"));
    Settings::default()
        .flag("name", DISCOVERY_HOST)
        .flag("data-dir", format!("{DISCOVERY_HOST}.quorate"))
        .flag("corrupt-check", "false")
        .flag("initial-cluster", format!("{DISCOVERY_HOST}={peers}"))
        .flag("initial-advertise-peer-urls", &peers)
        .flag("listen-peer-urls", peers)
        .flag("advertise-client-urls", &clients)
        .flag("listen-client-urls", clients)
}

/// Creates the token, then schedules the start of the members that use it.
pub(super) async fn create_token(platform: SimPlatform) {
    let size = platform.world.lock().options().discovery_size();
    while !try_create_token(&platform, size).await {
        platform.sleep(RETRY_INTERVAL).await;
    }
    let state = &mut *platform.world.lock();
    state.discovery.cluster.has_token = true;
    for host in 0..state.member_hosts {
        let after = state.rngs.hosts.below(START_DELAY);
        state.schedule(after, Event::Start(Process { host, boot: 0 }));
    }
}

async fn try_create_token(platform: &SimPlatform, size: u64) -> bool {
    let status = put(platform, "/v2/keys/token/_config/size", &format!("value={size}")).await;
    // `OK` means that an earlier attempt created the token, although its response was lost.
    matches!(status, Some(StatusCode::CREATED | StatusCode::OK))
}

async fn put(platform: &SimPlatform, path: &str, form: &str) -> Option<StatusCode> {
    let mut sender = connect(platform, DISCOVERY_HOST.to_owned()).await?;
    let request = Request::put(path)
        .header(HOST, format!("{DISCOVERY_HOST}:{CLIENT_PORT}"))
        .header(CONTENT_TYPE, "application/x-www-form-urlencoded")
        .body(Full::new(Bytes::from(form.to_owned())))
        .expect("the simulator's requests are valid");
    Some(sender.send_request(request).await.ok()?.status())
}
