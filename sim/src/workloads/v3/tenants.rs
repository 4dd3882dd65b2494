//! The v3 tenant workload: clients log in and send requests of all kinds, allowed or not. The first
//! client is the administrator: it changes users and roles, and frees space once the store is full.
//! The `admission` oracle checks the outcomes.

mod requests;

use std::collections::VecDeque;

use quorate_core::api::v3::{RpcError, RpcRequest, RpcResponse};
use quorate_core::proto::auth::AuthenticateRequest;
use quorate_core::proto::kv::{CompactionRequest, DeleteRangeRequest};
use quorate_core::proto::lease::{LeaseLeasesRequest, LeaseRevokeRequest};
use quorate_core::proto::maintenance::{AlarmAction, AlarmRequest};
use quorate_core::state::v3::keyspace::KeyspaceImage;
use requests::{Requests, USERS, pick};

use super::{Outcome, V3Op, Workload};
use crate::environment::requests::v3::PASSWORDS;
use crate::options::Options;
use crate::report::Violation;
use crate::report::stats::Stats;
use crate::rng::SimRng;

const ADMINISTRATOR: usize = 0;

#[derive(Debug)]
pub(super) struct Tenants {
    clients: Vec<Tenant>,
    has_users: bool,
    has_root_password: bool,
    requests: Requests,
    /// What the administrator does next. It retries each request until it has a result.
    chores: VecDeque<RpcRequest>,
    chores_done: usize,
    /// The first chores, which set up the users, are done by all clients.
    shared_chores: usize,
    /// All tokens that were issued.
    tokens: Vec<String>,
    /// Whether a write was refused because of the quota or an alarm, since the last cleanup.
    needs_cleanup: bool,
    denied: u64,
    over_quota: u64,
}

#[derive(Clone, Debug, Default)]
struct Tenant {
    token: Option<String>,
    needs_login: bool,
    /// The position in [`PASSWORDS`] of the password that the client tries next.
    guess: usize,
    /// If the current request is a chore: how many were done before it.
    chore: Option<usize>,
}

impl Tenants {
    pub(super) fn new(options: &Options) -> Self {
        let chores = if options.v3_users > 0 { requests::setup() } else { VecDeque::new() };
        Self {
            clients: vec![Tenant::default(); options.v3_tenants as usize],
            has_users: options.v3_users > 0,
            has_root_password: options.root_password > 0,
            requests: Requests::new(options),
            shared_chores: chores.len(),
            chores,
            chores_done: 0,
            tokens: Vec::new(),
            needs_cleanup: false,
            denied: 0,
            over_quota: 0,
        }
    }

    /// Queues etcd's procedure for a full store. Some alarms are left to disarm themselves.
    fn plan_cleanup(&mut self, rng: &mut SimRng) {
        let all = DeleteRangeRequest { key: "\0".into(), range_end: "\0".into(), prev_kv: false };
        self.chores.extend([
            RpcRequest::DeleteRange(all),
            RpcRequest::Compact(CompactionRequest::default()),
            RpcRequest::LeaseLeases(LeaseLeasesRequest {}),
        ]);
        self.chores.extend(rng.coin().then(|| RpcRequest::Alarm(AlarmRequest::default())));
    }

    fn next_of_administrator(&mut self, client: usize, rng: &mut SimRng) -> RpcRequest {
        if self.chores.is_empty() && self.needs_cleanup && rng.below(8) == 0 {
            self.needs_cleanup = false;
            self.plan_cleanup(rng);
        }
        // Restores what random changes have removed, and enables auth again.
        if self.chores.is_empty() && self.has_users && rng.below(100) == 0 {
            self.chores = requests::setup();
        }
        self.clients[client].chore = self.chores.front().map(|_| self.chores_done);
        match self.chores.front() {
            Some(RpcRequest::Compact(_)) => self.requests.compaction(0),
            Some(chore) => chore.clone(),
            None => match rng.below(10) {
                0..5 if self.has_users => requests::change_users(self.has_root_password, rng),
                5 | 6 => self.requests.maintain(rng),
                _ => self.requests.use_keys(rng),
            },
        }
    }

    /// The client's own token, and sometimes none, an earlier one, or a forged one.
    fn choose_token(&self, client: usize, rng: &mut SimRng) -> Option<String> {
        let own = self.clients[client].token.clone();
        if client == ADMINISTRATOR || self.tokens.is_empty() {
            return own;
        }
        let age = rng.index(self.tokens.len().min(20));
        let other = &self.tokens[self.tokens.len() - 1 - age];
        match rng.below(32) {
            0 => None,
            1 => Some(format!("0{}", &other[1..])),
            2..6 => Some(other.clone()),
            _ => own,
        }
    }

