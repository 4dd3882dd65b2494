//! Authenticates clients, queues password hashing, and serves `/v2/auth`.

use std::net::IpAddr;
use std::pin::pin;
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use quorate_core::api::password_queue::{PasswordQueue, Requester};
use quorate_core::api::readiness::CallNeeds;
use quorate_core::api::v2::auth::change::{AuthChange, AuthStep};
use quorate_core::api::v2::auth::{self, AuthAction, AuthTarget};
use quorate_core::api::v2::read::admit;
use quorate_core::base::http::{Reply, RequestHead};
use quorate_core::interface::{Request, Task, TaskResult, View};
use quorate_core::state::v2::auth::password::NewPassword;
use quorate_core::state::v2::auth::{
    Access, AuthVerdict, PasswordCache, PasswordClaim, authorize_both_apis, authorize_v3_user,
};
use tokio::sync::oneshot;

use super::ClientPort;
use crate::concurrency::sync::lock;
use crate::http::Incoming;
use crate::platform::{ConnectInfo, Platform};
use crate::shutdown::TaskGroup;

/// Caches verification results, and queues the passwords that still need hashing.
pub(super) struct PasswordVerifier {
    state: Mutex<PasswordState>,
    tasks: TaskGroup,
}

struct PasswordState {
    verified: PasswordCache,
    queue: PasswordQueue<HashWaiter>,
}

/// A client that is waiting for a hash computation.
struct HashWaiter {
    /// The claimed user name. Empty if the client only needs the hash of a new password.
    user: String,
    sender: oneshot::Sender<TaskResult>,
}

impl PasswordVerifier {
    pub(super) fn new(key: [u8; 32], tasks: TaskGroup) -> Self {
        let verified = PasswordCache::new(key);
        let queue = PasswordQueue::new(|client: &HashWaiter| client.sender.is_closed());
        Self { state: Mutex::new(PasswordState { verified, queue }), tasks }
    }
}

impl PasswordState {
    /// Finishes a hash job and notifies its waiters. The result is cached even if they have all
    /// given up: otherwise a client with a short timeout would retry and never log in.
    fn complete(&mut self, job_id: u64, claim: Option<(String, String)>, computed: &TaskResult) {
        let clients = self.queue.end(job_id);
        if let (Some((password, hash)), TaskResult::Verified(is_match)) = (claim, computed) {
            for HashWaiter { user, .. } in &clients {
                if !is_match {
                    self.verified.remember_wrong(&password, &hash);
                } else if !self.verified.is_known_correct(user, &password, &hash) {
                    self.verified.remember(user.clone(), &password, hash.clone());
                }
            }
        }
        for client in clients {
            let _ = client.sender.send(computed.clone());
        }
    }
}

/// Returns the common name in the client's certificate.
pub(super) fn common_name(caller: &ConnectInfo) -> Option<&str> {
    caller.certificate.as_ref().and_then(|certificate| certificate.common_name.as_deref())
}

/// Returns the password and the hash that a verification task compares.
fn password_and_hash(task: &Task) -> Option<(String, String)> {
    match task {
        Task::VerifyPassword { password, hash } => Some((password.clone(), hash.clone())),
        _ => None,
    }
}

impl<P: Platform> ClientPort<P> {
    /// Whether this member meets the `needs`, and grants `access` without verifying a password.
    pub(super) fn is_allowed_without_password(
        &self,
        head: &RequestHead,
        caller: &ConnectInfo,
        access: Access<'_>,
        needs: CallNeeds,
    ) -> bool {
        let granted = |view: &View| {
            let access = self.shared.exposure.required_access(view, access);
            needs.are_met(view)
                && authorize_both_apis(&view.auth, &view.users, head, common_name(caller), access)
                    == AuthVerdict::Granted
        };
        self.shared.published.with_view(granted) == Some(true)
    }

