//! Verifies passwords, and changes users and roles.

use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use quorate_core::api::password_queue::{Source, Turns};
use quorate_core::api::v2::auth::change::{Change, Step};
use quorate_core::api::v2::auth::{self, Parsed, Target};
use quorate_core::api::v2::read::admit;
use quorate_core::auth::{Access, Claim, Verdict, Verified, judge_by_both, judge_v3_root};
use quorate_core::base::http::{Head, Reply};
use quorate_core::interface::{Computed, Request, Task, View};
use tokio::sync::oneshot;

use super::port::Port;
use crate::http::Incoming;
use crate::life::Life;
use crate::platform::{Caller, Platform};

/// The verified passwords, and the queue of those that wait for verification.
pub(super) struct Passwords {
    kept: Mutex<Kept>,
    life: Life,
}

struct Kept {
    verified: Verified,
    turns: Turns<Waiting>,
}

/// A client that waits for a hash.
struct Waiting {
    /// The user that it claims to be. Empty if it only needs the hash of a new password.
    user: String,
    answer: oneshot::Sender<Computed>,
}

impl Passwords {
    pub(super) fn new(key: [u8; 32], life: Life) -> Self {
        let (verified, turns) =
            (Verified::new(key), Turns::new(|client: &Waiting| client.answer.is_closed()));
        Self { kept: Mutex::new(Kept { verified, turns }), life }
    }

    fn kept(&self) -> MutexGuard<'_, Kept> {
        self.kept.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Kept {
    /// Ends a hash, and tells the clients that wait for it. The result is remembered even if none is
    /// left: a client with a short timeout comes again, and would never get in otherwise.
    fn end(&mut self, name: u64, claim: Option<(String, String)>, computed: &Computed) {
        let clients = self.turns.end(name);
        if let (Some((password, hash)), Computed::Verified(fits)) = (claim, computed) {
            for Waiting { user, .. } in &clients {
                if !fits {
                    self.verified.remember_wrong(&password, &hash);
                } else if !self.verified.knows(user, &password, &hash) {
                    self.verified.remember(user.clone(), &password, hash.clone());
                }
            }
        }
        for client in clients {
            let _ = client.answer.send(computed.clone());
        }
    }
}

/// The name in the certificate of a caller.
fn common_name(caller: &Caller) -> Option<&str> {
    caller.certificate.as_ref().and_then(|certificate| certificate.common_name.as_deref())
}

/// The password and the hash that a task compares.
fn claim(task: &Task) -> Option<(String, String)> {
    match task {
        Task::VerifyPassword { password, hash } => Some((password.clone(), hash.clone())),
        _ => None,
    }
}

impl<P: Platform> Port<P> {
    /// Whether the last published view admits requests, and grants this one without a password.
    pub(super) fn is_open(&self, head: &Head, caller: &Caller, access: Access<'_>) -> bool {
        let granted = |view: &View| {
            let access = self.shared.exposure.needed(view, access);
            admit(view)
                && judge_by_both(&view.auth, &view.users, head, common_name(caller), access)
                    == Verdict::Granted
        };
        self.shared.published.look(granted) == Some(true)
    }

    /// Whether the caller has the access that its request needs.
    pub(super) async fn may(
        &self,
        head: &Head,
        caller: &Caller,
        view: &View,
        access: Access<'_>,
    ) -> Result<bool, Reply> {
        let name = common_name(caller);
        let judge = |view: &View| judge_by_both(&view.auth, &view.users, head, name, access);
        self.is_granted(caller, view, judge).await
    }

    /// Whether the caller is root in the v3 API, or that has authentication off.
    pub(super) async fn is_v3_root(
        &self,
        head: &Head,
        caller: &Caller,
        view: &View,
    ) -> Result<bool, Reply> {
        let judge = |view: &View| judge_v3_root(&view.users, head, common_name(caller));
        self.is_granted(caller, view, judge).await
    }

    /// Verifies the password that the verdict of `judge` depends on.
    async fn is_granted(
        &self,
        caller: &Caller,
        view: &View,
        judge: impl Fn(&View) -> Verdict + Send,
    ) -> Result<bool, Reply> {
        let (mut view, mut latest) = (view, None);
        loop {
            let (user, password, hash) = match judge(view) {
                Verdict::Granted => return Ok(true),
                Verdict::Refused => return Ok(false),
                Verdict::Password { user, password, hash, granted } => {
                    let kept = self.passwords.kept();
                    if kept.verified.knows(&user, &password, &hash) {
                        return Ok(granted);
                    }
                    if kept.verified.refuses(&password, &hash) {
                        return Ok(false);
                    }
                    (user, password, hash)
                }
            };
            self.verify(caller.address, user, password, hash).await?;
            // The password may have been changed while this client waited for its turn.
            view = latest.insert(self.view(|_| true).await?);
        }
    }

