//! Users, roles and permissions, and logins.
//!
//! A login is checked against the hash of the password in the latest view. If the user gets another
//! password before the login is in the log, the login is checked again. A signed token needs no entry
//! in the log.

use alloc::borrow::ToOwned as _;
use alloc::boxed::Box;
use alloc::string::String;

use super::read::ViewRead;
use super::write::{WriteKind, write};
use super::{
    Awaiting, CallContext, CallStep, Continuation, ask_node, done, header, read, refuse, unexpected,
};
use crate::api::v3::{GrpcCode, RpcError, RpcRequest, RpcResponse, Status};
use crate::base::time::Now;
use crate::interface::View;
use crate::interface::v3::{NodeRequest, WriteRequest};
use crate::proto::auth::{
    AuthStatusResponse, AuthenticateRequest, AuthenticateResponse, RoleGetResponse,
    RoleListResponse, UserGetResponse, UserListResponse,
};
use crate::proto::log::{LoginRequest, Proposal};
use crate::state::v2::auth::PasswordClaim;
use crate::state::v3::auth::jwt::{Claims, join_token};
use crate::state::v3::auth::{self, generate_token, password};

/// Begins a call about users or roles.
pub(super) fn begin(request: RpcRequest, context: CallContext<'_>) -> Result<CallStep, Status> {
    let query_users = |query| read(ViewRead::Users(query), false, context);
    let proposal = match request {
        RpcRequest::Authenticate(request) => {
            return Ok(ask_node(NodeRequest::Latest, Awaiting::Login(request)));
        }
        RpcRequest::AuthStatus(_) => return read(ViewRead::AuthStatus, false, context),
        RpcRequest::UserGet(request) => return query_users(Proposal::UserGet(request)),
        RpcRequest::UserList(request) => return query_users(Proposal::UserList(request)),
        RpcRequest::RoleGet(request) => return query_users(Proposal::RoleGet(request)),
        RpcRequest::RoleList(request) => return query_users(Proposal::RoleList(request)),
        RpcRequest::AuthEnable(request) => Proposal::AuthEnable(request),
        RpcRequest::AuthDisable(request) => Proposal::AuthDisable(request),
        RpcRequest::UserAdd(request) => Proposal::UserAdd(request),
        RpcRequest::UserDelete(request) => Proposal::UserDelete(request),
        RpcRequest::UserChangePassword(request) => Proposal::UserChangePassword(request),
        RpcRequest::UserGrantRole(request) => Proposal::UserGrantRole(request),
        RpcRequest::UserRevokeRole(request) => Proposal::UserRevokeRole(request),
        RpcRequest::RoleAdd(request) => Proposal::RoleAdd(request),
        RpcRequest::RoleDelete(request) => Proposal::RoleDelete(request),
        RpcRequest::RoleGrantPermission(request) => Proposal::RoleGrantPermission(request),
        RpcRequest::RoleRevokePermission(request) => Proposal::RoleRevokePermission(request),
        other => return Err(other.method().unimplemented()),
    };
    change(proposal, context)
}

fn change(mut proposal: Proposal, context: CallContext<'_>) -> Result<CallStep, Status> {
    match password::take(&mut proposal) {
        Some(password) => {
            Ok(CallStep::Hash(password, Continuation(Awaiting::Hashed(Box::new(proposal)))))
        }
        None => write(proposal, Awaiting::Written(WriteKind::Header), context),
    }
}

/// Answers a question about users or roles.
pub(super) fn respond(query: &Proposal, view: &View) -> Result<RpcResponse, Status> {
    let (users, header) = (&view.users, Some(header(view, view.keys.revision())));
    Ok(match query {
        Proposal::UserGet(request) => UserGetResponse { header, ..users.user(request)? }.into(),
        Proposal::UserList(_) => UserListResponse { header, ..users.users() }.into(),
        Proposal::RoleGet(request) => RoleGetResponse { header, ..users.role(request)? }.into(),
        Proposal::RoleList(_) => RoleListResponse { header, ..users.roles() }.into(),
        _ => return Err(unexpected()),
    })
}

