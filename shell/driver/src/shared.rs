//! What the loop shares with the tasks around it.

use std::sync::Arc;
use std::time::Duration;

use quorate_core::Config;
use quorate_core::api::budget::Budget;
use quorate_core::api::discovery_service::ServiceConfig;
use quorate_core::api::v3;
use quorate_core::base::http::gate::OriginPolicy;
use quorate_core::base::url::Url;
use quorate_core::config::{ClientLimits, Exposure, Resources};

use crate::mailbox::Mailbox;
use crate::metrics::NodeMetrics;
use crate::node_client::NodeClient;
use crate::published::PublishedView;
use crate::signer::Signer;

/// How long a request may take, in addition to two election timeouts, as in etcd.
const REQUEST_TIMEOUT_BASE: Duration = Duration::from_secs(5);

/// What the loop shares with the tasks around it.
#[derive(Clone)]
pub(crate) struct Shared {
    pub(crate) options: DriverOptions,
    pub(crate) exposure: Arc<Exposure>,
    pub(crate) resources: Resources,
    /// The memory of the clients.
    pub(crate) budget: Budget,
    pub(crate) mailbox: Mailbox,
    pub(crate) node: NodeClient,
    pub(crate) published: Arc<PublishedView>,
    pub(crate) metrics: Arc<NodeMetrics>,
}

/// How much may wait in the driver's queues.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct QueueSizes {
    /// Messages of peers, and requests of clients, that wait for the loop.
    pub inputs: usize,
    /// Messages that wait for one stream to a peer.
    pub stream: usize,
    /// Messages that wait for the pipeline of one peer.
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
    /// How long a client waits for an answer before it gets an error.
    pub request_timeout: Duration,
    /// Decides which clients are accepted.
    pub gate: Arc<OriginPolicy>,
    /// The limits for clients.
    pub limits: ClientLimits,
    /// Additional URLs that serve metrics and health, and nothing else.
    pub metrics_urls: Arc<[Url]>,
    /// Set if this is a public discovery service. Then clients get nothing else.
    pub tokens: Option<Arc<ServiceConfig>>,
    /// The command line of the process, without secrets.
    pub command_line: Arc<[String]>,
    /// The settings of the v3 API.
    pub v3: v3::V3Settings,
    /// The keys for signed tokens, if clients get such: [`DriverOptions::signing`].
    pub signer: Option<Arc<dyn Signer>>,
    /// How much may wait. The simulator sets less, so that short runs fill the queues.
    pub queues: QueueSizes,
}

impl DriverOptions {
    /// The options that go with a configuration.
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

    /// The same options, with signed tokens.
    #[must_use]
    pub fn signing(mut self, signer: Arc<dyn Signer>) -> Self {
        self.v3.signed_tokens = Some(signer.terms());
        self.signer = Some(signer);
        self
    }
}
