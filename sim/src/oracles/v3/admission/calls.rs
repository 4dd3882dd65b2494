//! Checks that the model explains the outcome of a call.
//!
//! A member identifies the client with one view, authorizes it with the same or a later one, and
//! authorizes a write again when it applies the entry. The client sees none of these moments, so
//! any combination from the time of the call counts.

use quorate_core::api::v3::{GrpcCode, RpcError, RpcRequest, RpcResponse};
use quorate_core::proto::ResponseHeader;
use quorate_core::proto::auth::{AuthStatusResponse, PermissionType};
use quorate_core::proto::cluster::{Member, MembersResponse};
use quorate_core::proto::kv::{Operation, TxnRequest};
use quorate_core::proto::lease::{
    LeaseKeepAliveResponse, LeaseLeasesResponse, LeaseStatus, LeaseTimeToLiveResponse,
};
use quorate_core::proto::log::{Proposal, RequestHeader};
use quorate_core::proto::maintenance::{HashKvResponse, HeaderResponse, StatusResponse};
use quorate_core::state::v3::keyspace::{KvHash, Lease};

use super::state::grows;
use super::users::{login_index, operations, require};
use super::{Admission, Entry, NAME, Published, Violation};
use crate::environment::requests::v3::{Outcome, V3Op, is_logged_without_reads};
use crate::report::Subject;

/// The errors that depend on the member's role or load, or that other oracles check.
const UNCHECKED: [RpcError; 6] = [
    RpcError::TooManyRequests,
    RpcError::NotCapable,
    RpcError::NotForLearners,
    RpcError::NotLeader,
    RpcError::BadTransferee,
    RpcError::DuplicateKey,
];

/// More than the bytes of an entry besides its proposal.
const ENTRY_OVERHEAD: usize = 128;

/// The identity under which a member runs a call.
type Identity = Result<RequestHeader, RpcError>;

/// A completed call.
struct Call<'a> {
    request: &'a RpcRequest,
    /// The request as an entry, or as a query with the same permissions.
    proposal: Option<Proposal>,
    /// The response without its header.
    result: Result<RpcResponse, RpcError>,
    header: Option<ResponseHeader>,
    /// The index of the last v3 entry that was committed before the call.
    committed: u64,
    /// The checksum that a member may have kept from a compaction at the requested revision.
    kept_hash: Option<KvHash>,
}

impl Admission {
    /// Checks the outcome of a request that a client sent at `called`.
    ///
    /// # Errors
    /// If no entry and no view from the time of the call explains it.
    pub(in crate::oracles) fn on_response(
        &self,
        op: &V3Op,
        called: u64,
        outcome: &Outcome,
    ) -> Result<(), Violation> {
        let (token, request) = match op {
            _ if self.hosts.is_empty() => return Ok(()),
            V3Op::Call(request) => (None, request),
            V3Op::CallAs(token, request) => (Some(token.as_str()), request),
            _ => return Ok(()),
        };
        let fail = |why| {
            Err(Violation::global(NAME, format!("{op:?} got {outcome:?}{why}"))
                .about(Subject::of_v3(op)))
        };
        let mut result = match outcome {
            Outcome::Answered(response) => Ok((**response).clone()),
            Outcome::Failed(status) if status.code == GrpcCode::Internal => {
                return fail(String::new());
            }
            Outcome::Failed(status) => {
                let error = RpcError::ALL.iter().find(|error| status.message == error.text());
                let Some(error) = error.filter(|it| !UNCHECKED.contains(it)) else { return Ok(()) };
                Err(*error)
            }
            _ => return Ok(()),
        };
        let header = result.as_mut().ok().and_then(take_header).filter(|_| has_header(request));
        // A process describes itself even before it knows which member it is.
        let is_about_itself = matches!(request, RpcRequest::Status(_) | RpcRequest::MemberList(_));
        if is_about_itself && header.is_some_and(|header| header.member_id == 0) {
            return Ok(());
        }
        let (before, during) =
            self.entries.split_at(self.entries.partition_point(|it| it.committed < called));
        let committed = before.last().map_or(0, |entry| entry.index);
        let (proposal, kept_hash) = (as_proposal(request), self.kept_hash(request, &result));
        let call = Call { request, proposal, result, header, committed, kept_hash };
        let all_views = self
            .hosts
            .iter()
            .flat_map(|host| host.views.iter().rev().take_while(move |view| view.until >= called));
        let has_target =
            |target| all_views.clone().any(|it| it.leader.is_some_and(|id| id.0 == target));
        if matches!(request, RpcRequest::MoveLeader(to) if call.result.is_ok() && !has_target(to.target_id))
        {
            return fail(", but the target did not lead".to_owned());
        }
        let member = header.map(|header| header.member_id);
        let views: Vec<_> =
            all_views.filter(|view| member.is_none_or(|id| id == view.member.0)).collect();
        let identities = self.identities(token, &views, committed);
        if call.is_explained(&views, during, &identities) {
            return Ok(());
        }
        let last = views.first().map(|view| call.respond(view, &identities[0]));
        let entry = during.iter().rfind(|entry| call.is_logged_as(entry)).map(|it| &it.result);
        fail(format!(" as one of {identities:?}; a view gives {last:?}, and the log {entry:?}"))
    }

