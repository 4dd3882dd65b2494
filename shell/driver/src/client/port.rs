//! Answers the requests of clients.

use std::future::{Future, poll_fn};
use std::ops::Deref;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::Poll;

use bytes::Bytes;
use hyper::Response;
use hyper::body::Body as _;
use quorate_core::api::budget::Exhausted;
use quorate_core::api::front::{self, Resource};
use quorate_core::api::v2::read::not_ready;
use quorate_core::api::v2::render;
use quorate_core::api::{Context, Rendered, Route, limits, route};
use quorate_core::base::gate::Readable;
use quorate_core::base::http::{Head, Reply};
use quorate_core::base::id::ClusterId;
use quorate_core::base::time::{Instant, Wall};
use quorate_core::interface::{self, Computed, Request as Asked, Task, View};
use tokio::sync::{Semaphore, oneshot};

use super::auth::Passwords;
use super::backup::AT_A_TIME;
use super::page::Surveys;
use super::v3::{Chance, SNAPSHOTS, Sessions, SignedTokens};
use crate::ask::Asker;
use crate::http::{Answer, Call, Incoming, Outgoing, Request, Service, buffers};
use crate::life::Life;
use crate::platform::{Caller, Platform};
use crate::proxy::Forwarder;
use crate::shared::{Options, Shared};

/// A body is in memory so many times: as it came, decoded, and as a log entry.
const BODY_COPIES: usize = 3;

/// Computations over the whole store that clients may cause at a time. Each takes a thread.
const COMPUTATIONS: usize = 2;

/// Answers clients.
pub(crate) struct Port<P: Platform> {
    common: Arc<Common<P>>,
    audience: Audience,
}

/// What all ports for clients share.
pub(crate) struct Common<P: Platform> {
    pub(crate) platform: P,
    pub(super) shared: Shared,
    pub(crate) asker: Asker,
    pub(crate) watchers: Arc<Semaphore>,
    pub(super) v3_watches: Arc<Semaphore>,
    pub(super) passwords: Arc<Passwords>,
    pub(super) backups: Arc<Semaphore>,
    pub(super) snapshots: Arc<Semaphore>,
    computations: Arc<Semaphore>,
    pub(super) life: Life,
    pub(super) chance: Chance,
    pub(super) sessions: Sessions,
    pub(super) signed_tokens: SignedTokens,
    pub(super) surveys: Surveys,
    forwarder: Forwarder<P>,
}

/// The answer to a request, or why there is none, as it is being found.
type Answering<'a> = Pin<Box<dyn Future<Output = Result<Reply, Reply>> + Send + 'a>>;

impl<P: Platform> Clone for Port<P> {
    fn clone(&self) -> Self {
        Self { common: Arc::clone(&self.common), audience: self.audience }
    }
}

impl<P: Platform> Deref for Port<P> {
    type Target = Common<P>;

    fn deref(&self) -> &Common<P> {
        &self.common
    }
}

impl<P: Platform> Service for Port<P> {
    async fn answer(&self, mut request: Request<'_>, caller: &Caller) -> Option<Answer> {
        let Request { head, body } = &mut request;
        let readable = match let_in(&self.shared.options, self.audience, head, caller) {
            Ok(readable) => readable,
            Err(refusal) => return Some(refusal.into()),
        };
        let mut answer = match self.shared.published.routes() {
            Some(routes) => Box::pin(self.forwarder.forward(&routes, request, caller)).await,
            None => self.route(head, caller, body).await?,
        };
        answer.reply.headers.extend(readable.headers());
        Some(answer)
    }

    async fn call(&self, call: Call, caller: &Caller) -> Response<Outgoing> {
        self.grpc(call, caller, self.audience).await
    }
}

