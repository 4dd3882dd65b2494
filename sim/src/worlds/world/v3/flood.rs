//! Floods one member with concurrent puts, and feeds the `fairness` oracle. Meanwhile, a second
//! connection sends one put, the probe.

use std::sync::Arc;

use quorate_core::api::v3::{RpcError, RpcRequest};
use quorate_core::interface::v3::{NodeRequest, NodeResponse, WriteRequest};
use quorate_core::interface::{Input, Output, Request, Response};
use quorate_core::proto::kv::{PutRequest, RangeRequest};
use quorate_core::proto::log::Proposal;
use quorate_shell::QueueSizes;
use quorate_shell::grpc_client::{ChannelOptions, GrpcChannel, GrpcError, MessageReceiver};

use super::super::http::{CONNECT_TIMEOUT, client_endpoint};
use super::super::platform::SimPlatform;
use super::super::sleep::Sleep;
use super::super::{MS, Process, WorldState};
use crate::environment::members::host_name;
use crate::oracles::fairness::Fairness;

const FLOOD_KEY: &str = "flood";
const PROBE_KEY: &str = "flood-probe";

/// Sends one flood in the safety phase, to a member that can take it.
pub(super) async fn run(platform: SimPlatform) {
    let liveness = Arc::clone(&platform.world.lock().liveness_began);
    let attempts = async {
        while platform.world.lock().v3.flood.is_none() {
            let delay = platform.world.lock().v3.rng.below(5000 * MS);
            Sleep::new(platform.world.clone(), delay).await;
            flood(&platform).await;
        }
    };
    tokio::select! {
        biased;
        () = liveness.notified() => {}
        () = attempts => {}
    }
}

/// Returns `None` if a fault interferes.
async fn flood(platform: &SimPlatform) -> Option<()> {
    let world = &platform.world;
    let host = world.lock().draw_rpc_options().host;
    let (to, options) = (client_endpoint(host_name(host)), ChannelOptions::new(CONNECT_TIMEOUT));
    let heavy = GrpcChannel::connect(platform, &to, &options).await.ok()?;
    let light = GrpcChannel::connect(platform, &to, &options).await.ok()?;
    let put = |key: &'static str| {
        RpcRequest::Put(PutRequest { key: key.into(), ..PutRequest::default() })
    };
    let count = world.lock().begin_flood(host)?;
    let mut calls = Vec::new();
    for _ in 0..count {
        calls.push(send(&heavy, put(FLOOD_KEY)).await?);
    }
    let mut results = vec![calls.remove(0).receive().await];
    calls.push(send(&light, put(PROBE_KEY)).await?);
    // A response to a later call on its connection proves that the probe has arrived.
    let read =
        RangeRequest { key: PROBE_KEY.into(), serializable: true, ..RangeRequest::default() };
    send(&light, RpcRequest::Range(read)).await?.receive().await.ok()?;
    world.lock().v3.flood.as_mut()?.1.on_probe_received();
    for mut call in calls {
        results.push(call.receive().await);
    }
    let refusal = RpcError::TooManyRequests.text();
    results.retain(
        |it| matches!(it, Err(GrpcError::Status { message, .. }) if message.starts_with(refusal)),
    );
    let state = &mut *world.lock();
    // Lowered limits of the node may be below the window.
    if state.options().waiting_requests + state.options().uncommitted_bytes == 0 {
        state.check(state.v3.flood.as_ref()?.1.on_refusals(results.len()));
    }
    Some(())
}

async fn send(channel: &GrpcChannel, request: RpcRequest) -> Option<MessageReceiver> {
    let (mut sender, receiver) = channel.call(request.method().path(), &[]).await.ok()?;
    sender.send(request.encode().into()).await;
    sender.finish();
    Some(receiver)
}

impl WorldState {
    /// Starts the oracle and returns the size of the flood, if the member takes v3 writes.
    fn begin_flood(&mut self, host: usize) -> Option<u64> {
        self.hosts[host].view().filter(|view| view.has_v3 && view.leader.is_some())?;
        let queue = match self.options().queue {
            0 => QueueSizes::default().inputs,
            queue => queue as usize,
        };
        self.v3.flood = Some((self.process_on(host)?, Fairness::new(host, queue)));
        Some(self.options().flood_puts)
    }

    pub(in super::super) fn track_flood_input(&mut self, process: Process, input: &Input) {
        let led_term = self.led_term(process.host);
        let Some((_, oracle)) = self.v3.flood.as_mut().filter(|it| it.0 == process) else { return };
        if let Input::Gone { id } = input {
            oracle.on_failure(*id);
        } else if let Input::Client { id, request: Request::V3(request) } = input
            && let NodeRequest::Write(WriteRequest { proposal: Proposal::Put(put), .. }) =
                &**request
            && (put.key == FLOOD_KEY || put.key == PROBE_KEY)
        {
            self.stats.floods += u64::from(put.key == PROBE_KEY);
            let verdict =
                if put.key == PROBE_KEY { oracle.on_probe() } else { oracle.on_put(*id, led_term) };
            self.check(verdict);
        }
    }

    pub(in super::super) fn track_flood_output(&mut self, process: Process, output: &Output) {
        let Output::Reply { id, response, .. } = output else { return };
        let led_term = self.led_term(process.host);
        let Some((_, oracle)) = self.v3.flood.as_mut().filter(|it| it.0 == process) else { return };
        match **response {
            Response::V3(NodeResponse::Written { revision, .. }) => {
                let verdict = oracle.on_applied(*id, revision, led_term);
                self.check(verdict);
            }
            _ => oracle.on_failure(*id),
        }
    }

    /// The term in which the member of a host leads, by its last view.
    fn led_term(&self, host: usize) -> Option<u64> {
        let view = self.hosts[host].view()?;
        (view.leader.is_some() && view.leader == view.member).then_some(view.term)
    }
}
