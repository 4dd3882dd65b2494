//! A client that keeps a proxy busy while members come and go. It uses both APIs, and keeps its gRPC
//! connection.
//!
//! A request may fail, because its member may stop at any time. But:
//!
//! - A read has each write that was acknowledged before it, and no write twice.
//! - A read-only proxy acknowledges no write.
//! - Without faults, the proxy never gives up on a v2 read while a member that it knows is serving.
//! - After the routines, the gRPC connection works again.

use std::collections::BTreeSet;
use std::time::Duration;

use prost::Message;
use quorate_core::api::v3::RpcMethod;
use quorate_core::proto::kv::{PutRequest, PutResponse, RangeRequest, RangeResponse};
use quorate_shell::grpc_client::{ChannelOptions, GrpcChannel, GrpcError};
use quorate_shell::timer::with_timeout;
use tokio::sync::oneshot;

use super::super::{MS, Process};
use super::client::at;
use super::{Operator, POLL_INTERVAL, Verdict};
use crate::oracles::guide::Outcome;
use crate::scenario::deployment::Spare;

/// Longer than the proxy's dial timeout, so that it gets to the next member.
const TIMEOUT: Duration = Duration::from_secs(2);

/// The mean pause between two requests is shortest after a member has come or gone, and then doubles.
/// So most requests meet a change, and a long wait costs few.
const MIN_PAUSE: u64 = 4 * MS;
const MAX_PAUSE: u64 = 250 * MS;

/// The routine `-force-new-cluster`. It loses the writes that its survivor lacks.
const FORCE: u64 = 6;

struct ProxyClient {
    actor: Operator,
    proxy: usize,
    channel: Option<GrpcChannel>,
    /// The v3 keys whose puts were acknowledged.
    keys: BTreeSet<String>,
}

impl Operator {
    /// Starts the client, if the run has one. Awaiting the result stops it, and gives its verdict.
    pub(super) fn begin_traffic(&mut self) -> impl Future<Output = Verdict> + use<> {
        let (stop, stopped) = oneshot::channel();
        let proxy = self.guide(|guide| guide.outcomes.iter().position(|it| *it == Outcome::Proxy));
        let task = proxy.filter(|_| self.deployment.options.proxy_traffic > 0).map(|proxy| {
            let client =
                ProxyClient { actor: self.fork(), proxy, channel: None, keys: BTreeSet::new() };
            self.platform.spawner.spawn(client.run(stopped))
        });
        async move {
            let Some(task) = task else { return Ok(()) };
            // After a violation, the client has stopped already.
            let _ = stop.send(());
            task.await.expect("no task is canceled")
        }
    }
}

impl ProxyClient {
    async fn run(mut self, stopped: oneshot::Receiver<()>) -> Verdict {
        tokio::select! {
            biased;
            _ = stopped => {}
            verdict = self.keep_busy() => verdict.map_err(at(self.proxy))?,
        }
        let deadline = self.actor.deadline();
        while !self.read_v3().await.map_err(at(self.proxy))? {
            if self.actor.now() > deadline {
                return Err(at(self.proxy)("no longer serves an old gRPC connection".to_owned()));
            }
            self.actor.sleep(5 * POLL_INTERVAL).await;
        }
        Ok(())
    }

    /// Resolves only with a violation.
    async fn keep_busy(&mut self) -> Result<(), String> {
        let options = &self.actor.deployment.options;
        let may_write = ![options.first_routine, options.second_routine].contains(&FORCE);
        let (mut mean, mut serving) = (MIN_PAUSE, Vec::new());
        loop {
            let is_served = match self.actor.rng.below(if may_write { 5 } else { 2 }) {
                0 => self.read_v2().await?,
                1 => self.read_v3().await?,
                kind => self.write(kind == 2).await?,
            };
            self.actor.world.lock().stats.guide_proxied += u64::from(is_served);
            self.actor.world.lock().stats.guide_unproxied += u64::from(!is_served);
            let before = std::mem::replace(&mut serving, self.serving_members());
            mean = if before == serving { MAX_PAUSE.min(2 * mean) } else { MIN_PAUSE };
            let pause = self.actor.rng.exp_delay(mean);
            self.actor.sleep(pause).await;
        }
    }

