//! Makes the calls of all cells on a fixed schedule, to both servers at the same moments.
//!
//! A call begins even if earlier ones still wait. So a server that fails fast gets as many calls as
//! a server that hangs, and a busy machine disturbs both alike.

use std::path::Path;
use std::thread::{self, sleep};
use std::time::{Duration, Instant};

use super::cells::{Call, Cell, RealClient, Route, Usage};
use super::program::ClientProcess;
use crate::support::process::Process;
use crate::support::wait::WAIT_TIMEOUT;

/// The time between two calls of a cell.
const CALL_INTERVAL: Duration = Duration::from_millis(500);
/// Enough calls for a round robin to use each member.
const WARM_UP_ROUNDS: usize = 3;

/// The running clients and balancers.
pub(super) struct Load {
    processes: Vec<ClientProcess>,
    callers: Vec<Caller>,
    balancers: Vec<Process>,
}

struct Caller {
    cell: Cell,
    process: usize,
    /// The endpoints of each server, separated by commas.
    endpoints: [String; 2],
}

struct PendingCall {
    caller: usize,
    server: usize,
    id: u64,
    is_write: bool,
    begun: Instant,
}

impl Load {
    /// Starts the clients, and waits until all of them work. `members` has the addresses of each
    /// server, beginning with the affected member.
    pub(super) fn start(
        clients: &[RealClient],
        usages: &[Usage],
        members: &[Vec<String>; 2],
        dir: &Path,
    ) -> Self {
        let mut load = Self { processes: Vec::new(), callers: Vec::new(), balancers: Vec::new() };
        for (process, &client) in clients.iter().enumerate() {
            load.processes.push(ClientProcess::start(client.program, &dir.join(client.name)));
            // A balancer selects a member for each request, whatever the age of its client.
            let is_balanced = matches!(client.route, Route::Balanced(_));
            for &usage in usages.iter().filter(|usage| usage.is_long_lived || !is_balanced) {
                let endpoints = members.each_ref().map(|all| {
                    let known = if usage.has_all_endpoints { &all[..] } else { &all[..1] };
                    let Route::Balanced(balancer) = client.route else { return known.join(",") };
                    let (process, address) = balancer.start(known, dir);
                    load.balancers.push(process);
                    address
                });
                let cell = Cell { client, usage, calls: Default::default() };
                load.callers.push(Caller { cell, process, endpoints });
            }
        }
        (0..WARM_UP_ROUNDS).for_each(|round| load.await_success(round));
        load
    }

    /// Makes calls while `situation` runs, and returns them. Afterwards, each client must recover.
    pub(super) fn measure(mut self, situation: impl FnOnce() + Send) -> Vec<Cell> {
        let start = Instant::now();
        let pending: Vec<PendingCall> = thread::scope(|scope| {
            let situation = scope.spawn(situation);
            let rounds = (0..).take_while(|_| !situation.is_finished());
            rounds.flat_map(|round| self.begin_round(round)).collect()
        });
        for pending in pending {
            let call = self.await_call(&pending, start);
            self.callers[pending.caller].cell.calls[pending.server].push(call);
        }
        self.await_success(0);
        self.callers.into_iter().map(|caller| caller.cell).collect()
    }

    /// Repeats a round until all of its calls succeed. A broken client would fail alike with both
    /// servers, and so pass the comparison.
    fn await_success(&mut self, round: usize) {
        let start = Instant::now();
        loop {
            let mut errors = Vec::new();
            for pending in self.begin_round(round) {
                let error = self.await_call(&pending, start).error;
                errors.extend(error.map(|it| (self.callers[pending.caller].cell.name(), it)));
            }
            if errors.is_empty() {
                return;
            }
            assert!(start.elapsed() < WAIT_TIMEOUT, "calls to healthy members fail: {errors:#?}");
        }
    }

    /// Begins one call in each cell, spread over [`CALL_INTERVAL`]. Writes and reads alternate.
    fn begin_round(&mut self, round: usize) -> Vec<PendingCall> {
        let is_write = round.is_multiple_of(2);
        let operation = if is_write { "put" } else { "get" };
        let mut due = Instant::now();
        let mut pending = Vec::new();
        for (caller, Caller { cell, process, endpoints }) in self.callers.iter().enumerate() {
            let lifetime = if cell.usage.is_long_lived { "kept" } else { "new" };
            let (kind, seconds) = (cell.client.kind, cell.client.timeout.as_secs());
            for (server, endpoints) in endpoints.iter().enumerate() {
                let begun = Instant::now();
                let call = format!("{kind} {lifetime} {operation} {seconds} {endpoints}");
                let id = self.processes[*process].begin(&call);
                pending.push(PendingCall { caller, server, id, is_write, begun });
            }
            due += CALL_INTERVAL.div_f64(self.callers.len() as f64);
            sleep(due.saturating_duration_since(Instant::now()));
        }
        pending
    }

    fn await_call(&mut self, pending: &PendingCall, start: Instant) -> Call {
        let caller = &self.callers[pending.caller];
        let completion = self.processes[caller.process].await_completion(pending.id);
        let latency = completion.at - pending.begun;
        let is_late = latency > caller.cell.client.timeout;
        let error = completion.error.or_else(|| is_late.then(|| "missed its deadline".to_owned()));
        Call { is_write: pending.is_write, offset: pending.begun - start, latency, error }
    }
}
