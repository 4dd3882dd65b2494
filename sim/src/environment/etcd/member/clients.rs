//! The client port of an etcd member (`etcdserver/v3_server.go`).

use quorate_core::api::v3::{GrpcCode, RpcRequest, RpcResponse, Status};
use quorate_core::base::http::{CallResponse, Method};
use quorate_core::base::id::{ClientId, MemberId};
use quorate_core::base::member::Member;
use quorate_core::base::url::Url;
use quorate_core::proto::ResponseHeader;
use quorate_core::proto::auth::{AuthenticateRequest, PermissionType};
use quorate_core::proto::cluster::{self, MemberAddRequest, MembersResponse};
use quorate_core::proto::kv::{RangeRequest, RangeResponse};
use quorate_core::proto::log::{LoginRequest, Proposal, RequestHeader};
use quorate_core::proto::maintenance::HeaderResponse;
use quorate_core::raft::EntryKind;
use quorate_core::state::cluster::json::{ConfChangeContext, decode_members};
use quorate_core::state::entry::conf_change::{ConfChange, ConfChangeKind};

use super::{CallParts, CallPurpose, EtcdMember, EtcdOutput};
use crate::environment::etcd::users::{fake_hash, logged_hash};
use crate::environment::etcd::{Fatal, LoggedRequest};

/// The origin of a request.
#[derive(Clone, Copy, Debug)]
pub(super) enum Requester {
    Client(ClientId),
    /// A follower has forwarded the request to the peer port.
    Peer(ClientId),
    /// The member publishes its attributes, and then serves clients.
    Publication,
}

/// A request that waits for the read index, and then for the entries up to it.
#[derive(Debug)]
pub(super) struct PendingRead {
    requester: Requester,
    index: Option<u64>,
    kind: ReadKind,
}

#[derive(Debug)]
pub(super) enum ReadKind {
    Range(RequestHeader, RangeRequest),
    Renewal(i64),
    Members,
}

pub(super) fn unavailable(cause: &'static str) -> Status {
    Status::new(GrpcCode::Unavailable, cause)
}

impl EtcdMember {
    pub(super) fn handle_rpc(&mut self, id: ClientId, token: Option<String>, request: RpcRequest) {
        if let Err(refusal) = self.begin_rpc(id, token, request) {
            self.respond(Requester::Client(id), Err(refusal));
        }
    }

    fn begin_rpc(
        &mut self,
        id: ClientId,
        token: Option<String>,
        request: RpcRequest,
    ) -> Result<(), Status> {
        if !self.tasks.is_published() || !self.raft.conf().is_voter(self.raft.id()) {
            return Err(unavailable("the member is starting, or is a learner"));
        }
        let requester = Requester::Client(id);
        let user = self.identify(token.as_deref())?;
        match request {
            RpcRequest::Range(range) => self.read(requester, ReadKind::Range(user, range)),
            RpcRequest::MemberList(_) => self.read(requester, ReadKind::Members),
            RpcRequest::LeaseKeepAlive(renewal) => self.renew(requester, renewal.id)?,
            RpcRequest::LeaseTimeToLive(query) => self.time_to_live(requester, query.id)?,
            RpcRequest::MemberPromote(learner) => {
                self.promote(requester, token, MemberId(learner.id))?;
            }
            RpcRequest::MemberAdd(add) => {
                self.state.auth.check_admin(&user)?;
                self.add_member(requester, &add)?;
            }
            RpcRequest::MemberRemove(remove) => {
                self.state.auth.check_admin(&user)?;
                self.propose_change(
                    requester,
                    ConfChangeKind::RemoveNode,
                    MemberId(remove.id),
                    None,
                );
            }
            RpcRequest::MoveLeader(transfer) => {
                self.raft.transfer_leadership_to(self.now, MemberId(transfer.target_id));
                self.respond(requester, Ok(HeaderResponse::default().into()));
            }
            logged => {
                let request = self.prepare_entry(logged)?;
                let id = self.propose(user, request);
                self.proposals.insert(id, requester);
            }
        }
        Ok(())
    }

    /// The header for the entries of a client. It has this member's current auth revision.
    fn identify(&self, token: Option<&str>) -> Result<RequestHeader, Status> {
        let auth = &self.state.auth;
        let Some(token) = token.filter(|_| auth.enabled) else {
            return Ok(RequestHeader::ANONYMOUS);
        };
        let username = self.tokens.get(token).cloned();
        let username =
            username.ok_or_else(|| Status::new(GrpcCode::Unauthenticated, "invalid auth token"))?;
        Ok(RequestHeader { id: 0, username, auth_revision: auth.revision })
    }