    /// The checksum from before a compaction at the revision of a `HashKV` call, if there was one.
    fn kept_hash(
        &self,
        request: &RpcRequest,
        result: &Result<RpcResponse, RpcError>,
    ) -> Option<KvHash> {
        let (RpcRequest::HashKv(request), Ok(RpcResponse::HashKv(response))) = (request, result)
        else {
            return None;
        };
        let (revision, compacted) = (request.revision, response.compact_revision);
        // The compaction may be the first entry.
        let states = || self.entries.iter().flat_map(|entry| [&entry.before, &entry.after]);
        let images = || states().map(|state| state.keys.as_image());
        images().find(|keys| keys.compacted() == revision && revision > compacted.max(0))?;
        // If a member saw two compactions at once, no state of the model has its checksum.
        let before = images().rfind(|keys| keys.compacted() == compacted)?;
        Some(before.hash_kv(revision).unwrap_or(KvHash {
            hash: response.hash,
            revision,
            compacted,
        }))
    }

    /// The identities that members may have given a client. Never empty.
    fn identities(
        &self,
        token: Option<&str>,
        views: &[&Published],
        committed: u64,
    ) -> Vec<Identity> {
        let Some(token) = token else { return vec![Ok(RequestHeader::ANONYMOUS)] };
        // A member that has not applied the login catches up first.
        let known_from = login_index(token).unwrap_or(0).min(committed);
        let mut identities = Vec::new();
        let mut add = |identity| {
            if !identities.contains(&identity) {
                identities.push(identity);
            }
        };
        for view in views.iter().filter(|view| view.applied >= known_from) {
            let users = &view.state.users;
            let session = users.session(token);
            if let Some(session) = session {
                let username = session.user.to_string();
                add(Ok(RequestHeader { id: 0, username, auth_revision: users.revision() }));
            }
            if !users.enabled {
                add(Ok(RequestHeader::ANONYMOUS));
            } else if session.is_none() || self.sessions_expire {
                add(Err(RpcError::InvalidAuthToken));
            }
        }
        if identities.is_empty() { vec![Err(RpcError::TimedOut)] } else { identities }
    }
}

