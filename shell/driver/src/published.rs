//! The view that readers see, or the routes by which a proxy forwards them.

mod listeners;

use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwapOption;
use quorate_core::api::v3::caller::AuthVersion;
use quorate_core::interface::{Routes, View};

use crate::platform::Platform;
use crate::watch_channel::{WatchSender, watch_channel};
pub(crate) use listeners::{KeyListener, KeyListeners};

/// The last view that the node has published.
#[derive(Debug)]
pub(crate) struct PublishedView {
    view: ArcSwapOption<View>,
    routes: ArcSwapOption<Routes>,
    state: WatchSender<MemberState>,
    /// Who waits for changes of keys of the v3 API.
    pub(crate) listeners: KeyListeners,
}

/// The states of a member that tasks wait for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct MemberState {
    started: bool,
    is_identified: bool,
    ready: bool,
    has_leader: bool,
    is_proxy: bool,
}

impl PublishedView {
    pub(crate) fn new() -> Self {
        Self {
            view: ArcSwapOption::empty(),
            routes: ArcSwapOption::empty(),
            state: watch_channel(MemberState::default()).0,
            listeners: KeyListeners::default(),
        }
    }

    pub(crate) fn publish(&self, view: Arc<View>) {
        let is_identified = view.member.is_some() && view.cluster_id.is_some();
        let is_proxy = self.routes.load().is_some();
        let has_leader = view.leader.is_some();
        let state =
            MemberState { started: true, is_identified, ready: view.ready, has_leader, is_proxy };
        let (keys, rules) = (view.keys.clone(), AuthVersion::of(&view));
        let before = self.view.swap(Some(view));
        self.state.set(state);
        self.listeners.notify(&keys);
        if before.is_some_and(|before| !rules.is_current(&before)) {
            // Some may not go on.
            self.listeners.wake_all();
        }
    }

    /// Makes this a proxy that forwards by `routes`.
    pub(crate) fn set_routes(&self, routes: Arc<Routes>) {
        self.routes.store(Some(routes));
        let before = self.state.subscribe().get();
        self.state.set(MemberState { is_proxy: true, ..before });
    }

    /// Ends once this is a proxy.
    pub(crate) async fn wait_for_proxy(&self) {
        // `self` holds the changer, so this wait ends only once the condition holds.
        self.state.subscribe().wait_for(|state| state.is_proxy).await;
    }

    /// How requests are forwarded, if this is a proxy.
    pub(crate) fn routes(&self) -> Option<Arc<Routes>> {
        self.routes.load_full()
    }

    /// The last published view.
    pub(crate) fn view(&self) -> Option<Arc<View>> {
        self.view.load_full()
    }

    /// What `look` sees in the last published view, if there is one. Cheaper than the view itself.
    pub(crate) fn with_view<T>(&self, f: impl FnOnce(&View) -> T) -> Option<T> {
        self.view.load().as_deref().map(f)
    }

    /// The view, once it names this member and its cluster.
    pub(crate) async fn wait_identified(&self) -> Arc<View> {
        self.wait_for(|view| view.member.is_some() && view.cluster_id.is_some()).await
    }

    /// Ends once there has been no leader for `timeout`.
    pub(crate) async fn wait_leaderless<P: Platform>(&self, platform: &P, timeout: Duration) {
        let state = self.state.subscribe();
        loop {
            state.wait_for(|state| !state.has_leader).await;
            tokio::select! {
                biased;
                () = state.wait_for(|state| state.has_leader) => {}
                () = platform.sleep(timeout) => return,
            }
        }
    }

    /// Waits for a view for which `predicate` is true.
    pub(crate) async fn wait_for(&self, predicate: impl Fn(&View) -> bool) -> Arc<View> {
        loop {
            if let Some(view) = self.view().filter(|view| predicate(view)) {
                return view;
            }
            let state = self.state.subscribe();
            state.wait_for(|_| self.view().is_some_and(|view| predicate(&view))).await;
        }
    }
}
