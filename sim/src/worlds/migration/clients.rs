//! The clients of the `migration` world. Each sends one v3 request at a time, to a random member of
//! either implementation, and logs in whenever a member asks for that.

use quorate_core::api::v3::{GrpcCode, RpcRequest, RpcResponse, Status};
use quorate_core::base::id::ClientId;
use quorate_core::proto::auth::AuthenticateRequest;

use super::workload::{Situation, Workload};
use super::{Event, Migration, Phase};
use crate::environment::etcd::Implementation;
use crate::options::Options;
use crate::oracles::migration::acknowledged::Acknowledged;
use crate::oracles::service::Reply;
use crate::report::record::{Actor, OpStatus, Traced, brief};
use crate::worlds::lockstep::MS;

/// The client through which the operator changes the cluster. It sends nothing by itself.
pub(super) const OPERATOR: usize = 0;

pub(super) struct Client {
    user: &'static str,
    workload: Option<Workload>,
    /// The token, and the implementation that issued it.
    token: Option<(String, Implementation)>,
    needs_login: bool,
    pending: Option<InFlight>,
}

struct InFlight {
    id: ClientId,
    host: usize,
    server: Implementation,
    called: u64,
    request: RpcRequest,
    /// The writes that were acknowledged before the call.
    acknowledged: Acknowledged,
}

impl Client {
    pub(super) fn all(options: &Options) -> Vec<Self> {
        let new = |(user, workload)| Self {
            user,
            workload,
            token: None,
            needs_login: false,
            pending: None,
        };
        let workloads = Workload::all(options).into_iter().map(|(user, it)| (user, Some(it)));
        [("root", None)].into_iter().chain(workloads).map(new).collect()
    }

    pub(super) const fn is_waiting(&self) -> bool {
        self.pending.is_some()
    }
}