    /// Even reads of users, roles and alarms go through the log. Rights are checked only at apply.
    fn prepare_entry(&mut self, request: RpcRequest) -> Result<LoggedRequest, Status> {
        Ok(LoggedRequest::V3(match request {
            RpcRequest::AuthStatus(_) => return Ok(LoggedRequest::AuthStatus),
            RpcRequest::Put(request) => Proposal::Put(request),
            RpcRequest::DeleteRange(request) => Proposal::DeleteRange(request),
            RpcRequest::Txn(request) => Proposal::Txn(request),
            RpcRequest::Compact(request) => Proposal::Compaction(request),
            RpcRequest::LeaseGrant(request) => Proposal::LeaseGrant(request),
            RpcRequest::LeaseRevoke(request) => Proposal::LeaseRevoke(request),
            RpcRequest::Alarm(request) => Proposal::Alarm(request),
            RpcRequest::AuthEnable(request) => Proposal::AuthEnable(request),
            RpcRequest::AuthDisable(request) => Proposal::AuthDisable(request),
            RpcRequest::Authenticate(request) => Proposal::Authenticate(self.log_in(request)?),
            RpcRequest::UserAdd(mut request) => {
                if !request.options.is_some_and(|options| options.no_password) {
                    request.hashed_password = logged_hash(&std::mem::take(&mut request.password));
                }
                Proposal::UserAdd(request)
            }
            RpcRequest::UserChangePassword(mut request) => {
                request.hashed_password = logged_hash(&std::mem::take(&mut request.password));
                Proposal::UserChangePassword(request)
            }
            RpcRequest::UserGet(request) => Proposal::UserGet(request),
            RpcRequest::UserList(request) => Proposal::UserList(request),
            RpcRequest::UserDelete(request) => Proposal::UserDelete(request),
            RpcRequest::UserGrantRole(request) => Proposal::UserGrantRole(request),
            RpcRequest::UserRevokeRole(request) => Proposal::UserRevokeRole(request),
            RpcRequest::RoleAdd(request) => Proposal::RoleAdd(request),
            RpcRequest::RoleGet(request) => Proposal::RoleGet(request),
            RpcRequest::RoleList(request) => Proposal::RoleList(request),
            RpcRequest::RoleDelete(request) => Proposal::RoleDelete(request),
            RpcRequest::RoleGrantPermission(request) => Proposal::RoleGrantPermission(request),
            RpcRequest::RoleRevokePermission(request) => Proposal::RoleRevokePermission(request),
            other => unreachable!("no client sends {other:?}"),
        }))
    }

    fn log_in(&mut self, request: AuthenticateRequest) -> Result<LoginRequest, Status> {
        let user = self.state.auth.login_user(&request.name)?;
        if user.password != fake_hash(&request.password).as_bytes() {
            return Err(Status::new(GrpcCode::InvalidArgument, "authentication failed"));
        }
        let number = self.next_id();
        let letters = (0..16).map(|digit| char::from(b'a' + ((number >> (4 * digit)) & 15) as u8));
        let simple_token = letters.collect();
        Ok(LoginRequest { name: request.name, simple_token, ..LoginRequest::default() })
    }

    fn add_member(&mut self, requester: Requester, add: &MemberAddRequest) -> Result<(), Status> {
        let urls: Result<Vec<Url>, _> = add.peer_ur_ls.iter().map(|url| Url::parse(url)).collect();
        let urls = urls.map_err(|_| Status::new(GrpcCode::InvalidArgument, "invalid peer URL"))?;
        let salt = self.next_id().to_string();
        let member = Member { learner: add.is_learner, ..Member::listed("", &urls, &salt) };
        let kind =
            if member.learner { ConfChangeKind::AddLearner } else { ConfChangeKind::AddNode };
        let id = member.id;
        self.propose_change(
            requester,
            kind,
            id,
            Some(ConfChangeContext { member, promote: false }),
        );
        Ok(())
    }