impl<P: Platform> Port<P> {
    pub(crate) fn new(platform: P, life: Life, shared: Shared) -> Self {
        let asker = shared.asker.clone();
        let [watchers, v3_watches] = watch_limits(&shared).map(Semaphore::new).map(Arc::new);
        let passwords = Arc::new(Passwords::new(platform.entropy(), life.clone()));
        let backups = Arc::new(Semaphore::new(AT_A_TIME));
        let snapshots = Arc::new(Semaphore::new(SNAPSHOTS));
        let mailbox = shared.mailbox.clone();
        let chance = Chance::new(&platform.entropy());
        let forwarder = Forwarder { platform: platform.clone(), life: life.clone(), mailbox };
        let common = Common {
            platform,
            shared,
            asker,
            watchers,
            v3_watches,
            passwords,
            backups,
            snapshots,
            computations: Arc::new(Semaphore::new(COMPUTATIONS)),
            life,
            chance,
            sessions: Sessions::default(),
            signed_tokens: SignedTokens::default(),
            surveys: Surveys::default(),
            forwarder,
        };
        Self { common: Arc::new(common), audience: Audience::Clients }
    }

    /// The same port for another audience.
    pub(crate) fn serving(mut self, audience: Audience) -> Self {
        self.audience = audience;
        self
    }