/// Tells whether authentication is on.
pub(super) fn status(view: &View) -> AuthStatusResponse {
    let header = Some(header(view, view.keys.revision()));
    AuthStatusResponse { header, ..view.users.status() }
}

/// Has the password of a login checked.
pub(super) fn check_login(
    request: AuthenticateRequest,
    context: CallContext<'_>,
) -> Result<CallStep, Status> {
    let view = context.view;
    if context.settings.signed_tokens.is_some_and(|options| !options.issues) {
        let text = "this member only verifies tokens: its -auth-token has no priv-key. Log in \
                    through another member, or add the key";
        return Err(Status::new(GrpcCode::FailedPrecondition, text));
    }
    let hash = view.users.password_hash(&request.name)?.to_owned();
    let AuthenticateRequest { name: user, password } = request.clone();
    let revision = view.users.revision();
    Ok(CallStep::Verify(
        PasswordClaim { user, password, hash },
        Continuation(Awaiting::Verified { request, revision }),
    ))
}

impl Continuation {
    /// Goes on once the password of a [`PasswordClaim`] was compared with its hash. `entropy` are random bytes
    /// that nobody can guess.
    pub fn verified(
        self,
        is_valid: bool,
        entropy: [u8; 32],
        now: Now,
        context: CallContext<'_>,
    ) -> CallStep {
        let Awaiting::Verified { request, revision } = self.0 else { return refuse(unexpected()) };
        if !is_valid {
            return refuse(RpcError::AuthenticationFailed.into());
        }
        if let Some(options) = context.settings.signed_tokens {
            let (users, time) = (&context.view.users, context.view.clock.read(now));
            return match users.confirm(&request.name, revision) {
                Ok(()) => {
                    let claims = Claims::new(request.name, users.revision(), time, options.ttl);
                    let text = claims.to_sign(options.algorithm);
                    CallStep::Sign(text.clone(), Self(Awaiting::Signed(text)))
                }
                Err(auth::AuthError::OldAuthRevision) => {
                    ask_node(NodeRequest::Latest, Awaiting::Login(request))
                }
                Err(error) => refuse(error.into()),
            };
        }
        let (view, ttl) = (context.view, context.settings.session_ttl);
        if view.users.confirm(&request.name, revision).is_ok()
            && let Some(token) = view.users.shared_token(&request.name, view.clock.read(now), ttl)
        {
            let header = Some(header(view, view.keys.revision()));
            return done(AuthenticateResponse { header, token: token.into() });
        }
        let login = LoginRequest {
            name: request.name.clone(),
            password: String::new(),
            simple_token: generate_token(entropy),
            time: context.view.clock.read(now).unix_nanos(),
        };
        let proposal = Proposal::Authenticate(login);
        let write = WriteRequest { proposal, user: String::new(), auth_revision: revision };
        ask_node(NodeRequest::Write(write), Awaiting::LoggedIn(request))
    }

    /// Goes on with a signature. `None` if there is no key that could make one.
    pub fn signed(self, signature: Option<&[u8]>, context: CallContext<'_>) -> CallStep {
        let (Awaiting::Signed(text), Some(signature)) = (self.0, signature) else {
            return refuse(unexpected());
        };
        let header = Some(header(context.view, context.view.keys.revision()));
        done(AuthenticateResponse { header, token: join_token(&text, signature) })
    }

    /// Goes on with the hash of a password.
    pub fn hashed(self, hash: &str, context: CallContext<'_>) -> CallStep {
        let Awaiting::Hashed(mut proposal) = self.0 else { return refuse(unexpected()) };
        password::set_hash(&mut proposal, hash);
        write(*proposal, Awaiting::Written(WriteKind::Header), context).unwrap_or_else(refuse)
    }
}

#[cfg(test)]
mod tests;
