//! The latest view that the node has published for readers, and the routes of a proxy.

mod listeners;

use std::sync::{Arc, Mutex};
use std::time::Duration;

use arc_swap::ArcSwapOption;
use futures_util::FutureExt as _;
use quorate_core::api::health::HealthVerdict;
use quorate_core::api::readiness::CallNeeds;
use quorate_core::api::v3::RpcMethod;
use quorate_core::api::v3::caller::AuthVersion;
use quorate_core::api::v3::compaction_hashes::CompactionHashes;
use quorate_core::api::v3::defragment::is_defragmented;
use quorate_core::base::phase::Phase;
use quorate_core::interface::{Routes, Task, TaskResult, View};
use tokio::sync::Semaphore;

use crate::concurrency::sync::lock;
use crate::concurrency::timer::{with_timeout, yield_now};
use crate::concurrency::watch_channel::{WatchSender, watch_channel};
use crate::platform::Platform;
use crate::tasks::TaskRunner;
pub(crate) use listeners::{KeyListener, KeyListeners};

/// Each hash takes a thread, and reads all values.
const MAX_PEER_HASHES: usize = 2;

/// Shares the latest view with the connection tasks, and lets them wait for changes.
#[derive(Debug)]
pub(crate) struct PublishedView {
    view: ArcSwapOption<View>,
    routes: ArcSwapOption<Routes>,
    state: WatchSender<MemberState>,
    /// The tasks that wait for changes of v3 keys.
    pub(crate) listeners: KeyListeners,
    pub(crate) hashes: Mutex<CompactionHashes>,
    /// Limits the hashes that are computed for peers at a time.
    pub(crate) peer_hashes: Semaphore,
}

/// The properties of a member that tasks wait for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct MemberState {
    /// `None` before the first view.
    phase: Option<Phase>,
    is_identified: bool,
    ready: bool,
    health: HealthVerdict,
    has_leader: bool,
    term: u64,
    /// Whether a few calls may begin. That changes for no other call, unless one of these or the phase does.
    served: [bool; 5],
    is_proxy: bool,
    /// The compacted revision, and whether the history before it has been freed.
    compaction: (i64, bool),
}

impl PublishedView {
    pub(crate) fn new() -> Self {
        Self {
            view: ArcSwapOption::empty(),
            routes: ArcSwapOption::empty(),
            state: watch_channel(MemberState::default()).0,
            listeners: KeyListeners::default(),
            hashes: Mutex::default(),
            peer_hashes: Semaphore::new(MAX_PEER_HASHES),
        }
    }

    pub(crate) fn publish(&self, view: Arc<View>) {
        let is_identified = view.member.is_some() && view.cluster_id.is_some();
        let is_proxy = self.routes.load().is_some();
        let has_leader = view.leader.is_some();
        let is_out_of_service = view.is_out_of_service();
        let state = MemberState {
            phase: Some(view.phase()),
            is_identified,
            ready: view.ready,
            health: HealthVerdict::of(&view),
            has_leader,
            term: view.term,
            served: [
                CallNeeds::V2_MEMBERS,
                CallNeeds::v3(RpcMethod::Status, true, false),
                CallNeeds::v3(RpcMethod::Snapshot, true, false),
                CallNeeds::v3(RpcMethod::Range, true, false),
                CallNeeds::v3(RpcMethod::Range, true, true),
            ]
            .map(|needs| needs.are_met(&view)),
            is_proxy,
            compaction: (view.keys.compacted(), is_defragmented(&view, view.keys.compacted())),
        };
        let auth_version = AuthVersion::of(&view);
        let revisions = |view: &View| (view.keys.revision(), view.keys.compacted());
        let latest = revisions(&view);
        let keys = view.keys.clone();
        let before = self.view.swap(Some(view));
        self.state.set(state);
        if before.as_deref().map(revisions) != Some(latest) {
            self.listeners.schedule(&keys);
        }
        if is_out_of_service || before.is_some_and(|before| !auth_version.is_current(&before)) {
            // Some listeners may have lost their permissions, or all must end.
            self.listeners.wake_all();
        }
    }