    /// Answers a request by its resource. A connection has room for the largest of the futures that
    /// it may run, so only those for keys have no box of their own. Returns nothing if the client is
    /// gone.
    async fn route(&self, head: &Head, caller: &Caller, body: &mut Incoming<'_>) -> Option<Answer> {
        let answering: Answering<'_> = match self.shared.exposure.filter(route(head)) {
            Route::Keys(target) => return Some(self.keys(head, caller, &target, body).await),
            Route::V3(method) => return Box::pin(self.gateway(method, head, caller, body)).await,
            Route::Backup => {
                let backup = Box::pin(self.backup(head, caller, body.reservation.account()));
                return Some(backup.await.unwrap_or_else(Answer::from));
            }
            Route::Members(target) => {
                Box::pin(async move { self.members(head, caller, &target, body).await })
            }
            Route::Auth(target) => {
                Box::pin(async move { self.auth(head, caller, &target, body).await })
            }
            Route::Page(part) => Box::pin(self.page(part, head, caller)),
            Route::Resource(resource) => Box::pin(self.resource(resource)),
            Route::Stats(resource) => Box::pin(self.stats(resource)),
            Route::Progress => Box::pin(self.progress()),
            Route::Metrics => Box::pin(self.metrics()),
            Route::Variables => Box::pin(self.variables()),
            Route::LogLevel => Box::pin(self.log_level(head, caller, body)),
            Route::Reply(reply) => return Some(reply.into()),
        };
        let (Ok(reply) | Err(reply)) = answering.await;
        Some(reply.into())
    }

    async fn resource(&self, resource: Resource) -> Result<Reply, Reply> {
        // This list has no way to say that the member is still starting.
        let holds =
            if resource == Resource::Machines { View::knows_users } else { |_: &View| true };
        let reply = resource.reply(&*self.view(holds).await?);
        if matches!(resource, Resource::Health(_)) {
            self.shared.counted.metrics.health(reply.status);
        }
        Ok(reply)
    }

    /// Sends a request to the node, and returns its answer.
    pub(crate) async fn ask(&self, request: Asked) -> interface::Response {
        self.ask_since(self.platform.mono(), request).await
    }

    /// As [`ask`](Self::ask), for a client that has waited since `began`.
    pub(super) async fn ask_since(&self, began: Instant, request: Asked) -> interface::Response {
        // Progress is known without the cluster.
        let began = (request != Asked::Progress).then_some(began);
        let answered = self.asker.once(began, request).await;
        if matches!(answered, interface::Response::Failed(_)) {
            self.shared.counted.metrics.failed();
        }
        answered
    }

    /// Computes over the whole store, in turn with other clients. `None` if this member stops.
    pub(super) async fn compute_in_turn(&self, task: Task) -> Option<Computed> {
        let turn = Arc::clone(&self.computations).acquire_owned().await.ok()?;
        let (platform, (sender, result)) = (self.platform.clone(), oneshot::channel());
        // A computation cannot be cancelled, so it keeps its turn even if the client gives up.
        self.life.spawn(&self.platform, async move {
            drop(sender.send(platform.compute(task).await));
            drop(turn);
        });
        result.await.ok()
    }

    /// How many watches are open.
    pub(super) fn open_watches(&self) -> u64 {
        let [v2, v3] = watch_limits(&self.shared);
        (v2 - self.watchers.available_permits() + (v3 - self.v3_watches.available_permits())) as u64
    }

    /// Reads a body of at most `limit` bytes.
    pub(super) async fn read(&self, body: &mut Incoming<'_>, limit: usize) -> Result<Bytes, Reply> {
        read(&self.platform, &self.shared.options, body, limit).await
    }

    /// Reads a body of at most `limit` bytes, or returns why that failed.
    pub(super) async fn try_read(
        &self,
        body: &mut Incoming<'_>,
        limit: usize,
    ) -> Result<Bytes, Unread> {
        try_read(&self.platform, &self.shared.options, body, limit).await
    }

    /// Reads a body to its end and ignores it. If the body is cut off, the client may have failed
    /// in the middle of its request, which must then not be carried out.
    pub(super) async fn skip(&self, body: &mut Incoming<'_>) -> Result<(), Unread> {
        if body.is_end_stream() {
            return Ok(());
        }
        in_time(&self.platform, &self.shared.options, skip_body(body)).await?
    }

    /// Returns the first view for which `holds` is true, if there is one in time.
    pub(crate) async fn view(&self, holds: fn(&View) -> bool) -> Result<Arc<View>, Reply> {
        let published = &self.shared.published;
        if let Some(view) = published.view().filter(|view| holds(view)) {
            return Ok(view);
        }
        tokio::select! {
            biased;
            view = published.once(holds) => Ok(view),
            () = self.platform.sleep(self.shared.options.request_timeout) => {
                Err(not_ready(published.view().as_deref()))
            }
        }
    }

    /// The cluster, once it is known.
    pub(crate) fn cluster(&self) -> Option<ClusterId> {
        self.shared.published.look(|view| view.cluster_id).flatten()
    }

    pub(crate) fn render(
        &self,
        response: &interface::Response,
        cluster: Option<ClusterId>,
        no_value_on_success: bool,
    ) -> Rendered {
        render::render(response, Context { cluster, now: self.cluster_time(), no_value_on_success })
    }

    /// The answer to a request for keys that was carried out.
    pub(super) fn about_keys(
        &self,
        response: &interface::Response,
        cluster: Option<ClusterId>,
        no_value_on_success: bool,
    ) -> Answer {
        let now = || self.cluster_time();
        match render::success(response, cluster, no_value_on_success, now, buffers::take) {
            Some(success) => success.into(),
            None => self.whole(response, cluster, no_value_on_success).into(),
        }
    }

    /// The time by which times to live are counted.
    fn cluster_time(&self) -> Wall {
        let now = self.platform.now();
        self.shared.published.look(|view| view.clock.read(now)).unwrap_or(now.wall)
    }

    /// An answer in one piece.
    pub(crate) fn whole(
        &self,
        response: &interface::Response,
        cluster: Option<ClusterId>,
        no_value_on_success: bool,
    ) -> Reply {
        match self.render(response, cluster, no_value_on_success) {
            Rendered::Whole(reply) | Rendered::Head(reply) => reply,
            // The node answers in parts only to a watch.
            Rendered::Part(_) | Rendered::End => {
                Reply { status: 500, headers: Vec::new(), body: Bytes::new() }
            }
        }
    }
}

