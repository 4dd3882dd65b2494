//! `lock` and `elect`, by the recipe of etcd's client, so that both kinds of client exclude each other.
//!
//! Each contender writes the key `NAME/LEASE` with its lease. The oldest key holds the lock, or leads.
//! All steps can be repeated, so a contender keeps its place when its member fails.

use std::future::pending;
use std::pin::pin;
use std::time::Duration;

use bytes::Bytes;
use quorate_core::api::v3::{RpcError, RpcRequest};
use quorate_core::proto::kv::{
    Compare, CompareTarget, Event, EventType, Operand, Operation, PutRequest, RangeRequest,
    RangeResponse, RequestOp, SortOrder, SortTarget, TxnRequest, TxnResponse,
};
use quorate_core::proto::maintenance::HeaderResponse;
use quorate_core::proto::watch::WatchCreateRequest;
use quorate_shell::Platform;
use tokio::time::{Instant, sleep, timeout_at};

use super::client::Client;
use super::error::{FAILED, bad_arguments, error};
use super::job::Job;
use super::process::{ChildError, StopSignals};
use super::report::Report;
use super::watch::Watcher;
use super::{Context, key_range, lease};
use crate::failure::CliError;

const LOCK_TTL_SECONDS: i64 = 10;
const ELECTION_TTL_SECONDS: i64 = 60;

/// A command gets SIGTERM when the TTL divided by this is left. So it has ended, by SIGKILL if
/// necessary, when the lock can pass to another client.
const GRACE_DIVISOR: u32 = 10;

/// The pause before a holder watches its key again, after a member has refused that.
const WATCH_RETRY_INTERVAL: Duration = Duration::from_secs(1);

pub(super) async fn lock<P: Platform>(context: &Context<'_, P>) -> Result<(), CliError> {
    let Some((name, command)) = context.line.arguments.split_first() else {
        let usage = "lock takes a lock name argument and an optional command to execute";
        return Err(bad_arguments(usage));
    };
    let ttl = Some(context.line.flags.number("ttl")).filter(|ttl| *ttl > 0);
    let contender = Contender::new(&context.client, name, ttl.unwrap_or(LOCK_TTL_SECONDS)).await?;
    contend(context, &contender, Bytes::new(), command, "session expired").await
}

pub(super) async fn elect<P: Platform>(context: &Context<'_, P>) -> Result<(), CliError> {
    let usage = match (context.line.arguments.as_slice(), context.line.flags.is_set("listen")) {
        ([name], true) => {
            return StopSignals::new()?.interrupt(observe(context, name)).await.unwrap_or(Ok(()));
        }
        ([name, proposal], false) => {
            let contender = Contender::new(&context.client, name, ELECTION_TTL_SECONDS).await?;
            let expired = "elect: session expired";
            return contend(context, &contender, proposal.clone(), &[], expired).await;
        }
        ([_], false) => "no proposal argument but -l not set",
        ([_, _], true) => "proposal given but -l is set",
        _ => "elect takes one election name argument and an optional proposal argument",
    };
    Err(bad_arguments(usage))
}