    /// Whether the caller has `access`. Verifies its password if necessary.
    pub(super) async fn has_access(
        &self,
        head: &RequestHead,
        caller: &ConnectInfo,
        view: &View,
        access: Access<'_>,
    ) -> Result<bool, Reply> {
        let name = common_name(caller);
        let authorize = |view: &View| {
            let verdict = authorize_both_apis(&view.auth, &view.users, head, name, access);
            // The verdict for a known user depends on the password.
            if verdict == AuthVerdict::Refused && head.header("authorization").is_some() {
                self.shared.metrics.refusals.record_login(self.platform.mono(), caller.address);
            }
            verdict
        };
        self.is_granted(caller, view, authorize).await
    }

    /// Whether the caller is the v3 root user, or v3 authentication is disabled.
    pub(super) async fn is_v3_root(
        &self,
        head: &RequestHead,
        caller: &ConnectInfo,
        view: &View,
    ) -> Result<bool, Reply> {
        self.has_v3_access(head, caller, view, Access::Root).await
    }

    /// Whether the v3 users grant `access`, or v3 authentication is disabled.
    pub(super) async fn has_v3_access(
        &self,
        head: &RequestHead,
        caller: &ConnectInfo,
        view: &View,
        access: Access<'_>,
    ) -> Result<bool, Reply> {
        let name = common_name(caller);
        let authorize = |view: &View| authorize_v3_user(&view.users, head, name, access);
        self.is_granted(caller, view, authorize).await
    }

    /// Evaluates `authorize`, and verifies the password if the verdict depends on one.
    async fn is_granted(
        &self,
        caller: &ConnectInfo,
        view: &View,
        authorize: impl Fn(&View) -> AuthVerdict + Send,
    ) -> Result<bool, Reply> {
        let mut view = view;
        let mut latest = None;
        loop {
            let (user, password, hash) = match authorize(view) {
                AuthVerdict::Granted => return Ok(true),
                AuthVerdict::Refused => return Ok(false),
                AuthVerdict::Password { user, password, hash, granted } => {
                    let state = lock(&self.passwords.state);
                    if state.verified.is_known_correct(&user, &password, &hash) {
                        return Ok(granted);
                    }
                    if state.verified.is_known_wrong(&password, &hash) {
                        self.shared
                            .metrics
                            .refusals
                            .record_login(self.platform.mono(), caller.address);
                        return Ok(false);
                    }
                    (user, password, hash)
                }
            };
            self.verify_password(caller.address, user, password, hash).await?;
            // The password may have changed while this client was queued.
            view = latest.insert(self.wait_for_view(|_| true).await?);
        }
    }

    /// Refuses callers without root access, according to the first view that satisfies `predicate`.
    pub(super) async fn require_root(
        &self,
        head: &RequestHead,
        caller: &ConnectInfo,
        predicate: fn(&View) -> bool,
    ) -> Result<(), Reply> {
        let view = self.wait_for_view(predicate).await?;
        if self.has_access(head, caller, &view, Access::Root).await? {
            Ok(())
        } else {
            Err(auth::unauthorized())
        }
    }

    /// Whether the claimed password matches its hash. The queue and the cache distinguish users by
    /// name only.
    pub(super) async fn password_matches(
        &self,
        address: Option<IpAddr>,
        claim: PasswordClaim,
    ) -> Result<bool, Reply> {
        let PasswordClaim { user, password, hash } = claim;
        {
            let state = lock(&self.passwords.state);
            let known = state.verified.is_known_correct(&user, &password, &hash);
            if known || state.verified.is_known_wrong(&password, &hash) {
                return Ok(known);
            }
        }
        self.verify_password(address, user, password, hash).await
    }

    /// Hashes a new password of the v3 API.
    pub(super) async fn hash_new_password(
        &self,
        address: Option<IpAddr>,
        password: NewPassword,
    ) -> Result<String, Reply> {
        let mut salt = [0; 16];
        salt.copy_from_slice(&self.platform.entropy()[..16]);
        let cost = self.shared.options.v3.password_cost;
        // The empty user name selects a separate queue, so login attempts cannot delay this hash.
        let task = Task::HashPassword { cost, password, salt };
        match self.compute_queued(address, String::new(), task).await? {
            TaskResult::Hashed(hash) => Ok(hash),
            _ => Err(auth::busy()),
        }
    }