    fn on_response(&mut self, client: usize, response: &RpcResponse) {
        self.requests.learn(response);
        let tenant = &mut self.clients[client];
        match response {
            RpcResponse::Authenticate(login) => {
                (tenant.token, tenant.needs_login) = (Some(login.token.clone()), false);
                self.tokens.push(login.token.clone());
            }
            RpcResponse::Alarm(listed) if tenant.chore.is_some() => {
                let was_listing = matches!(self.chores.front(),
                    Some(RpcRequest::Alarm(request)) if request.action() == AlarmAction::Get);
                self.chores.extend(listed.alarms.iter().filter(|_| was_listing).map(|it| {
                    let action = AlarmAction::Deactivate.into();
                    RpcRequest::Alarm(AlarmRequest {
                        action,
                        member_id: it.member_id,
                        alarm: it.alarm,
                    })
                }));
            }
            RpcResponse::LeaseLeases(listed) if tenant.chore.is_some() => {
                let revoke = |id| RpcRequest::LeaseRevoke(LeaseRevokeRequest { id });
                self.chores.extend(listed.leases.iter().map(|lease| revoke(lease.id)));
            }
            _ => {}
        }
    }

    /// Reacts to an error. Returns whether it is the result of the request, which a retry would get
    /// too.
    fn on_error(&mut self, client: usize, error: RpcError) -> bool {
        let tenant = &mut self.clients[client];
        match error {
            RpcError::InvalidAuthToken | RpcError::EmptyUserName | RpcError::OldAuthRevision => {
                tenant.needs_login = true;
                return false;
            }
            RpcError::NotCapable | RpcError::NotForLearners | RpcError::TooManyRequests => {
                return false;
            }
            RpcError::AuthenticationFailed => tenant.guess = (tenant.guess + 1) % PASSWORDS.len(),
            RpcError::AuthNotEnabled => tenant.needs_login = false,
            RpcError::PermissionDenied => self.denied += 1,
            RpcError::NoSpace => {
                self.over_quota += 1;
                self.needs_cleanup = true;
            }
            RpcError::Corrupt if self.chores.is_empty() => {
                self.chores.push_back(RpcRequest::Alarm(AlarmRequest::default()));
            }
            _ => {}
        }
        true
    }
}

impl Workload for Tenants {
    fn next(&mut self, client: usize, rng: &mut SimRng) -> V3Op {
        let tenant = &mut self.clients[client];
        tenant.chore = None;
        let is_setting_up = self.chores_done < self.shared_chores;
        if tenant.needs_login || self.has_users && rng.below(50) == 0 {
            let name = if client == ADMINISTRATOR { "root" } else { pick(&USERS, rng) };
            let (name, password) = (name.to_owned(), PASSWORDS[tenant.guess].to_owned());
            return V3Op::Call(RpcRequest::Authenticate(AuthenticateRequest { name, password }));
        }
        let request = match rng.below(16) {
            _ if client == ADMINISTRATOR || is_setting_up => {
                self.next_of_administrator(client, rng)
            }
            0 if self.has_users => requests::read_users(rng),
            1 if self.has_users && rng.below(4) == 0 => {
                requests::change_users(self.has_root_password, rng)
            }
            2 => self.requests.maintain(rng),
            _ => self.requests.use_keys(rng),
        };
        match self.choose_token(client, rng) {
            Some(token) => V3Op::CallAs(token, request),
            None => V3Op::Call(request),
        }
    }

    fn on_outcome(
        &mut self,
        client: usize,
        _called: u64,
        _now: u64,
        outcome: &Outcome,
    ) -> Result<(), Violation> {
        let has_result = match outcome {
            Outcome::Answered(response) => {
                self.on_response(client, response);
                true
            }
            Outcome::Failed(status) => (RpcError::ALL.iter())
                .find(|error| status.message == error.text())
                .is_some_and(|error| self.on_error(client, *error)),
            _ => false,
        };
        if has_result && self.clients[client].chore == Some(self.chores_done) {
            self.chores_done += 1;
            self.chores.pop_front();
        }
        Ok(())
    }

    fn finish(&mut self, stats: &mut Stats, _: Option<&KeyspaceImage>) -> Result<(), Violation> {
        stats.logins = self.tokens.len() as u64;
        stats.denied = self.denied;
        stats.over_quota = self.over_quota;
        Ok(())
    }
}
