//! A discovery service that stores nothing itself: a port in front of another cluster.

use std::sync::Arc;

use quorate_core::api::discovery_service::{Backend, ServiceConfig};
use quorate_core::base::note::Readiness;
use quorate_core::base::tls::TlsRole;
use quorate_core::base::url::Url;
use quorate_core::config::Resources;
use quorate_core::interface::{Exit, Input};
use tokio::sync::mpsc;

use super::remote::RemoteStore;
use super::{DiscoveryHandler, DiscoveryPort};
use crate::bind::bind;
use crate::client::port_limits;
use crate::control::Stopper;
use crate::http::{self, Admission};
use crate::platform::Platform;
use crate::readiness::{ReadinessListener, SERVING_STATUS};
use crate::shared::DriverOptions;
use crate::shutdown::TaskGroup;

/// A discovery service without a member and without a data directory.
pub struct DiscoveryFrontend<P: Platform> {
    platform: P,
    listen: Vec<Url>,
    options: DriverOptions,
    resources: Resources,
    rules: Arc<ServiceConfig>,
    backend: Backend,
    stop: mpsc::UnboundedSender<Input>,
    stopped: mpsc::UnboundedReceiver<Input>,
    listener: Option<ReadinessListener>,
}

impl<P: Platform> DiscoveryFrontend<P> {
    /// A service at `listen` that has not begun.
    pub fn new(
        platform: P,
        listen: Vec<Url>,
        options: DriverOptions,
        rules: ServiceConfig,
        backend: Backend,
    ) -> Self {
        let (stop, stopped) = mpsc::unbounded_channel();
        let (rules, listener) = (Arc::new(rules), None);
        let resources = Resources::default();
        Self { platform, listen, options, resources, rules, backend, stop, stopped, listener }
    }

    /// Limits what clients may cost. Without this call, the defaults of the flags hold.
    #[must_use]
    pub fn with_resources(self, resources: Resources) -> Self {
        Self { resources, ..self }
    }

    /// Reports to `listener` when this service is ready.
    pub fn on_readiness(&mut self, listener: ReadinessListener) {
        self.listener = Some(listener);
    }

    /// Returns a handle that asks this service to stop. It can be used from anywhere.
    pub fn stopper(&self) -> Stopper {
        Stopper::new(self.stop.clone())
    }

    /// Serves until it is asked to stop, or cannot listen.
    pub async fn run(mut self) -> Exit {
        let (tasks, mut shutdown) = TaskGroup::new();
        let listeners = match bind(&self.platform, &self.listen, TlsRole::Client).await {
            Ok(listeners) => listeners,
            Err(error) => return Exit::Refused(error.into()),
        };
        let handler = DiscoveryHandler::new(self.rules);
        let store = RemoteStore::new(self.platform.clone(), tasks.clone(), Arc::new(self.backend));
        tasks.spawn(&self.platform, handler.clone().sweep(self.platform.clone(), store.clone()));
        let admission = Admission::new(port_limits(&self.options.limits, self.resources));
        admission.lower_limit(self.options.limits.forwarded);
        let port = DiscoveryPort::new(self.platform.clone(), self.options, handler, store);
        for listener in listeners {
            let (platform, tasks) = (self.platform.clone(), tasks.clone());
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
        Exit::Stopped { lines: Vec::new() }
    }
}