/// Waits for the contender's turn, and keeps it while `command` runs, or else until a signal.
async fn contend<P: Platform>(
    context: &Context<'_, P>,
    contender: &Contender<'_, P>,
    value: Bytes,
    command: &[Bytes],
    expired: &str,
) -> Result<(), CliError> {
    let mut signals = StopSignals::new()?;
    let ttl = Duration::from_secs(contender.ttl.unsigned_abs());
    let grace = if command.is_empty() { Duration::ZERO } else { ttl / GRACE_DIVISOR };
    let mut renewals = pin!(contender.keep_alive(ttl - grace));
    let expired = || error(FAILED, expired);
    let hold = async {
        let response = tokio::select! {
            biased;
            () = &mut renewals => return Err(expired()),
            acquired = signals.interrupt(contender.acquire(value)) => {
                acquired.ok_or_else(|| error(FAILED, "context canceled"))??.ok_or_else(expired)?
            }
        };
        let lost = async {
            tokio::select! {
                biased;
                () = &mut renewals => {}
                () = contender.await_deletion() => {}
            }
        };
        let Some((program, arguments)) = command.split_first() else {
            context.printer.print(&Report::Range { response: &response, values_only: false })?;
            return signals.interrupt(lost).await.map_or(Ok(()), |()| Err(expired()));
        };
        let revision = response.header.unwrap_or_default().revision.to_string();
        let variables =
            [("ETCD_LOCK_KEY", contender.key.to_vec()), ("ETCD_LOCK_REV", revision.into())];
        let failed = |failure: ChildError| error(failure.status, failure.cause);
        let job = Job::start(program, arguments, &variables).map_err(failed)?;
        // A signal does not release the lock, because the command may still be running.
        tokio::select! {
            biased;
            result = job.wait() => result.map_err(failed),
            () = lost => {
                let console = context.printer.console;
                console.hint("the lock is lost, so the command is stopped");
                console.hint("a longer --ttl tolerates a longer outage");
                job.stop(grace).await;
                Err(expired())
            }
        }
    };
    let held = hold.await;
    let released = contender.release().await;
    held.and(released)
}

/// A client's place in the queue for a lock or an election.
struct Contender<'a, P> {
    client: &'a Client<P>,
    name: &'a Bytes,
    key: Bytes,
    lease: i64,
    ttl: i64,
    /// When the lease was requested. Its TTL began no earlier.
    requested: Instant,
}

impl<'a, P: Platform> Contender<'a, P> {
    async fn new(client: &'a Client<P>, name: &'a Bytes, ttl: i64) -> Result<Self, CliError> {
        client.log_in().await?;
        let requested = Instant::now();
        let lease = lease::grant(client, ttl).await?;
        let key = [name, format!("/{:x}", lease.id).as_bytes()].concat().into();
        Ok(Self { client, name, key, lease: lease.id, ttl: lease.ttl, requested })
    }

    /// Renews the lease. Returns once it has expired, or was last renewed more than `limit` ago.
    async fn keep_alive(&self, limit: Duration) {
        let mut renewed = self.requested;
        loop {
            let renewal = async {
                sleep(lease::renewal_interval(self.ttl).saturating_sub(renewed.elapsed())).await;
                (Instant::now(), lease::renew(self.client, self.lease, self.ttl).await)
            };
            let Some(expiry) = renewed.checked_add(limit) else { return pending().await };
            match timeout_at(expiry, renewal).await {
                Ok((sent, Ok(response))) if response.ttl > 0 => renewed = sent,
                _ => return,
            }
        }
    }

    /// Joins the queue, and waits until no older key is left. Returns the contender's key, or `None`
    /// if that was deleted meanwhile.
    async fn acquire(&self, value: Bytes) -> Result<Option<RangeResponse>, CliError> {
        let key = self.key.clone();
        let is_absent = Compare {
            target: CompareTarget::Create.into(),
            key: key.clone(),
            target_union: Some(Operand::CreateRevision(0)),
            ..Compare::default()
        };
        let put =
            PutRequest { key: key.clone(), value, lease: self.lease, ..PutRequest::default() };
        let success = vec![RequestOp { request: Some(Operation::Put(put)) }];
        let join = TxnRequest { compare: vec![is_absent], success, failure: Vec::new() };
        self.client.call_persistently::<TxnResponse>(&RpcRequest::Txn(join)).await?;
        let own = RangeRequest { key, ..RangeRequest::default() };
        let Some(joined) = read(self.client, own.clone()).await?.kvs.pop() else { return Ok(None) };
        loop {
            let max_create_revision = joined.create_revision - 1;
            let older =
                RangeRequest { max_create_revision, ..first(self.name, SortOrder::Descend) };
            let mut response = read(self.client, older).await?;
            let Some(predecessor) = response.kvs.pop() else { break };
            let mut watcher = watch_after(self.client, &response, (predecessor.key, Bytes::new()));
            // Whatever happens to that key, the next read shows the state of the queue.
            next_events(&mut watcher).await?;
        }
        Ok(Some(read(self.client, own).await?).filter(|response| !response.kvs.is_empty()))
    }