impl Call<'_> {
    fn is_explained(&self, views: &[&Published], entries: &[Entry], callers: &[Identity]) -> bool {
        let has_term = self.header.is_none_or(|header| {
            views.iter().any(|it| (it.cluster_id, it.term) == (header.cluster_id, header.raft_term))
        });
        let by_view = |view: &&Published| {
            (view.applied >= self.committed || self.may_be_stale())
                && self.has_revision(view.state.keys.as_image().revision())
                && callers.iter().any(|it| self.respond(view, it).as_ref() == Some(&self.result))
        };
        let by_entry = |entry: &Entry| {
            self.has_result_of(entry)
                && self.has_revision(entry.after.keys.as_image().revision())
                && self.may_propose(entry, callers)
                && views.iter().any(|view| self.fits(view))
        };
        has_term
            && (entries.iter().any(by_entry)
                || views.iter().any(by_view)
                || views.iter().any(|view| self.is_over_limit(view)))
    }

    fn has_revision(&self, revision: i64) -> bool {
        match (self.request, self.header) {
            (RpcRequest::MemberList(_), Some(header)) => header.revision == 0,
            (_, Some(header)) => header.revision == revision,
            (request, None) => self.result.is_err() || !has_header(request),
        }
    }

    /// Whether the outcome may come from a view that lacks acknowledged writes.
    fn may_be_stale(&self) -> bool {
        use RpcError::{EmptyUserName, InvalidAuthToken, OldAuthRevision, PermissionDenied};
        match (self.request, &self.result) {
            (_, Err(InvalidAuthToken | EmptyUserName | OldAuthRevision))
            | (RpcRequest::Status(_), _) => true,
            (RpcRequest::Range(range), _) => range.serializable,
            (RpcRequest::MemberList(list), _) => !list.linearizable,
            (RpcRequest::LeaseTimeToLive(_), Ok(RpcResponse::LeaseTimeToLive(lease))) => {
                lease.keys.is_empty()
            }
            (RpcRequest::LeaseTimeToLive(_), _) => true,
            // A member catches up before it denies any other call.
            (_, Err(PermissionDenied)) => false,
            (request, _) => matches!(
                request,
                RpcRequest::LeaseKeepAlive(_)
                    | RpcRequest::HashKv(_)
                    | RpcRequest::Defragment(_)
                    | RpcRequest::MoveLeader(_)
            ),
        }
    }

    /// If the entry lacks the reads of the call, the result must be that of the whole call in its place.
    fn has_result_of(&self, entry: &Entry) -> bool {
        match &self.proposal {
            Some(whole) if is_logged_without_reads(whole, &entry.proposal) => {
                entry.before.clone().apply(entry.index, &entry.caller, whole) == self.result
            }
            _ => self.is_logged_as(entry) && entry.result == self.result,
        }
    }

    fn is_logged_as(&self, entry: &Entry) -> bool {
        match (self.request, &entry.proposal) {
            (RpcRequest::Authenticate(request), Proposal::Authenticate(login)) => {
                let password = entry.after.users.password(&login.name);
                request.name == login.name
                    && (entry.result.is_err() || password == Ok(&request.password))
            }
            _ => self.proposal.as_ref() == Some(&entry.proposal),
        }
    }

    /// Whether an entry names one of these callers. An invalid token names no user.
    fn may_propose(&self, entry: &Entry, callers: &[Identity]) -> bool {
        let RequestHeader { username, auth_revision, .. } = &entry.caller;
        callers.iter().any(|caller| match caller {
            Ok(caller) if !caller.username.is_empty() => {
                caller.username == *username && caller.auth_revision == *auth_revision
            }
            _ => username.is_empty(),
        })
    }

    /// The bytes of the request that count towards the quota.
    fn growth(&self) -> Option<u64> {
        let proposal = self.proposal.as_ref().filter(|proposal| grows(proposal))?;
        let is_grant = matches!(proposal, Proposal::LeaseGrant(_));
        Some(if is_grant { 0 } else { self.request.encoded_len() as u64 })
    }

    /// Whether the request is within the limits of the member of `view`.
    fn fits(&self, view: &Published) -> bool {
        let limits = view.settings.limits;
        self.request.encoded_len() <= limits.request_bytes
            && self.operation_count() <= limits.txn_operations
            && self.growth().is_none_or(|growth| view.space.may_fit(growth))
    }

    /// Whether the call has failed with the error of a limit that it exceeds.
    fn is_over_limit(&self, view: &Published) -> bool {
        let limits = view.settings.limits;
        match self.result {
            Err(RpcError::TooManyOperations) => self.operation_count() > limits.txn_operations,
            Err(RpcError::RequestTooLarge) => {
                self.request.encoded_len() + ENTRY_OVERHEAD > limits.request_bytes
            }
            Err(RpcError::NoSpace) => self.growth().is_some_and(|it| view.space.may_overflow(it)),
            _ => false,
        }
    }

    fn operation_count(&self) -> usize {
        if let RpcRequest::Txn(txn) = self.request { operation_count(txn) } else { 0 }
    }

    /// The outcome that a member gives from `view`; `None` if it proposes an entry instead.
    fn respond(
        &self,
        view: &Published,
        caller: &Identity,
    ) -> Option<Result<RpcResponse, RpcError>> {
        let users = &view.state.users;
        let anonymous = RequestHeader::ANONYMOUS;
        let caller =
            caller.as_ref().or_else(|e| if users.enabled { Err(*e) } else { Ok(&anonymous) });
        let response = match self.request {
            RpcRequest::Authenticate(login) => users.password(&login.name).and_then(|password| {
                require(password == login.password, RpcError::AuthenticationFailed).map(|()| None)
            }),
            RpcRequest::AuthStatus(_) => {
                let (enabled, auth_revision) = (users.enabled, users.revision());
                Ok(Some(AuthStatusResponse { header: None, enabled, auth_revision }.into()))
            }
            RpcRequest::MemberList(_) => Ok(Some(members(view).into())),
            _ => caller.and_then(|caller| match &self.proposal {
                Some(proposal) => self.query(view, caller, proposal),
                None => self.inspect(view, caller).map(Some),
            }),
        };
        response.transpose()
    }

    /// Authorizes a proposal, and serves it if it changes nothing.
    fn query(
        &self,
        view: &Published,
        caller: &RequestHeader,
        proposal: &Proposal,
    ) -> Result<Option<RpcResponse>, RpcError> {
        let state = &view.state;
        state.authorize(caller, proposal)?;
        Ok(Some(match proposal {
            Proposal::Range(range) => state.keys.as_image().range(range)?.into(),
            Proposal::Txn(txn)
                if self.fits(view)
                    && operations(txn).all(|it| matches!(it, Operation::Range(_))) =>
            {
                state.keys.clone().txn(txn)?.response.into()
            }
            Proposal::UserGet(_)
            | Proposal::UserList(_)
            | Proposal::RoleGet(_)
            | Proposal::RoleList(_) => state.users.query(proposal)?,
            _ => return Ok(None),
        }))
    }

    /// Serves a call about leases or about the member. The lease oracles check TTLs.
    fn inspect(&self, view: &Published, caller: &RequestHeader) -> Result<RpcResponse, RpcError> {
        let rights = view.state.users.rights(caller)?;
        let allow = |is_allowed| require(is_allowed, RpcError::PermissionDenied);
        let keys = view.state.keys.as_image();
        let header = None;
        Ok(match (self.request, self.result.as_ref().ok()) {
            (RpcRequest::LeaseKeepAlive(request), response) => {
                allow(rights.has_lease(PermissionType::Write, keys.lease(request.id)))?;
                let ttl =
                    if let Some(RpcResponse::LeaseKeepAlive(it)) = response { it.ttl } else { 0 };
                LeaseKeepAliveResponse { header, id: request.id, ttl }.into()
            }
            (RpcRequest::LeaseTimeToLive(request), response) => {
                let lease = keys.lease(request.id).filter(|_| request.keys);
                allow(rights.has_lease(PermissionType::Read, lease))?;
                let (ttl, granted_ttl) = match response {
                    Some(RpcResponse::LeaseTimeToLive(it)) => (it.ttl, it.granted_ttl),
                    _ => (0, 0),
                };
                let lease = lease.filter(|_| granted_ttl > 0);
                let keys = lease.into_iter().flat_map(Lease::keys).cloned().collect();
                LeaseTimeToLiveResponse { header, id: request.id, ttl, granted_ttl, keys }.into()
            }
            (RpcRequest::LeaseLeases(_), _) => {
                allow(keys.leases().all(|it| rights.has_lease(PermissionType::Read, Some(it))))?;
                let leases = keys.leases().map(|lease| LeaseStatus { id: lease.id() }).collect();
                LeaseLeasesResponse { header, leases }.into()
            }
            (RpcRequest::Status(_), Some(RpcResponse::Status(actual))) => {
                status(view, actual).into()
            }
            (RpcRequest::Status(_), _) => StatusResponse::default().into(),
            (RpcRequest::HashKv(request), _) => {
                allow(rights.is_admin())?;
                let kept = self.kept_hash.filter(|kept| kept.revision <= keys.compacted());
                let hashed = kept.map_or_else(|| keys.hash_kv(request.revision), Ok)?;
                let (compact_revision, hash_revision) = (hashed.compacted, hashed.revision);
                HashKvResponse { header, hash: hashed.hash, compact_revision, hash_revision }.into()
            }
            _ => allow(rights.is_admin()).map(|()| HeaderResponse::default())?.into(),
        })
    }
}