    /// Checks a password against the stored hash, and caches the result.
    async fn verify_password(
        &self,
        address: Option<IpAddr>,
        user: String,
        password: String,
        hash: String,
    ) -> Result<bool, Reply> {
        let task = Task::VerifyPassword { password, hash };
        let computed = self.compute_queued(address, user, task).await?;
        Ok(matches!(computed, TaskResult::Verified(true)))
    }

    /// Runs `task` outside the event loop, queued fairly by client address and user name.
    async fn compute_queued(
        &self,
        address: Option<IpAddr>,
        user: String,
        task: Task,
    ) -> Result<TaskResult, Reply> {
        let (sender, receiver) = oneshot::channel();
        let client = HashWaiter { user: user.clone(), sender };
        // If the queue is full, the waiter is dropped, which closes its channel.
        drop(lock(&self.passwords.state).queue.add(Requester::new(address, user), task, client));
        self.spawn_worker();
        receiver.await.map_err(|_| auth::busy())
    }

    /// Starts a hashing worker, unless the maximum number is already running.
    fn spawn_worker(&self) {
        let mut job = lock(&self.passwords.state).queue.begin();
        if job.is_none() {
            return;
        }
        let runner = self.shared.task_runner(&self.platform);
        let passwords = Arc::clone(&self.passwords);
        self.passwords.tasks.spawn(&self.platform, async move {
            while let Some((job_id, task)) = job {
                let claim = password_and_hash(&task);
                // Only a bug can fail this task, and the node then halts.
                let Some(computed) = runner.run_for_client(task).await else { return };
                let mut state = lock(&passwords.state);
                state.complete(job_id, claim, &computed);
                job = state.queue.begin();
            }
        });
    }

    /// Handles `/v2/auth`.
    pub(super) async fn handle_auth(
        &self,
        head: &RequestHead,
        caller: &ConnectInfo,
        target: &AuthTarget,
        body: &mut Incoming<'_>,
    ) -> Result<Reply, Reply> {
        self.await_v2(CallNeeds::V2_STATE, head).await?;
        if target.access(head.method) == Some(Access::Root) {
            self.require_root(head, caller, admit).await?;
        }
        let text = if target.reads_body(head.method) {
            self.read_body(body, auth::BODY_LIMIT).await?
        } else {
            self.discard_body(body).await?;
            Bytes::new()
        };
        let view = self.wait_for_view(admit).await?;
        match auth::parse(head, target, &text, &view, self.platform.entropy()) {
            AuthAction::Read(reply) => Ok(reply),
            AuthAction::Change(change) => self.apply_auth_change(caller, *change, body).await,
        }
    }

    async fn apply_auth_change(
        &self,
        caller: &ConnectInfo,
        change: AuthChange,
        body: &mut Incoming<'_>,
    ) -> Result<Reply, Reply> {
        let mut change = change.with_password_cost(self.shared.options.v3.password_cost);
        let mut step = change.begin();
        loop {
            step = match step {
                AuthStep::Answer(reply) => return Ok(reply),
                AuthStep::Ask(request) => {
                    let write = pin!(self.send_to_node(Request::Keys(request)));
                    let response = self.while_client_waits(body, write).await;
                    // The node publishes the change before it responds.
                    let view = self.wait_for_view(|_| true).await?;
                    change.answered(&response, &view)
                }
                AuthStep::Compute(task) => {
                    // The empty user name selects a separate queue, as in `hash_new_password`.
                    let computed = self.compute_queued(caller.address, String::new(), task).await?;
                    let TaskResult::Hashed(hash) = computed else {
                        return Err(auth::busy());
                    };
                    let view = self.wait_for_view(|_| true).await?;
                    change.hashed(hash, &view)
                }
            };
        }
    }
}