    /// Returns once the key is gone. If another client deletes it, the lock passes on although the
    /// lease is still renewed.
    async fn await_deletion(&self) {
        let own = RangeRequest { key: self.key.clone(), ..RangeRequest::default() };
        loop {
            let is_watched = match read(self.client, own.clone()).await {
                Ok(response) if response.kvs.is_empty() => return,
                Ok(response) => {
                    let key = (self.key.clone(), Bytes::new());
                    next_events(&mut watch_after(self.client, &response, key)).await.is_ok()
                }
                Err(_) => false,
            };
            if !is_watched {
                sleep(WATCH_RETRY_INTERVAL).await;
            }
        }
    }

    /// Revokes the lease, which deletes the key.
    async fn release(&self) -> Result<(), CliError> {
        match self.client.call_repeatable::<HeaderResponse>(&lease::revocation(self.lease)).await {
            Err(error) if !error.is(RpcError::LeaseNotFound) => {
                Err(CliError::from(error).hint("the lease expires after its TTL"))
            }
            _ => Ok(()),
        }
    }
}

/// Prints each leader of an election, and each change of its proposal.
async fn observe<P: Platform>(context: &Context<'_, P>, name: &Bytes) -> Result<(), CliError> {
    let client = &context.client;
    let print = |response: &RangeResponse| {
        context.printer.print(&Report::Range { response, values_only: false })
    };
    let mut printed = None;
    loop {
        let request = first(name, SortOrder::Ascend);
        let all = (request.key.clone(), request.range_end.clone());
        let mut response = read(client, request).await?;
        (response.more, response.count) = (false, 0);
        let Some(leader) = response.kvs.first() else {
            next_events(&mut watch_after(client, &response, all)).await?;
            continue;
        };
        if printed.replace(leader.mod_revision) != Some(leader.mod_revision) {
            print(&response)?;
        }
        let mut watcher = watch_after(client, &response, (leader.key.clone(), Bytes::new()));
        'term: while let Some(events) = next_events(&mut watcher).await? {
            for event in events {
                let is_put = event.r#type() == EventType::Put;
                let Some(kv) = event.kv.filter(|_| is_put) else { break 'term };
                printed = Some(kv.mod_revision);
                response.header.get_or_insert_default().revision = kv.mod_revision;
                response.kvs = vec![kv];
                print(&response)?;
            }
        }
    }
}

/// Selects the oldest key of a queue, or the newest.
fn first(name: &[u8], order: SortOrder) -> RangeRequest {
    let (key, range_end) = key_range::prefix_range(&[name, b"/"].concat().into());
    let (sort_target, sort_order) = (SortTarget::Create.into(), order.into());
    RangeRequest { key, range_end, limit: 1, sort_target, sort_order, ..RangeRequest::default() }
}

async fn read<P: Platform>(
    client: &Client<P>,
    request: RangeRequest,
) -> Result<RangeResponse, CliError> {
    Ok(client.call_persistently(&RpcRequest::Range(request)).await?)
}

/// Watches a range for the changes after a read.
fn watch_after<'a, P: Platform>(
    client: &'a Client<P>,
    read: &RangeResponse,
    (key, range_end): (Bytes, Bytes),
) -> Watcher<'a, P> {
    let start_revision = read.header.unwrap_or_default().revision + 1;
    Watcher::new(
        client,
        WatchCreateRequest { key, range_end, start_revision, ..Default::default() },
    )
}

/// Waits for the next events. Returns `None` if they are compacted, so that the caller reads again.
async fn next_events<P: Platform>(
    watcher: &mut Watcher<'_, P>,
) -> Result<Option<Vec<Event>>, CliError> {
    let response = watcher.next().await?;
    match response.compact_revision {
        0 if response.canceled => Err(error(FAILED, response.cancel_reason)),
        0 => Ok(Some(response.events)),
        _ => Ok(None),
    }
}
