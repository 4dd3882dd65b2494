//! Verifies passwords, and changes users and roles.

use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use quorate_core::api::password_queue::{PasswordQueue, Requester};
use quorate_core::api::v2::auth::change::{AuthChange, AuthStep};
use quorate_core::api::v2::auth::{self, AuthAction, AuthTarget};
use quorate_core::api::v2::read::admit;
use quorate_core::base::http::{Reply, RequestHead};
use quorate_core::interface::{Request, Task, TaskResult, View};
use quorate_core::state::v2::auth::{
    Access, AuthVerdict, PasswordCache, PasswordClaim, authorize_both_apis, authorize_v3_root,
};
use tokio::sync::oneshot;

use super::port::ClientPort;
use crate::http::Incoming;
use crate::platform::{ConnectInfo, Platform};
use crate::shutdown::TaskGroup;

/// The verified passwords, and the queue of those that wait for verification.
pub(super) struct PasswordVerifier {
    state: Mutex<PasswordState>,
    tasks: TaskGroup,
}

struct PasswordState {
    verified: PasswordCache,
    queue: PasswordQueue<HashWaiter>,
}

/// A client that waits for a hash.
struct HashWaiter {
    /// The user that it claims to be. Empty if it only needs the hash of a new password.
    user: String,
    sender: oneshot::Sender<TaskResult>,
}

impl PasswordVerifier {
    pub(super) fn new(key: [u8; 32], tasks: TaskGroup) -> Self {
        let (verified, queue) = (
            PasswordCache::new(key),
            PasswordQueue::new(|client: &HashWaiter| client.sender.is_closed()),
        );
        Self { state: Mutex::new(PasswordState { verified, queue }), tasks }
    }

    fn lock(&self) -> MutexGuard<'_, PasswordState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl PasswordState {
    /// Ends a hash, and tells the clients that wait for it. The result is remembered even if none is
    /// left: a client with a short timeout comes again, and would never get in otherwise.
    fn complete(&mut self, job_id: u64, claim: Option<(String, String)>, computed: &TaskResult) {
        let clients = self.queue.end(job_id);
        if let (Some((password, hash)), TaskResult::Verified(is_match)) = (claim, computed) {
            for HashWaiter { user, .. } in &clients {
                if !is_match {
                    self.verified.remember_wrong(&password, &hash);
                } else if !self.verified.knows(user, &password, &hash) {
                    self.verified.remember(user.clone(), &password, hash.clone());
                }
            }
        }
        for client in clients {
            let _ = client.sender.send(computed.clone());
        }
    }
}

/// The name in the certificate of a caller.
fn common_name(caller: &ConnectInfo) -> Option<&str> {
    caller.certificate.as_ref().and_then(|certificate| certificate.common_name.as_deref())
}

/// The password and the hash that a task compares.
fn password_and_hash(task: &Task) -> Option<(String, String)> {
    match task {
        Task::VerifyPassword { password, hash } => Some((password.clone(), hash.clone())),
        _ => None,
    }
}

impl<P: Platform> ClientPort<P> {
    /// Whether the last published view admits requests, and grants this one without a password.
    pub(super) fn is_allowed_without_password(
        &self,
        head: &RequestHead,
        caller: &ConnectInfo,
        access: Access<'_>,
    ) -> bool {
        let granted = |view: &View| {
            let access = self.shared.exposure.needed(view, access);
            admit(view)
                && authorize_both_apis(&view.auth, &view.users, head, common_name(caller), access)
                    == AuthVerdict::Granted
        };
        self.shared.published.with_view(granted) == Some(true)
    }

    /// Whether the caller has the access that its request needs.
    pub(super) async fn has_access(
        &self,
        head: &RequestHead,
        caller: &ConnectInfo,
        view: &View,
        access: Access<'_>,
    ) -> Result<bool, Reply> {
        let name = common_name(caller);
        let authorize =
            |view: &View| authorize_both_apis(&view.auth, &view.users, head, name, access);
        self.is_granted(caller, view, authorize).await
    }

    /// Whether the caller is root in the v3 API, or that has authentication off.
    pub(super) async fn is_v3_root(
        &self,
        head: &RequestHead,
        caller: &ConnectInfo,
        view: &View,
    ) -> Result<bool, Reply> {
        let authorize = |view: &View| authorize_v3_root(&view.users, head, common_name(caller));
        self.is_granted(caller, view, authorize).await
    }