impl Migration<'_> {
    pub(super) fn start_clients(&mut self) {
        for client in OPERATOR + 1..self.clients.len() {
            let delay = 1500 * MS + self.world.rngs.clients.below(1000 * MS);
            self.schedule(delay, Event::Send(client));
        }
    }

    pub(super) fn send_next_request(&mut self, client: usize) {
        let host = self.world.rngs.clients.index(self.world.hosts.len());
        let Some(server) = self.world.hosts[host].implementation() else {
            return self.schedule(MS, Event::Send(client));
        };
        let situation = Situation {
            server,
            revision: self.oracles().latest().revision,
            alarm: self.oracles().latest().alarms.first().copied(),
            has_quorate: self.world.stats.quorate_joined + self.world.stats.takeovers > 0,
            has_faults: self.has_faults(),
            is_idle: match self.phase {
                Phase::Serving { .. } => {
                    !self.world.oracles.service.needs_requests(self.world.time)
                }
                phase => matches!(phase, Phase::Converging { .. }),
            },
        };
        let workload = self.clients[client].workload.as_mut().expect("only the operator has none");
        match workload.next(&situation, &mut self.world.rngs.clients) {
            Some(request) => self.send_request(client, host, request),
            None => self.schedule(500 * MS, Event::Send(client)),
        }
    }

    /// Sends a request to a host. A client that needs a token sends a login instead.
    pub(super) fn send_request(&mut self, client: usize, host: usize, mut request: RpcRequest) {
        let Some(server) = self.world.hosts[host].implementation() else { return };
        let id = self.world.next_request_id();
        let Client { user, token, needs_login, .. } = &mut self.clients[client];
        if std::mem::take(needs_login) {
            *token = None;
            let (name, password) = ((*user).to_owned(), (*user).to_owned());
            request = RpcRequest::Authenticate(AuthenticateRequest { name, password });
        }
        // Earlier patch releases of etcd grant leases to anybody.
        let is_anonymous =
            matches!(request, RpcRequest::LeaseGrant(_)) && self.world.rngs.clients.coin();
        let token = token.clone().map(|(token, _)| token).filter(|_| !is_anonymous);
        self.world.recorder.record(self.world.time, Actor::Client(client), || Traced::Request {
            host,
            request: brief(&request),
            watch: false,
        });
        let acknowledged = self.mixed().oracles.on_request(&request);
        let called = self.world.time;
        self.clients[client].pending =
            Some(InFlight { id, host, server, called, request: request.clone(), acknowledged });
        let timeout = Status::new(GrpcCode::DeadlineExceeded, "timed out");
        let timeout_ms = self.world.oracles.service.timeout_ms(host, called, &self.world.options);
        self.schedule(timeout_ms * MS, Event::Response(id, Box::new(Err(timeout))));
        if let Some(process) =
            self.world.process_on(host).filter(|_| self.world.hosts[host].is_listening())
        {
            let delay = self.world.client_delay();
            self.schedule(delay, Event::Request(process, id, token, Box::new(request)));
        } else {
            self.respond_to_client(
                id,
                Err(Status::new(GrpcCode::Unavailable, "connection refused")),
            );
        }
    }

    /// Sends a member's response. If it is lost, the client times out.
    pub(super) fn respond_to_client(&mut self, id: ClientId, result: Result<RpcResponse, Status>) {
        if !(self.has_faults()
            && self.world.rngs.clients.hit_ppm(self.world.options.client_loss_ppm))
        {
            let delay = self.world.client_delay();
            self.schedule(delay, Event::Response(id, Box::new(result)));
        }
    }

    pub(super) fn finish_request(&mut self, id: ClientId, result: &Result<RpcResponse, Status>) {
        let found = self.clients.iter_mut().enumerate().find_map(|(number, client)| {
            Some((number, client.pending.take_if(|call| call.id == id)?))
        });
        let Some((number, call)) = found else { return };
        self.world.recorder.record(self.world.time, Actor::Client(number), || {
            let status = match result {
                Ok(_) => OpStatus::Done,
                Err(status) if status.code == GrpcCode::DeadlineExceeded => OpStatus::Unknown,
                Err(_) => OpStatus::Failed,
            };
            Traced::Response { status, response: brief(result) }
        });
        let is_unavailable = result.as_ref().is_err_and(|status| {
            matches!(status.code, GrpcCode::Unavailable | GrpcCode::DeadlineExceeded)
        });
        let reply = Some(match call.request {
            _ if is_unavailable => Reply::Failed,
            RpcRequest::AuthEnable(_) => Reply::AuthEnabled,
            _ => Reply::Served,
        });
        let (times, describe) = ((call.called, self.world.time), || brief(&call.request));
        if let Err(violation) =
            self.world.oracles.service.on_reply(call.host, times, reply, describe)
        {
            self.world.fail(violation);
        }
        match result {
            Ok(response) => self.handle_success(number, &call, response),
            Err(status) => {
                self.world.stats.refused_v3 += 1;
                // Each command of the operator logs in. A forwarded promotion needs that, because
                // a leader that has installed a snapshot lacks the older tokens.
                let starts_again = number == OPERATOR
                    && self.oracles().latest().auth_enabled
                    && !matches!(call.request, RpcRequest::Authenticate(_));
                self.clients[number].needs_login = starts_again
                    || status.code == GrpcCode::Unauthenticated
                    || status.message.contains("user name is empty");
            }
        }
        if let Some(workload) = &mut self.clients[number].workload {
            workload.on_result(&call.request, result);
            let delay = self.world.rngs.clients.exp_delay(self.world.options.think_mean_ms * MS);
            self.schedule(delay, Event::Send(number));
        }
    }

    fn handle_success(&mut self, number: usize, call: &InFlight, response: &RpcResponse) {
        let InFlight { server, called, request, acknowledged, .. } = call;
        let now = self.world.time;
        self.world.check_mixed(|it| it.on_response(request, *called, acknowledged, now, response));
        let token = &mut self.clients[number].token;
        match response {
            RpcResponse::Authenticate(login) => *token = Some((login.token.clone(), *server)),
            RpcResponse::Range(_) => self.world.stats.read_v3 += 1,
            RpcResponse::LeaseKeepAlive(lease) => {
                self.world.stats.leases_renewed += u64::from(lease.ttl > 0);
            }
            RpcResponse::Put(_) => {
                self.world.stats.written_v3 += 1;
                let issuer = token.as_ref().map(|(_, issuer)| *issuer);
                if self.oracles().latest().auth_enabled && issuer == Some(server.other()) {
                    match server {
                        Implementation::Etcd => self.world.stats.tokens_from_quorate += 1,
                        Implementation::Quorate => self.world.stats.tokens_from_etcd += 1,
                    }
                }
                self.on_write_acknowledged(*called);
            }
            _ => {}
        }
    }
}
