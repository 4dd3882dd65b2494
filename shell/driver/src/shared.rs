//! The driver's options, and the state that the event loop shares with its tasks.

use std::fmt::Debug;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use quorate_core::Config;
use quorate_core::api::budget::Budget;
use quorate_core::api::discovery_service::ServiceConfig;
use quorate_core::api::peer::access::PeerAccess;
use quorate_core::api::v3;
use quorate_core::base::http::gate::OriginPolicy;
use quorate_core::base::thresholds::Thresholds;
use quorate_core::base::url::Url;
use quorate_core::config::{ClientLimits, Exposure, PeerLinkConfig, Resources};
use quorate_core::state::v3::auth::jwt::JwtOptions;
use quorate_core::tools::backup::continuous::ChangeFeed;

use crate::channels::audit::AuditQueue;
use crate::channels::effective_config::EffectiveConfig;
use crate::channels::mailbox::Mailbox;
use crate::channels::node_client::NodeClient;
use crate::channels::published::PublishedView;
use crate::metrics::NodeMetrics;
use crate::platform::Platform;
use crate::tasks::TaskRunner;

/// The request timeout is this plus two election timeouts, as in etcd.
const REQUEST_TIMEOUT_BASE: Duration = Duration::from_secs(5);

/// The state that the event loop shares with the ports and the peer links.
#[derive(Clone)]
pub(crate) struct Shared {
    pub(crate) options: DriverOptions,
    pub(crate) exposure: Arc<Exposure>,
    pub(crate) resources: Resources,
    pub(crate) peer_links: PeerLinkConfig,
    pub(crate) thresholds: Thresholds,
    pub(crate) config: EffectiveConfig,
    /// What the flags of the peer port prove about a caller.
    pub(crate) access: PeerAccess,
    /// The memory budget of all clients.
    pub(crate) budget: Budget,
    /// Closes connections whose memory the store needs.
    pub(crate) eviction: Arc<tokio::sync::Notify>,
    pub(crate) mailbox: Mailbox,
    pub(crate) node: NodeClient,
    pub(crate) published: Arc<PublishedView>,
    pub(crate) metrics: Arc<NodeMetrics>,
    pub(crate) changes: Arc<Mutex<ChangeFeed>>,
    pub(crate) audit: Option<Arc<AuditQueue>>,
}

impl Shared {
    /// What the peer port proves about a caller, with the CAs that are loaded now.
    pub(crate) fn peer_access(&self, platform: &impl Platform) -> PeerAccess {
        self.access.with_shared_ca(platform.has_shared_ca())
    }

    pub(crate) fn task_runner<P: Platform>(&self, platform: &P) -> TaskRunner<P> {
        TaskRunner::new(platform.clone(), self.mailbox.control.clone())
    }
}

/// The capacities of the driver's queues.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct QueueSizes {
    /// Peer messages, and separately client requests, that may wait for the event loop.
    pub inputs: usize,
    /// Messages that may wait for one stream to a peer.
    pub stream: usize,
    /// Messages that may wait for the pipeline of one peer.
    pub pipeline: usize,
}

impl Default for QueueSizes {
    fn default() -> Self {
        Self { inputs: 4096, stream: 4096, pipeline: 64 }
    }
}

/// The part of the configuration that the driver itself needs.
#[derive(Clone, Debug, Default)]
pub struct DriverOptions {
    /// The name of this member, for its log.
    pub name: String,
    /// How long a client waits for a response before it gets an error.
    pub request_timeout: Duration,
    /// Decides which origins and hosts are accepted.
    pub gate: Arc<OriginPolicy>,
    /// The limits for clients.
    pub limits: ClientLimits,
    /// Additional URLs that serve metrics and health, and nothing else.
    pub metrics_urls: Arc<[Url]>,
    /// Set if this is a public discovery service. The client port then serves nothing else.
    pub tokens: Option<Arc<ServiceConfig>>,
    /// The command line of the process, without secrets.
    pub command_line: Arc<[String]>,
    /// The settings of the v3 API.
    pub v3: v3::V3Settings,
    /// The JWT keys, if clients get signed tokens. See [`DriverOptions::signing`].
    pub signer: Option<Arc<dyn Signer>>,
    /// The queue capacities. The simulator lowers them, so that short runs fill the queues.
    pub queues: QueueSizes,
}

impl DriverOptions {
    /// Derives the options from a configuration. They are only a part of it:
    /// [`Driver::from_config`](crate::Driver::from_config) applies all of it.
    pub fn of(config: &Config) -> Self {
        let elections = config.election_timeout.saturating_mul(2);
        Self {
            name: config.name.clone(),
            request_timeout: REQUEST_TIMEOUT_BASE.saturating_add(elections),
            gate: Arc::new(config.gate.clone()),
            limits: config.limits,
            metrics_urls: config.listen_metrics_urls.clone().into(),
            tokens: None,
            command_line: Arc::default(),
            v3: v3::V3Settings::of(config),
            signer: None,
            queues: QueueSizes::default(),
        }
    }

    /// Enables signed tokens (JWT).
    #[must_use]
    pub fn signing(mut self, signer: Arc<dyn Signer>) -> Self {
        self.v3.signed_tokens = Some(signer.terms());
        self.signer = Some(signer);
        self
    }
}

/// Signs and verifies the JWTs of the v3 API.
pub trait Signer: Debug + Send + Sync {
    /// Returns the options with which this member issues tokens.
    fn terms(&self) -> JwtOptions;

    /// Signs `text`. Returns `None` if this member has no signing key.
    fn sign(&self, text: &[u8]) -> Option<Vec<u8>>;

    /// Whether `signature` is valid for `text`.
    fn verifies(&self, text: &[u8], signature: &[u8]) -> bool;
}