    /// Verifies the password that the verdict of `authorize` depends on.
    async fn is_granted(
        &self,
        caller: &ConnectInfo,
        view: &View,
        authorize: impl Fn(&View) -> AuthVerdict + Send,
    ) -> Result<bool, Reply> {
        let (mut view, mut latest) = (view, None);
        loop {
            let (user, password, hash) = match authorize(view) {
                AuthVerdict::Granted => return Ok(true),
                AuthVerdict::Refused => return Ok(false),
                AuthVerdict::Password { user, password, hash, granted } => {
                    let state = self.passwords.lock();
                    if state.verified.knows(&user, &password, &hash) {
                        return Ok(granted);
                    }
                    if state.verified.refuses(&password, &hash) {
                        return Ok(false);
                    }
                    (user, password, hash)
                }
            };
            self.verify_password(caller.address, user, password, hash).await?;
            // The password may have been changed while this client waited for its turn.
            view = latest.insert(self.wait_for_view(|_| true).await?);
        }
    }

    /// Refuses callers without root access. Judges by the first view for which `predicate` is true.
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

    /// Whether the password of a user fits its hash. The queue and the memory for passwords tell users
    /// apart by their names.
    pub(super) async fn password_matches(
        &self,
        address: Option<IpAddr>,
        claim: PasswordClaim,
    ) -> Result<bool, Reply> {
        let PasswordClaim { user, password, hash } = claim;
        {
            let state = self.passwords.lock();
            let known = state.verified.knows(&user, &password, &hash);
            if known || state.verified.refuses(&password, &hash) {
                return Ok(known);
            }
        }
        self.verify_password(address, user, password, hash).await
    }

    /// Hashes a new password of the v3 API.
    pub(super) async fn hash_new_password(
        &self,
        address: Option<IpAddr>,
        password: String,
    ) -> Result<String, Reply> {
        let mut salt = [0; 16];
        salt.copy_from_slice(&self.platform.entropy()[..16]);
        let cost = self.shared.options.v3.password_cost;
        // Without a user name it has its own queue. So clients that guess a user's password do not
        // delay it.
        let task = Task::HashPasswordAt { cost, password, salt };
        match self.compute_queued(address, String::new(), task).await? {
            TaskResult::Hashed(hash) => Ok(hash),
            _ => Err(auth::busy()),
        }
    }

    /// Checks a password against the stored hash. The result is remembered.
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

    /// Computes outside the loop, once it is the turn of this address and user.
    async fn compute_queued(
        &self,
        address: Option<IpAddr>,
        user: String,
        task: Task,
    ) -> Result<TaskResult, Reply> {
        let (sender, receiver) = oneshot::channel();
        let client = HashWaiter { user: user.clone(), sender };
        // A client without a place in the queue notices that its channel has closed.
        drop(self.passwords.lock().queue.add(Requester::new(address, user), task, client));
        self.spawn_worker();
        receiver.await.map_err(|_| auth::busy())
    }

    /// Starts a worker if one is free.
    fn spawn_worker(&self) {
        let mut job = self.passwords.lock().queue.begin();
        if job.is_none() {
            return;
        }
        let (platform, passwords) = (self.platform.clone(), Arc::clone(&self.passwords));
        self.passwords.tasks.spawn(&self.platform, async move {
            while let Some((name, task)) = job {
                let claim = password_and_hash(&task);
                let computed = platform.compute(task).await;
                let mut state = passwords.lock();
                state.complete(name, claim, &computed);
                job = state.queue.begin();
            }
        });
    }

    /// `/v2/auth`
    pub(super) async fn handle_auth(
        &self,
        head: &RequestHead,
        caller: &ConnectInfo,
        target: &AuthTarget,
        body: &mut Incoming<'_>,
    ) -> Result<Reply, Reply> {
        if target.access(head.method) == Some(Access::Root) {
            self.require_root(head, caller, admit).await?;
        }
        let body = if target.reads_body(head.method) {
            self.read_body(body, auth::BODY_LIMIT).await?
        } else {
            self.discard_body(body).await?;
            Bytes::new()
        };
        let view = self.wait_for_view(admit).await?;
        match auth::parse(head, target, &body, &view, self.platform.entropy()) {
            AuthAction::Read(reply) => Ok(reply),
            AuthAction::Change(change) => self.apply_auth_change(caller, *change).await,
        }
    }

    async fn apply_auth_change(
        &self,
        caller: &ConnectInfo,
        mut change: AuthChange,
    ) -> Result<Reply, Reply> {
        let mut step = change.begin();
        loop {
            step = match step {
                AuthStep::Answer(reply) => return Ok(reply),
                AuthStep::Ask(request) => {
                    let response = self.send_to_node(Request::Keys(request)).await;
                    // The change was published before the answer was sent.
                    let view = self.wait_for_view(|_| true).await?;
                    change.answered(&response, &view)
                }
                AuthStep::Compute(task) => {
                    // Without a user name it has its own queue. So clients that guess a user's
                    // password do not delay it.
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
