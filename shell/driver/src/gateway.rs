//! The gateway: relays TCP connections to the members of a cluster, without looking into them.
//!
//! [`quorate_core::tools::gateway`] decides which member gets a connection.

use std::io;
use std::net::IpAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use quorate_core::base::dns::{DnsQuery, DnsRecords};
use quorate_core::base::error::Refusal;
use quorate_core::base::note::Readiness;
use quorate_core::base::tls::TlsRole;
use quorate_core::base::url::Scheme;
use quorate_core::config::gateway::GatewayConfig;
use quorate_core::interface::{Exit, Input, StopCause};
use quorate_core::tools::gateway::{self, Balancer, GatewayEndpoint, address};
use tokio::sync::{Semaphore, mpsc};
use tracing::{debug, info, warn};

use crate::concurrency::sync::lock;
use crate::control::Stopper;
use crate::control::readiness::{ReadinessListener, SERVING_STATUS};
use crate::platform::{Endpoint, Listener as _, PendingConnection as _, Platform};
use crate::shutdown::TaskGroup;

/// The time limit for connecting to a member. It allows for two lost packets.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(3500);

/// The pause after an error of `accept`, such as a lack of file descriptors.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_secs(1);

/// A TCP relay in front of a cluster.
pub struct Gateway<P: Platform> {
    platform: P,
    config: GatewayConfig,
    max_connections: usize,
    stop: mpsc::UnboundedSender<Input>,
    stopped: mpsc::UnboundedReceiver<Input>,
    listener: Option<ReadinessListener>,
}

impl<P: Platform> Gateway<P> {
    /// Creates a gateway. Clients beyond `max_connections` wait until a connection closes. The
    /// platform verifies endpoints from DNS in the role [`TlsRole::Public`].
    pub fn new(platform: P, config: GatewayConfig, max_connections: usize) -> Self {
        let (stop, stopped) = mpsc::unbounded_channel();
        Self { platform, config, max_connections, stop, stopped, listener: None }
    }

    /// Registers `listener`, which is called when the gateway is ready.
    pub fn on_readiness(&mut self, listener: ReadinessListener) {
        self.listener = Some(listener);
    }

    /// Returns a handle that stops the gateway. It can be used from any thread.
    pub fn stopper(&self) -> Stopper {
        Stopper::new(self.stop.clone())
    }

    /// Serves until it is stopped, or refuses to start.
    pub async fn run(self) -> Exit {
        let Self { platform, config, max_connections, mut stopped, listener, .. } = self;
        let (tasks, mut shutdown) = TaskGroup::new();
        let serving = async {
            start(&platform, tasks, &config, max_connections).await?;
            if let Some(listener) = listener {
                listener(Readiness::Serves, SERVING_STATUS);
            }
            std::future::pending::<Result<(), Refusal>>().await
        };
        let exit = tokio::select! {
            biased;
            Err(refusal) = serving => Exit::refused(refusal),
            _ = stopped.recv() => Exit::Stopped(StopCause::Requested),
        };
        shutdown.shutdown(&platform).await;
        exit
    }
}

/// The state that the gateway's tasks share.
struct Relay<P> {
    platform: P,
    tasks: TaskGroup,
    balancer: Mutex<Balancer>,
    permits: Arc<Semaphore>,
    retry_delay: Duration,
}

/// Finds the endpoints, and starts to accept connections.
async fn start<P: Platform>(
    platform: &P,
    tasks: TaskGroup,
    config: &GatewayConfig,
    max_connections: usize,
) -> Result<(), Refusal> {
    let mut discovered = Vec::new();
    for name in gateway::srv_names(config) {
        let result = platform.resolve(DnsQuery::Services(name.as_str().into())).await;
        discovered.extend(gateway::discovered_endpoints(config, &name, result)?);
    }
    let relay = Arc::new(Relay {
        platform: platform.clone(),
        tasks,
        balancer: Mutex::new(Balancer::new(discovered, platform.entropy())),
        permits: Arc::new(Semaphore::new(max_connections.min(Semaphore::MAX_PERMITS))),
        retry_delay: config.retry_delay,
    });
    relay.probe().await;
    let endpoints = {
        let mut balancer = lock(&relay.balancer);
        if !balancer.is_usable() {
            *balancer = Balancer::new(gateway::listed_endpoints(config), platform.entropy());
        }
        balancer.endpoints().to_vec()
    };
    if endpoints.is_empty() {
        return Err(gateway::no_endpoints(config));
    }
    let listeners =
        platform.bind(&config.listen, TlsRole::Client).await.map_err(gateway::cannot_listen)?;
    let bound: Vec<IpAddr> = listeners.iter().filter_map(P::Listener::address).collect();
    for endpoint in &endpoints {
        let addresses = resolve(platform, endpoint).await;
        gateway::check_loop(&endpoint.url, &addresses, &config.listen, &bound)?;
    }
    for listener in listeners {
        relay.spawn(Arc::clone(&relay).accept(listener));
    }
    relay.spawn(Arc::clone(&relay).monitor());
    let endpoints: Vec<&str> = endpoints.iter().map(|endpoint| address(&endpoint.url)).collect();
    let (listen, endpoints) = (address(&config.listen), endpoints.join(","));
    info!(event = "gateway_ready", listen, endpoints, "ready to proxy client requests");
    Ok(())
}

