//! Opens the ports of a node, and drains the client port when its view says so.

use std::sync::Arc;

use quorate_core::api::budget::Budget;
use quorate_core::base::phase::Phase;
use quorate_core::base::tls::TlsRole;
use quorate_core::base::url::Url;
use quorate_core::interface::{Input, ListenError};

use super::peer_service::PeerService;
use crate::bind::bind;
use crate::http::{self, Admission, Service};
use crate::platform::Platform;
use crate::shared::Shared;
use crate::shutdown::TaskGroup;
use crate::{client, peer};

/// All ports of a node.
pub(super) struct Ports<P: Platform, S> {
    pub(super) platform: P,
    pub(super) tasks: TaskGroup,
    pub(super) shared: Shared,
    pub(super) peers: (Vec<Url>, PeerService<P>),
    pub(super) clients: (Vec<Url>, S),
    pub(super) http_port: S,
    pub(super) metrics_port: S,
}

impl<P: Platform, S: Service> Ports<P, S> {
    /// Binds all ports before serving any, so that an address in use is noticed first.
    pub(super) async fn open(self) -> Result<(), ListenError> {
        let limits = self.shared.options.limits;
        let (peer_urls, peer_port) = &self.peers;
        let (client_urls, client_port) = &self.clients;
        let metrics_urls = &self.shared.options.metrics_urls;
        let client_flag =
            if self.shared.options.tokens.is_some() { "listen" } else { "listen-client-urls" };
        let http_urls = self.shared.exposure.http_urls();
        let peers = bind(&self.platform, "listen-peer-urls", peer_urls, TlsRole::Peer).await?;
        let clients = bind(&self.platform, client_flag, client_urls, TlsRole::Client).await?;
        let http =
            bind(&self.platform, "listen-client-http-urls", http_urls, TlsRole::Client).await?;
        let metrics_listeners =
            bind(&self.platform, "listen-metrics-urls", metrics_urls, TlsRole::Client).await?;

        let admission = Admission::new(peer::port_limits(&limits));
        for listener in peers {
            let (platform, tasks) = (self.platform.for_peers(), self.tasks.clone());
            let serve =
                http::listen(platform, tasks, listener, admission.clone(), peer_port.clone());
            let published = Arc::clone(&self.shared.published);
            // A proxy has no peers, so it releases the addresses.
            self.tasks.spawn(&self.platform, async move {
                tokio::select! {
                    biased;
                    () = serve => {}
                    () = published.wait_for_proxy() => {}
                }
            });
        }
        let port_limits = client::port_limits(&limits, self.shared.resources);
        // The metrics port has its own budget: it matters most when the clients' is exhausted.
        let metrics_budget = Budget::new(self.shared.budget.limit() / 8);
        let platform = self.platform.for_clients();
        for (tasks, ports, budget, eviction) in [
            (
                self.tasks.clone(),
                vec![(metrics_listeners, &self.metrics_port)],
                metrics_budget,
                Arc::default(),
            ),
            (
                self.client_tasks(),
                vec![(clients, client_port), (http, &self.http_port)],
                self.shared.budget.clone(),
                Arc::clone(&self.shared.eviction),
            ),
        ] {
            let mut admission = Admission::with_budget(port_limits, budget);
            admission.eviction = eviction;
            for (listeners, port) in ports {
                for listener in listeners {
                    let (admission, port) = (admission.clone(), port.clone());
                    let serve =
                        http::listen(platform.clone(), tasks.clone(), listener, admission, port);
                    tasks.spawn(&platform, serve);
                }
            }
            let published = Arc::clone(&self.shared.published);
            self.tasks.spawn_cancelable(&self.platform, async move {
                published.wait_for_proxy().await;
                admission.lower_limit(limits.forwarded);
            });
        }
        Ok(())
    }

    /// Returns the group for the client port's listeners and connections. It follows the phase of
    /// the member, and tells the node when its last task has ended.
    fn client_tasks(&self) -> TaskGroup {
        let (clients, mut port) = TaskGroup::new();
        let (node_tasks, published) = (self.tasks.clone(), Arc::clone(&self.shared.published));
        let control = self.shared.mailbox.control.clone();
        let _ = control.send(Input::ClientPort { is_open: true });
        self.tasks.spawn(&self.platform, async move {
            let draining = async {
                published.wait_for(|view| view.phase().is_draining()).await;
                port.drain();
                let closing = Phase::Draining { is_listening: false };
                published.wait_for(|view| view.phase() == closing).await;
            };
            tokio::select! {
                biased;
                () = draining => {}
                () = node_tasks.draining() => {}
            }
            port.close().await;
            let _ = control.send(Input::ClientPort { is_open: false });
        });
        clients
    }
}