    /// Only the leader knows whether a learner is ready, so a follower forwards the request.
    pub(super) fn promote(
        &mut self,
        requester: Requester,
        token: Option<String>,
        learner: MemberId,
    ) -> Result<(), Status> {
        self.state.auth.check_admin(&self.identify(token.as_deref())?)?;
        if let (Some(leader), Requester::Client(id)) = (self.other_leader(), requester) {
            let headers = token.map(|token| ("Authorization".to_owned(), token));
            let parts =
                CallParts { headers: Vec::from_iter(headers), ..CallParts::new(Method::Post, "") };
            let path = format!("/members/promote/{}", learner.0);
            self.call(&leader, &path, CallPurpose::Promotion(id), parts);
            return Ok(());
        }
        let status = self.raft.follower_status(learner).ok_or_else(|| unavailable("not leader"))?;
        if status.matched * 10 < self.raft.log().last().index * 9 {
            let cause = "can only promote a learner member which is in sync with leader";
            return Err(Status::new(GrpcCode::FailedPrecondition, cause));
        }
        let member = Member { id: learner, ..Member::listed("", &[], "") };
        let context = Some(ConfChangeContext { member, promote: true });
        self.propose_change(requester, ConfChangeKind::AddNode, learner, context);
        Ok(())
    }

    pub(super) fn relay_promotion(
        &mut self,
        id: ClientId,
        response: Option<CallResponse>,
    ) -> Result<(), Fatal> {
        let result = match response.filter(|response| response.status == 200) {
            Some(response) => {
                decode_members(&response.body).map_err(Fatal::new)?;
                Ok(HeaderResponse::default().into())
            }
            None => Err(unavailable("the leader has not promoted the learner")),
        };
        self.respond(Requester::Client(id), result);
        Ok(())
    }

    fn propose_change(
        &mut self,
        requester: Requester,
        kind: ConfChangeKind,
        node: MemberId,
        context: Option<ConfChangeContext>,
    ) {
        let id = self.next_id();
        let context = context.map(|context| context.encode().into()).unwrap_or_default();
        self.raft.propose(EntryKind::ConfChange, ConfChange { id, kind, node, context }.encode());
        self.proposals.insert(id, requester);
    }

    /// Requests the read index, with an ID of 8 bytes.
    pub(super) fn read(&mut self, requester: Requester, kind: ReadKind) {
        let id = self.next_id();
        self.read_rounds.newest_request = id.to_be_bytes().to_vec().into();
        self.raft.read(self.read_rounds.newest_request.clone());
        self.reads.insert(id, PendingRead { requester, index: None, kind });
    }

    pub(super) fn serve_reads(&mut self) {
        for (index, context) in self.raft.take_reads() {
            let id = context.first_chunk().copied().map(u64::from_be_bytes);
            if let Some(read) = id.and_then(|id| self.reads.get_mut(&id)) {
                read.index = Some(index);
            }
        }
        let applied = self.state.applied.index;
        let is_due = |_: &u64, read: &mut PendingRead| read.index.is_some_and(|at| at <= applied);
        for (_, read) in self.reads.extract_if(.., is_due).collect::<Vec<_>>() {
            let result = match read.kind {
                ReadKind::Range(user, range) => self.range(&user, &range),
                ReadKind::Members => Ok(self.list_members().into()),
                ReadKind::Renewal(lease) => self.renew_confirmed(lease),
            };
            self.respond(read.requester, result);
        }
    }

    fn list_members(&self) -> MembersResponse {
        let members = self.state.cluster().iter().map(|member| cluster::Member {
            id: member.id.0,
            name: member.name.clone(),
            peer_ur_ls: member.peer_urls.iter().map(Url::to_string).collect(),
            client_ur_ls: member.client_urls.clone(),
            is_learner: member.learner,
        });
        MembersResponse { header: None, members: members.collect() }
    }

    fn range(&self, user: &RequestHeader, range: &RangeRequest) -> Result<RpcResponse, Status> {
        self.state.auth.check_keys(user, PermissionType::Read, &range.key, &range.range_end)?;
        let keys = self.state.keys.as_image();
        let header = Some(ResponseHeader { revision: keys.revision(), ..Default::default() });
        Ok(RangeResponse { header, ..keys.range(range)? }.into())
    }

    pub(super) fn respond(&mut self, requester: Requester, result: Result<RpcResponse, Status>) {
        match requester {
            Requester::Client(id) => self.outputs.push(EtcdOutput::Rpc { id, result }),
            Requester::Peer(id) => self.reply_to_follower(id, result),
            Requester::Publication => self.tasks.set_published(),
        }
    }
}