/// Returns the addresses of an endpoint. One without any is kept, as its member may be starting.
async fn resolve(platform: &impl Platform, endpoint: &GatewayEndpoint) -> Vec<IpAddr> {
    let url = &endpoint.url;
    if url.ip().is_some() || url.socket_path().is_some() {
        return url.ip().into_iter().collect();
    }
    match platform.resolve(DnsQuery::Addresses(url.host().into())).await {
        Ok(DnsRecords::Addresses(addresses)) => addresses,
        Ok(DnsRecords::Services(_)) => Vec::new(),
        Err(error) => {
            warn!(
                event = "endpoint_unresolved",
                "cannot resolve the endpoint {}: {error}",
                address(url)
            );
            Vec::new()
        }
    }
}

impl<P: Platform> Relay<P> {
    /// Spawns a task that ends when the gateway stops.
    fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        let tasks = self.tasks.clone();
        self.tasks.spawn(&self.platform, async move {
            tokio::select! {
                biased;
                () = tasks.draining() => {}
                () = task => {}
            }
        });
    }

    async fn accept(self: Arc<Self>, mut listener: P::Listener) {
        loop {
            let pending = match listener.accept().await {
                Ok(pending) => pending,
                Err(error) => {
                    warn!(event = "accept_failed", "cannot accept a connection: {error}");
                    self.platform.sleep(ACCEPT_RETRY_DELAY).await;
                    continue;
                }
            };
            let Ok(permit) = Arc::clone(&self.permits).acquire_owned().await else { return };
            let relay = Arc::clone(&self);
            self.spawn(async move {
                if let Err(cause) = relay.serve(pending).await {
                    debug!(event = "connection_ended", %cause, "connection ended");
                }
                drop(permit);
            });
        }
    }

    /// Relays one connection until both sides have closed it, or one fails.
    async fn serve(&self, pending: P::Pending) -> io::Result<()> {
        let client = match pending.into_plain() {
            Ok(stream) => stream,
            Err(pending) => pending.establish().await.map_err(io::Error::other)?.0,
        };
        let mut tried = Vec::new();
        let member = loop {
            let picked = lock(&self.balancer).pick(&tried);
            let at = picked.ok_or_else(|| io::Error::other("no endpoint can be reached"))?;
            let connected = self.platform.connect(&self.endpoint(at).0, CONNECT_TIMEOUT).await;
            self.record(at, connected.as_ref().err());
            match connected {
                Ok(stream) => break stream,
                Err(_) => tried.push(at),
            }
        };
        P::relay(client, member).await
    }

    async fn monitor(self: Arc<Self>) {
        loop {
            self.platform.sleep(self.retry_delay).await;
            self.probe().await;
        }
    }

    /// Checks the endpoints that are not active.
    async fn probe(&self) {
        let to_probe = lock(&self.balancer).to_probe();
        for at in to_probe {
            let (to, server_name) = self.endpoint(at);
            let checking = async {
                let stream = self.platform.connect(&to, CONNECT_TIMEOUT).await?;
                let Some(host) = server_name else { return Ok(()) };
                let named = Endpoint { scheme: Scheme::Https, host, ..to.clone() };
                self.platform.secure(stream, &named, CONNECT_TIMEOUT).await.map(drop)
            };
            match checking.await {
                Ok(()) => self.record(at, None),
                Err(error) => {
                    warn!(
                        event = "endpoint_inactive",
                        "the endpoint {}:{} stays inactive: {error}", to.host, to.port
                    );
                }
            }
        }
    }

    /// Returns where to connect, and the name to verify there.
    fn endpoint(&self, at: usize) -> (Endpoint, Option<String>) {
        let balancer = lock(&self.balancer);
        let GatewayEndpoint { url, server_name, .. } = &balancer.endpoints()[at];
        (Endpoint::of(url, TlsRole::Public), server_name.clone())
    }

    /// Records the outcome of a connection attempt, and logs a change of state.
    fn record(&self, at: usize, error: Option<&io::Error>) {
        let mut balancer = lock(&self.balancer);
        let has_changed = match error {
            None => balancer.record_success(at),
            Some(_) => balancer.record_failure(at),
        };
        let address = address(&balancer.endpoints()[at].url);
        match error {
            None if has_changed => {
                info!(event = "endpoint_activated", "activated endpoint {address}");
            }
            Some(error) if has_changed => {
                let delay = self.retry_delay;
                warn!(
                    event = "endpoint_deactivated",
                    "deactivated endpoint {address}, which is checked every {delay:?}: {error}"
                );
            }
            _ => {}
        }
    }
}
