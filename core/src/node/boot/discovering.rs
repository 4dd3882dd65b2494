//! A start with a discovery service.
//!
//! At first the member only queries the service, so a wrong or used-up token leaves no trace. Once
//! there is a place for this member, the ports are bound, and the directory gets an identity and a
//! record of the coming registration. Then the member registers, and waits for the others.

use alloc::boxed::Box;
use alloc::string::String;

use super::new_cluster::{ClusterParams, NewCluster};
use super::refusals;
use super::stage::BootPath;
use crate::base::disk::{AtomicWrite, DiskErrorKind, Op, OpOutput, OpResult, Ticket};
use crate::base::error::Refusal;
use crate::base::http::CallResponse;
use crate::base::id::CallId;
use crate::base::note::Note;
use crate::base::rng::Rng;
use crate::base::time::Instant;
use crate::config::{Config, Discovery, Fallback, FormPolicy};
use crate::discovery::{DiscoveryClient, DiscoveryStatus, Registration};
use crate::interface::{Effects, Output};
use crate::node::boot::StageResult;
use crate::state::cluster::list::InitialCluster;
use crate::storage::disk_state::REGISTRATION;

/// A member that finds the others through a discovery service.
#[derive(Debug)]
pub(super) struct DiscoveryBoot {
    form: FormPolicy,
    fallback: Fallback,
    local: InitialCluster,
    step: DiscoveryStep,
}

#[derive(Debug)]
enum DiscoveryStep {
    /// Reads the record of an earlier registration.
    Reading(Ticket, Discovery, Rng),
    /// Queries the service.
    Querying(DiscoveryClient),
    /// Records the coming registration.
    Recording(AtomicWrite, DiscoveryClient),
}

impl DiscoveryBoot {
    /// Begins to look for the others. `local` lists this member alone.
    pub(super) fn begin(
        local: InitialCluster,
        form: FormPolicy,
        discovery: Discovery,
        rng: Rng,
        fx: &mut Effects<'_>,
    ) -> Self {
        let ticket = fx.ops.ticket();
        fx.ops.push(Op::Read { path: REGISTRATION.into(), ticket });
        let fallback = discovery.fallback;
        Self { form, fallback, local, step: DiscoveryStep::Reading(ticket, discovery, rng) }
    }

    /// A disk operation has ended.
    ///
    /// # Errors
    /// The disk failed, the record is damaged, or this member cannot be registered.
    pub(super) fn handle_disk(
        mut self: Box<Self>,
        config: &Config,
        now: Instant,
        done: OpResult,
        fx: &mut Effects<'_>,
    ) -> Result<StageResult<Box<Self>, BootPath>, Refusal> {
        self.step = match self.step {
            DiscoveryStep::Reading(ticket, discovery, rng) if ticket == done.ticket => {
                let recorded = match done.result {
                    Ok(OpOutput::Bytes(file)) => Some(Registration::decode(&file)?),
                    Err(error) if error.kind != DiskErrorKind::NotFound => {
                        return Err(refusals::disk(&config.data_dir, &error));
                    }
                    _ => None,
                };
                let Discovery { token, via, .. } = discovery;
                let client = DiscoveryClient::new(token, via, config.data_dir.clone(), rng, now);
                DiscoveryStep::Querying(client.member(&self.local, recorded)?)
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
        Ok(StageResult::Waiting(self))
    }

    /// Records the coming registration, then registers. By now the ports are bound, and the
    /// directory has an identity.
    pub(super) fn register(mut self: Box<Self>, now: Instant, fx: &mut Effects<'_>) -> Box<Self> {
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

    /// Time has passed.
    pub(super) fn wake(&mut self, now: Instant, fx: &mut Effects<'_>) {
        let DiscoveryStep::Querying(client) = &mut self.step else { return };
        if let Some((call, request)) = client.ask(now, || fx.next_call()) {
            fx.out.push(Output::Http { call, request });
        }
    }

    /// When to call `wake` next.
    pub(super) const fn deadline(&self) -> Option<Instant> {
        match &self.step {
            DiscoveryStep::Querying(client) => client.deadline(),
            DiscoveryStep::Reading(..) | DiscoveryStep::Recording(..) => None,
        }
    }

    /// A call has ended.
    ///
    /// # Errors
    /// This member cannot get into the cluster of this token.
    pub(super) fn handle_response(
        mut self: Box<Self>,
        config: &Config,
        now: Instant,
        call: CallId,
        result: Result<CallResponse, String>,
        fx: &mut Effects<'_>,
    ) -> Result<StageResult<Box<Self>, BootPath>, Refusal> {
        let DiscoveryStep::Querying(client) = &mut self.step else {
            return Ok(StageResult::Waiting(self));
        };
        let verdict = client.answered(now, call, result);
        client.take_notes().into_iter().for_each(|note| fx.note(note));
        if verdict.is_err() && client.record_is_wrong() {
            fx.ops.push(Op::Remove { path: REGISTRATION.into() });
        }
        match verdict? {
            DiscoveryStatus::Wait => Ok(StageResult::Waiting(self)),
            DiscoveryStatus::Register => Ok(StageResult::Done(BootPath::Discover(self))),
            DiscoveryStatus::Complete(list) => {
                let params =
                    ClusterParams { token: client.token().as_str().into(), form: self.form };
                let cluster = NewCluster::new(list, params, &config.name)?;
                Ok(StageResult::Done(BootPath::Form(cluster)))
            }
            DiscoveryStatus::Full(_, refusal) if self.fallback == Fallback::Exit => Err(refusal),
            DiscoveryStatus::Full(list, _) => {
                fx.note(Note::DiscoveryFull);
                Ok(StageResult::Done(BootPath::Proxy(list)))
            }
        }
    }
}