    /// Refuses callers without root access. Judges by the first view for which `holds` is true.
    pub(super) async fn only_root(
        &self,
        head: &Head,
        caller: &Caller,
        holds: fn(&View) -> bool,
    ) -> Result<(), Reply> {
        let view = self.view(holds).await?;
        if self.may(head, caller, &view, Access::Root).await? {
            Ok(())
        } else {
            Err(auth::refused())
        }
    }

    /// Whether the password of a user fits its hash. The queue and the memory for passwords tell users
    /// apart by their names.
    pub(super) async fn fits(&self, address: Option<IpAddr>, claim: Claim) -> Result<bool, Reply> {
        let Claim { user, password, hash } = claim;
        {
            let kept = self.passwords.kept();
            let known = kept.verified.knows(&user, &password, &hash);
            if known || kept.verified.refuses(&password, &hash) {
                return Ok(known);
            }
        }
        self.verify(address, user, password, hash).await
    }

    /// Hashes a new password of the v3 API.
    pub(super) async fn hash(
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
        match self.compute(address, String::new(), task).await? {
            Computed::Hashed(hash) => Ok(hash),
            _ => Err(auth::busy()),
        }
    }

    /// Checks a password against the stored hash. The result is remembered.
    async fn verify(
        &self,
        address: Option<IpAddr>,
        user: String,
        password: String,
        hash: String,
    ) -> Result<bool, Reply> {
        let task = Task::VerifyPassword { password, hash };
        let computed = self.compute(address, user, task).await?;
        Ok(matches!(computed, Computed::Verified(true)))
    }

    /// Computes outside the loop, once it is the turn of this address and user.
    async fn compute(
        &self,
        address: Option<IpAddr>,
        user: String,
        task: Task,
    ) -> Result<Computed, Reply> {
        let (answer, receiver) = oneshot::channel();
        let client = Waiting { user: user.clone(), answer };
        // A client without a place in the queue notices that its channel has closed.
        drop(self.passwords.kept().turns.add(Source::new(address, user), task, client));
        self.work();
        receiver.await.map_err(|_| auth::busy())
    }

    /// Starts a worker if one is free.
    fn work(&self) {
        let mut begun = self.passwords.kept().turns.begin();
        if begun.is_none() {
            return;
        }
        let (platform, passwords) = (self.platform.clone(), Arc::clone(&self.passwords));
        self.passwords.life.spawn(&self.platform, async move {
            while let Some((name, task)) = begun {
                let claim = claim(&task);
                let computed = platform.compute(task).await;
                let mut kept = passwords.kept();
                kept.end(name, claim, &computed);
                begun = kept.turns.begin();
            }
        });
    }

    /// `/v2/auth`
    pub(super) async fn auth(
        &self,
        head: &Head,
        caller: &Caller,
        target: &Target,
        body: &mut Incoming<'_>,
    ) -> Result<Reply, Reply> {
        if target.access(head.method) == Some(Access::Root) {
            self.only_root(head, caller, admit).await?;
        }
        let body = if target.reads_body(head.method) {
            self.read(body, auth::BODY_LIMIT).await?
        } else {
            self.skip(body).await?;
            Bytes::new()
        };
        let view = self.view(admit).await?;
        match auth::parse(head, target, &body, &view, self.platform.entropy()) {
            Parsed::Read(reply) => Ok(reply),
            Parsed::Change(change) => self.change(caller, *change).await,
        }
    }

    async fn change(&self, caller: &Caller, mut change: Change) -> Result<Reply, Reply> {
        let mut step = change.begin();
        loop {
            step = match step {
                Step::Answer(reply) => return Ok(reply),
                Step::Ask(request) => {
                    let answered = self.ask(Request::Keys(request)).await;
                    // The change was published before the answer was sent.
                    let view = self.view(|_| true).await?;
                    change.answered(&answered, &view)
                }
                Step::Compute(task) => {
                    // Without a user name it has its own queue. So clients that guess a user's
                    // password do not delay it.
                    let computed = self.compute(caller.address, String::new(), task).await?;
                    let Computed::Hashed(hash) = computed else {
                        return Err(auth::busy());
                    };
                    let view = self.view(|_| true).await?;
                    change.hashed(hash, &view)
                }
            };
        }
    }
}
