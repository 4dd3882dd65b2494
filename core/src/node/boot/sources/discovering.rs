//! Boots a member through a discovery service (`-discovery` or `-discovery-endpoints`).
//!
//! At first the member only queries the service, so a wrong or used-up token leaves no trace. If
//! the cluster has a free slot, the member binds its ports, and writes its identity and a record of
//! the pending registration. Then the member registers and waits for its peers.

use alloc::boxed::Box;

use super::new_cluster::{ClusterParams, NewCluster};
use crate::base::disk::{AtomicWrite, Op, OpResult, Ticket};
use crate::base::error::Refusal;
use crate::base::failure::{Failure, FailureKind};
use crate::base::http::CallResponse;
use crate::base::http::call_error::CallError;
use crate::base::id::CallId;
use crate::base::note::Note;
use crate::base::rng::Rng;
use crate::base::time::Instant;
use crate::config::{Config, Discovery, Fallback, FormPolicy};
use crate::discovery::{DiscoveryClient, DiscoveryStatus, Registration};
use crate::interface::{Effects, Output};
use crate::node::boot::{optional_file, read_file, refusals};
use crate::state::cluster::list::InitialCluster;
use crate::storage::disk_state::REGISTRATION;

/// The state of a boot through a discovery service.
#[derive(Debug)]
pub(crate) struct DiscoveryBoot {
    form: FormPolicy,
    fallback: Fallback,
    local: InitialCluster,
    step: DiscoveryStep,
}

#[derive(Debug)]
enum DiscoveryStep {
    /// Reads the record of an earlier registration.
    Reading(Ticket, Discovery, Rng),
    Querying(DiscoveryClient),
    /// Writes the record of the pending registration.
    Recording(AtomicWrite, DiscoveryClient),
}

/// The next step after a response from the discovery service.
pub(crate) enum DiscoveryDecision {
    Wait,
    /// The cluster has a free slot: prepare the data directory, then register.
    Register,
    /// All members have registered.
    Form(Box<NewCluster>),
    /// The cluster is full: become a proxy of these members.
    Proxy(InitialCluster),
}

impl DiscoveryBoot {
    /// Starts discovery. `local` lists only this member.
    pub(crate) fn begin(
        local: InitialCluster,
        form: FormPolicy,
        discovery: Discovery,
        rng: Rng,
        fx: &mut Effects<'_>,
    ) -> Self {
        let ticket = read_file(REGISTRATION.into(), fx.ops);
        let fallback = discovery.fallback;
        Self { form, fallback, local, step: DiscoveryStep::Reading(ticket, discovery, rng) }
    }

    /// Handles the result of a disk operation.
    ///
    /// # Errors
    /// The disk failed, the record is damaged, or this member cannot be registered.
    pub(crate) fn handle_disk(
        mut self: Box<Self>,
        config: &Config,
        now: Instant,
        done: OpResult,
        fx: &mut Effects<'_>,
    ) -> Result<Box<Self>, Failure> {
        self.step = match self.step {
            DiscoveryStep::Reading(ticket, discovery, rng) if ticket == done.ticket => {
                let file = optional_file(config, done.result)?;
                let recorded = file.map(|file| Registration::decode(&file)).transpose()?;
                let Discovery { token, via, .. } = discovery;
                let client = DiscoveryClient::new(token, via, config.data_dir.clone(), rng, now);
                DiscoveryStep::Querying(client.member(&self.local, recorded).map_err(failure_of)?)
            }
            DiscoveryStep::Recording(mut file, mut client) => {
                done.result.map_err(|error| refusals::disk(&config.data_dir, &error))?;
                if file.done(done.ticket, fx.ops) {
                    client.register(now);
                    DiscoveryStep::Querying(client)
                } else {
                    DiscoveryStep::Recording(file, client)
                }
            }
            step => step,
        };
        Ok(self)
    }

    /// Records the pending registration, then registers. The ports must be bound and the identity
    /// written.
    pub(crate) fn register(mut self: Box<Self>, now: Instant, fx: &mut Effects<'_>) -> Box<Self> {
        self.step = match self.step {
            DiscoveryStep::Querying(mut client) => match client.to_record() {
                Some(registration) => DiscoveryStep::Recording(registration.write(fx.ops), client),
                None => {
                    client.register(now);
                    DiscoveryStep::Querying(client)
                }
            },
            step => step,
        };
        self
    }

    /// Sends the next request, if it is due.
    pub(crate) fn wake(&mut self, now: Instant, fx: &mut Effects<'_>) {
        let DiscoveryStep::Querying(client) = &mut self.step else { return };
        if let Some((call, request)) = client.ask(now, || fx.next_call()) {
            fx.out.push(Output::Http { call, request });
        }
    }

    pub(crate) const fn awaits_registrations(&self) -> bool {
        matches!(&self.step, DiscoveryStep::Querying(client) if client.awaits_registrations())
    }

    /// When to call `wake` next.
    pub(crate) const fn deadline(&self) -> Option<Instant> {
        match &self.step {
            DiscoveryStep::Querying(client) => client.deadline(),
            DiscoveryStep::Reading(..) | DiscoveryStep::Recording(..) => None,
        }
    }

    /// Handles a response from the discovery service.
    ///
    /// # Errors
    /// This member cannot enter the cluster of this token.
    pub(crate) fn handle_response(
        &mut self,
        config: &Config,
        now: Instant,
        call: CallId,
        result: Result<CallResponse, CallError>,
        fx: &mut Effects<'_>,
    ) -> Result<DiscoveryDecision, Failure> {
        let DiscoveryStep::Querying(client) = &mut self.step else {
            return Ok(DiscoveryDecision::Wait);
        };
        let status = client.answered(now, call, result);
        fx.log_all(client.take_notes());
        if status.is_err() && client.record_is_wrong() {
            fx.ops.push(Op::Remove { path: REGISTRATION.into() });
        }
        match status.map_err(failure_of)? {
            DiscoveryStatus::Wait => Ok(DiscoveryDecision::Wait),
            DiscoveryStatus::Register => Ok(DiscoveryDecision::Register),
            DiscoveryStatus::Complete(list) => {
                let params =
                    ClusterParams { token: client.token().as_str().into(), form: self.form };
                Ok(DiscoveryDecision::Form(Box::new(NewCluster::new(list, params, &config.name)?)))
            }
            DiscoveryStatus::Full(_, refusal) if self.fallback == Fallback::Exit => {
                Err(failure_of(refusal))
            }
            DiscoveryStatus::Full(list, _) => {
                fx.log(Note::DiscoveryFull);
                Ok(DiscoveryDecision::Proxy(list))
            }
        }
    }
}

/// The discovery client is released, so its refusals get their kind here.
fn failure_of(refusal: Refusal) -> Failure {
    refusal.with_kind(FailureKind::Discovery)
}
