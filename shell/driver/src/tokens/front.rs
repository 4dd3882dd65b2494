//! A discovery service that stores nothing itself: a port in front of another cluster.

use std::sync::Arc;

use quorate_core::api::tokens::{Backend, Rules};
use quorate_core::base::note::Readiness;
use quorate_core::base::tls::Role;
use quorate_core::base::url::Url;
use quorate_core::config::Resources;
use quorate_core::interface::{Exit, Input};
use tokio::sync::mpsc;

use super::cluster::Cluster;
use super::{Desk, Port};
use crate::bind::bind;
use crate::client::door;
use crate::control::Stopper;
use crate::http::{self, Doors};
use crate::life::Life;
use crate::platform::Platform;
use crate::readiness::{ReadinessListener, SERVES};
use crate::shared::Options;

/// A discovery service without a member and without a data directory.
pub struct Front<P: Platform> {
    platform: P,
    listen: Vec<Url>,
    options: Options,
    resources: Resources,
    rules: Arc<Rules>,
    backend: Backend,
    stop: mpsc::UnboundedSender<Input>,
    stopped: mpsc::UnboundedReceiver<Input>,
    listener: Option<ReadinessListener>,
}

impl<P: Platform> Front<P> {
    /// A service at `listen` that has not begun.
    pub fn new(
        platform: P,
        listen: Vec<Url>,
        options: Options,
        rules: Rules,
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
    pub fn tell(&mut self, listener: ReadinessListener) {
        self.listener = Some(listener);
    }

    /// Returns a handle that asks this service to stop. It can be used from anywhere.
    pub fn stopper(&self) -> Stopper {
        Stopper::new(self.stop.clone())
    }

    /// Serves until it is asked to stop, or cannot listen.
    pub async fn run(mut self) -> Exit {
        let (life, mut ender) = Life::new();
        let listeners = match bind(&self.platform, &self.listen, Role::Client).await {
            Ok(listeners) => listeners,
            Err(error) => return Exit::Refused(error.into()),
        };
        let desk = Desk::new(self.rules);
        let keeper = Cluster::new(self.platform.clone(), life.clone(), Arc::new(self.backend));
        life.spawn(&self.platform, desk.clone().sweep(self.platform.clone(), keeper.clone()));
        let doors = Doors::new(door(&self.options.limits, self.resources));
        doors.narrow(self.options.limits.forwarded);
        let port = Port::new(self.platform.clone(), self.options, desk, keeper);
        for listener in listeners {
            let (platform, life) = (self.platform.clone(), life.clone());
            let serve = http::listen(platform, life.clone(), listener, doors.clone(), port.clone());
            life.spawn(&self.platform, serve);
        }
        drop(life);
        drop(port);
        if let Some(listener) = &self.listener {
            listener(Readiness::Serves, SERVES);
        }
        let _ = self.stopped.recv().await;
        ender.wind_down(&self.platform).await;
        Exit::Stopped { lines: Vec::new() }
    }
}