/// How many watches may be open: those of v2, and those of v3.
fn watch_limits(shared: &Shared) -> [usize; 2] {
    let v3 = shared.resources.v3_watches.unwrap_or(usize::MAX);
    [shared.options.limits.watchers, v3].map(|limit| limit.min(Semaphore::MAX_PERMITS))
}

/// Which requests a port takes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Audience {
    /// All requests of clients.
    Clients,
    /// Only those for metrics and health.
    Observers,
}

/// Checks a request by its head. Returns which headers its answer needs so that browsers may read
/// it.
///
/// # Errors
/// The answer to a request that is refused.
pub(crate) fn let_in(
    options: &Options,
    audience: Audience,
    head: &Head,
    caller: &Caller,
) -> Result<Readable, Reply> {
    let readable = options.gate.admit(head, caller.secure)?;
    let url = head.path.len() + head.query.len();
    let limit = options.limits.url_bytes;
    if url > limit {
        return Err(limits::url_too_long(limit));
    }
    if audience == Audience::Observers {
        front::admit_observer(head)?;
    }
    Ok(readable)
}

/// Why the body of a request was not read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Unread {
    /// It has more bytes than this.
    TooLong(usize),
    /// It did not come in time.
    Late,
    /// It ended early.
    CutOff,
    /// The client's budget has no room for it.
    NoMemory(Exhausted),
}

impl From<Unread> for Reply {
    fn from(unread: Unread) -> Self {
        match unread {
            Unread::TooLong(limit) => limits::body_too_long(limit),
            Unread::Late => limits::body_is_late(),
            Unread::CutOff => limits::body_is_cut_off(),
            Unread::NoMemory(exhausted) => exhausted.reply(),
        }
    }
}

/// Reads a body of at most `limit` bytes.
///
/// # Errors
/// The answer to a body that is too long, late or cut off.
pub(crate) async fn read<P: Platform>(
    platform: &P,
    options: &Options,
    body: &mut Incoming<'_>,
    limit: usize,
) -> Result<Bytes, Reply> {
    try_read(platform, options, body, limit).await.map_err(Reply::from)
}

async fn try_read<P: Platform>(
    platform: &P,
    options: &Options,
    body: &mut Incoming<'_>,
    limit: usize,
) -> Result<Bytes, Unread> {
    in_time(platform, options, read_reserved(body, limit)).await?
}

/// Reads a body, and reserves memory as it arrives.
async fn read_reserved(body: &mut Incoming<'_>, limit: usize) -> Result<Bytes, Unread> {
    let mut whole = Vec::new();
    while let Some(frame) = poll_fn(|cx| Pin::new(&mut *body).poll_frame(cx)).await {
        let data = frame.map_err(|_| Unread::CutOff)?.into_data().unwrap_or_default();
        if data.len() > limit - whole.len() {
            return Err(Unread::TooLong(limit));
        }
        body.reservation.grow(BODY_COPIES * data.len()).map_err(Unread::NoMemory)?;
        if whole.is_empty() && body.is_end_stream() {
            return Ok(data);
        }
        whole.extend_from_slice(&data);
    }
    Ok(whole.into())
}

async fn skip_body(body: &mut Incoming<'_>) -> Result<(), Unread> {
    while let Some(frame) = poll_fn(|cx| Pin::new(&mut *body).poll_frame(cx)).await {
        frame.map_err(|_| Unread::CutOff)?;
    }
    Ok(())
}

/// Limits the time for reading a body.
pub(super) async fn in_time<P: Platform, T>(
    platform: &P,
    options: &Options,
    reading: impl Future<Output = T>,
) -> Result<T, Unread> {
    let mut reading = pin!(reading);
    // Nearly every body has arrived with its head, and needs no clock.
    if let Poll::Ready(read) = poll_fn(|cx| Poll::Ready(reading.as_mut().poll(cx))).await {
        return Ok(read);
    }
    tokio::select! {
        biased;
        read = reading => Ok(read),
        () = platform.sleep(options.limits.body_timeout) => Err(Unread::Late),
    }
}