/// Whether the response has a header. As in etcd, two responses are empty.
const fn has_header(request: &RpcRequest) -> bool {
    !matches!(request, RpcRequest::MoveLeader(_) | RpcRequest::Defragment(_))
}

/// Removes the header of a response, and returns it.
fn take_header(response: &mut RpcResponse) -> Option<ResponseHeader> {
    macro_rules! take {
        ($($variant:ident)+) => {
            match response {
                $(RpcResponse::$variant(message) => message.header.take(),)+
                _ => None,
            }
        };
    }
    take!(
        Range Put DeleteRange Txn Compaction LeaseGrant LeaseRevoke LeaseKeepAlive LeaseTimeToLive
        LeaseLeases Members Alarm Status Header HashKv AuthStatus Authenticate UserGet UserList
        RoleGet RoleList
    )
}

fn as_proposal(request: &RpcRequest) -> Option<Proposal> {
    macro_rules! convert {
        ($($variant:ident)+) => {
            match request.clone() {
                $(RpcRequest::$variant(request) => Some(Proposal::$variant(request)),)+
                RpcRequest::Compact(request) => Some(Proposal::Compaction(request)),
                _ => None,
            }
        };
    }
    convert!(
        Range Put DeleteRange Txn LeaseGrant LeaseRevoke Alarm AuthEnable AuthDisable UserAdd
        UserGet UserList UserDelete UserChangePassword UserGrantRole UserRevokeRole RoleAdd RoleGet
        RoleList RoleDelete RoleGrantPermission RoleRevokePermission
    )
}