    /// Wakes the listeners of changed keys, for as long as it is polled. It is a task of its own, so
    /// that the event loop does no work for each watch.
    pub(crate) async fn notify_listeners(&self) {
        loop {
            // Under heavy load the next round is always due, and the streams must run first. But a
            // needless yield would wake another thread.
            match self.listeners.scheduled().now_or_never() {
                Some(()) => yield_now().await,
                None => self.listeners.scheduled().await,
            }
            self.listeners.notify(|| self.with_view(|view| view.keys.clone()));
        }
    }

    /// Runs a client's task, unless it asks for the kept checksum of a compaction.
    pub(crate) async fn compute<P: Platform>(
        &self,
        runner: &TaskRunner<P>,
        mut task: Task,
    ) -> Option<TaskResult> {
        let kept = lock(&self.hashes).lookup(&mut task);
        match kept {
            Some(hash) => Some(TaskResult::HashedKeys(Ok(hash))),
            None => runner.run_for_client(task).await,
        }
    }

    /// Switches to proxy mode, forwarding by `routes`.
    pub(crate) fn set_routes(&self, routes: Arc<Routes>) {
        self.routes.store(Some(routes));
        let before = self.state.subscribe().get();
        self.state.set(MemberState { is_proxy: true, ..before });
    }

    /// Resolves once this node is a proxy.
    pub(crate) async fn wait_for_proxy(&self) {
        // `self` holds the sender, so the wait cannot end early with a closed channel.
        self.state.subscribe().wait_for(|state| state.is_proxy).await;
    }

    /// Returns the routes if this node is a proxy.
    pub(crate) fn routes(&self) -> Option<Arc<Routes>> {
        self.routes.load_full()
    }

    pub(crate) fn view(&self) -> Option<Arc<View>> {
        self.view.load_full()
    }

    /// Returns the latest view if it satisfies `predicate`. Otherwise no reference count changes.
    pub(crate) fn view_if(&self, predicate: impl FnOnce(&View) -> bool) -> Option<Arc<View>> {
        self.view.load().as_ref().filter(|view| predicate(view)).cloned()
    }

    /// Calls `f` with the latest view, if there is one. This is cheaper than [`Self::view`].
    pub(crate) fn with_view<T>(&self, f: impl FnOnce(&View) -> T) -> Option<T> {
        self.view.load().as_deref().map(f)
    }

    /// Waits for a view that has the member ID and the cluster ID.
    pub(crate) async fn wait_for_member_id(&self) -> Arc<View> {
        self.wait_for(|view| view.member.is_some() && view.cluster_id.is_some()).await
    }

    /// Waits for a view that satisfies `predicate`, or for this member to go out of service.
    pub(crate) async fn wait_while_in_service(
        &self,
        predicate: impl Fn(&View) -> bool,
    ) -> Arc<View> {
        self.wait_for(|view| predicate(view) || view.is_out_of_service()).await
    }

    /// Resolves once there has been no leader for `timeout`.
    pub(crate) async fn wait_leaderless<P: Platform>(&self, platform: &P, timeout: Duration) {
        let state = self.state.subscribe();
        loop {
            state.wait_for(|state| !state.has_leader).await;
            let elected = state.wait_for(|state| state.has_leader);
            if with_timeout(platform, timeout, elected).await.is_none() {
                return;
            }
        }
    }

    /// Waits for a view that satisfies `predicate`. Only a change of [`MemberState`] wakes the task.
    pub(crate) async fn wait_for(&self, predicate: impl Fn(&View) -> bool) -> Arc<View> {
        loop {
            if let Some(view) = self.view_if(&predicate) {
                return view;
            }
            let state = self.state.subscribe();
            state.wait_for(|_| self.view().is_some_and(|view| predicate(&view))).await;
        }
    }
}
