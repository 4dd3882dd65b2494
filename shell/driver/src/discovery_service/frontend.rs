//! A stateless discovery service, which stores its tokens in another cluster.

use std::sync::Arc;

use quorate_core::api::discovery_service::{Backend, ServiceConfig};
use quorate_core::base::note::Readiness;
use quorate_core::base::tls::TlsRole;
use quorate_core::base::url::Url;
use quorate_core::config::Resources;
use quorate_core::interface::{Exit, Input, StopCause};
use tokio::sync::mpsc;

use super::remote::RemoteStore;
use super::{DiscoveryHandler, DiscoveryPort};
use crate::bind::bind;
use crate::client::{Audience, port_limits};
use crate::control::Stopper;
use crate::control::readiness::{ReadinessListener, SERVING_STATUS};
use crate::http::{self, Admission};
use crate::platform::Platform;
use crate::shared::DriverOptions;
use crate::shutdown::TaskGroup;

/// A discovery service without a member and without a data directory.
pub struct DiscoveryFrontend<P: Platform> {
    platform: P,
    listen: Vec<Url>,
    options: DriverOptions,
    resources: Resources,
    config: Arc<ServiceConfig>,
    backend: Backend,
    stop: mpsc::UnboundedSender<Input>,
    stopped: mpsc::UnboundedReceiver<Input>,
    listener: Option<ReadinessListener>,
}

impl<P: Platform> DiscoveryFrontend<P> {
    /// Creates a service that will listen on `listen` once it is [run](Self::run).
    pub fn new(
        platform: P,
        listen: Vec<Url>,
        options: DriverOptions,
        config: ServiceConfig,
        backend: Backend,
    ) -> Self {
        let (stop, stopped) = mpsc::unbounded_channel();
        let config = Arc::new(config);
        let resources = Resources::default();
        let listener = None;
        Self { platform, listen, options, resources, config, backend, stop, stopped, listener }
    }

    /// Sets the resource limits for clients. By default, the flags' default values apply.
    #[must_use]
    pub fn with_resources(self, resources: Resources) -> Self {
        Self { resources, ..self }
    }

    /// Registers `listener`, which is called when this service is ready.
    pub fn on_readiness(&mut self, listener: ReadinessListener) {
        self.listener = Some(listener);
    }

    /// Returns a handle that stops this service. It can be used from any thread.
    pub fn stopper(&self) -> Stopper {
        Stopper::new(self.stop.clone())
    }

    /// Serves until it is stopped, or fails to bind its addresses.
    pub async fn run(mut self) -> Exit {
        let (tasks, mut shutdown) = TaskGroup::new();
        let listeners = match bind(&self.platform, "listen", &self.listen, TlsRole::Client).await {
            Ok(listeners) => listeners,
            Err(error) => return Exit::refused(error.into()),
        };
        let store = RemoteStore::new(self.platform.clone(), tasks.clone(), Arc::new(self.backend));
        let handler = DiscoveryHandler::new(self.platform.clone(), store, self.config);
        tasks.spawn(&self.platform, handler.clone().sweep());
        let admission = Admission::new(port_limits(&self.options.limits, self.resources));
        admission.lower_limit(self.options.limits.forwarded);
        let port = DiscoveryPort { options: self.options, handler, audience: Audience::Clients };
        for listener in listeners {
            let platform = self.platform.clone();
            let serve =
                http::listen(platform, tasks.clone(), listener, admission.clone(), port.clone());
            tasks.spawn(&self.platform, serve);
        }
        drop(tasks);
        drop(port);
        if let Some(listener) = &self.listener {
            listener(Readiness::Serves, SERVING_STATUS);
        }
        let _ = self.stopped.recv().await;
        shutdown.shutdown(&self.platform).await;
        Exit::Stopped(StopCause::Requested)
    }
}