    /// Returns whether the write was acknowledged.
    async fn write(&mut self, is_v2: bool) -> Result<bool, String> {
        let is_written = if is_v2 {
            matches!(self.actor.try_write(self.proxy, TIMEOUT).await, Some((201, _)))
        } else {
            let key = format!("log/{}", self.actor.guide(|guide| guide.writes.next_number()));
            let put = PutRequest { key: key.clone().into(), ..PutRequest::default() };
            self.call::<PutResponse>(RpcMethod::Put, put).await.is_some() && self.keys.insert(key)
        };
        let deployment = &self.actor.deployment;
        if is_written
            && deployment.options.proxy == 2
            && self.proxy == deployment.host(Spare::Proxy)
        {
            return Err("is read-only, but has acknowledged a write".to_owned());
        }
        Ok(is_written)
    }

    /// Returns whether the read was served.
    async fn read_v2(&self) -> Result<bool, String> {
        let Self { actor, proxy, .. } = self;
        let (writes, before) = (actor.guide(|guide| guide.writes.clone()), self.serving_members());
        let is_ready = || actor.world.lock().has_reached_outcome(*proxy);
        let knows_all = !actor.has_faults() && is_ready();
        match actor.send(*proxy, "GET /v2/keys/log?quorum=true", "", TIMEOUT).await {
            Some((200, listing)) => writes.check(&listing).map(|()| true),
            Some((502, body))
                if knows_all
                    && is_ready()
                    && self.serving_members().iter().any(|it| before.contains(it)) =>
            {
                Err(format!("gives up on a read, although a member serves: {body}"))
            }
            _ => Ok(false),
        }
    }

    /// Returns whether the read was served.
    async fn read_v3(&mut self) -> Result<bool, String> {
        let range = RangeRequest {
            key: "log/".into(),
            range_end: "log0".into(),
            ..RangeRequest::default()
        };
        let Some(RangeResponse { kvs, .. }) = self.call(RpcMethod::Range, range).await else {
            return Ok(false);
        };
        if let Some(repeated) = kvs.iter().find(|kv| kv.version != 1) {
            return Err(format!("has a put that was applied twice: {repeated:?}"));
        }
        let lost = self.keys.iter().find(|key| kvs.iter().all(|kv| kv.key != key.as_bytes()));
        lost.map_or(Ok(true), |key| Err(format!("lacks the acknowledged put of {key}")))
    }

    /// Like gRPC's libraries, this connects again only after the connection has failed.
    async fn call<T: Message + Default>(
        &mut self,
        method: RpcMethod,
        request: impl Message,
    ) -> Option<T> {
        let Self { actor, proxy, channel, .. } = self;
        if channel.is_none() {
            let (to, options) = (actor.endpoint(*proxy), ChannelOptions::new(TIMEOUT));
            *channel = GrpcChannel::connect(&actor.platform, &to, &options).await.ok();
        }
        let call = channel.as_ref()?.unary(method.path(), &[], request.encode_to_vec().into());
        let result = with_timeout(&actor.platform, TIMEOUT, call).await?;
        actor.record(|| format!("n{proxy} {method:?}: {:?}", result.as_ref().map(drop)));
        if matches!(result, Err(GrpcError::Unsent(_) | GrpcError::Broken(_))) {
            *channel = None;
        }
        T::decode(result.ok()?).ok()
    }

    fn serving_members(&self) -> Vec<Process> {
        let members = self.actor.members();
        let state = &mut *self.actor.world.lock();
        let process = |host| state.process_on(host).filter(|_| state.has_reached_outcome(host));
        members.into_iter().filter_map(process).collect()
    }
}