/// The `-max-txn-ops` that a transaction needs. A nested one gets the rest of the allowance.
fn operation_count(txn: &TxnRequest) -> usize {
    let nested = operations(txn).map(|operation| match operation {
        Operation::Txn(nested) => operation_count(nested),
        _ => 0,
    });
    txn.compare.len().max(txn.success.len()).max(txn.failure.len()) + nested.max().unwrap_or(0)
}

fn members(view: &Published) -> MembersResponse {
    let members = view.cluster.iter().map(|member| Member {
        id: member.id.0,
        name: member.name.clone(),
        peer_ur_ls: member.peer_urls.iter().map(|url| url.as_str().to_owned()).collect(),
        client_ur_ls: member.client_urls.clone(),
        is_learner: member.learner,
    });
    MembersResponse { header: None, members: members.collect() }
}

/// The status of a member, with the versions from the `actual` response.
fn status(view: &Published, actual: &StatusResponse) -> StatusResponse {
    let no_leader = view.leader.is_none().then(|| "etcdserver: no leader".to_owned());
    let alarms = view.state.alarms().map(|alarm| match alarm.member_id {
        0 => format!("alarm:{} ", alarm.alarm().name()),
        id => format!("memberID:{id} alarm:{} ", alarm.alarm().name()),
    });
    StatusResponse {
        db_size: view.bytes.cast_signed(),
        db_size_in_use: view.bytes.cast_signed(),
        db_size_quota: view.size_limit.unwrap_or(0).cast_signed(),
        leader: view.leader.unwrap_or_default().0,
        raft_index: view.last_index,
        raft_term: view.term,
        raft_applied_index: view.applied,
        errors: no_leader.into_iter().chain(alarms).collect(),
        is_learner: view.cluster.members.get(&view.member).is_some_and(|member| member.learner),
        ..actual.clone()
    }
}
