//! The calls of the `Auth` service: users, roles, permissions and logins.
//!
//! A login is verified against the password hash in the latest view. If the password changes before
//! the login is in the log, it is verified again. A signed token needs no log entry.

use alloc::borrow::ToOwned as _;
use alloc::boxed::Box;
use alloc::string::String;

use super::read::ViewRead;
use super::write::{WriteResponseKind, write};
use super::{
    Awaiting, CallContext, CallStep, Continuation, ask_node, done, header, linearizable, refuse,
    unexpected,
};
use crate::api::v3::{GrpcCode, RpcError, RpcRequest, Status};
use crate::base::time::Now;
use crate::interface::v3::{NodeRequest, WriteRequest};
use crate::proto::auth::{AuthenticateRequest, AuthenticateResponse};
use crate::proto::log::{LoginRequest, Proposal};
use crate::state::v2::auth::PasswordClaim;
use crate::state::v2::auth::password::{NewPassword, check_length};
use crate::state::v3::auth::jwt::{Claims, join_token};
use crate::state::v3::auth::{self, generate_token, password};

pub(super) fn begin(request: RpcRequest, context: CallContext<'_>) -> Result<CallStep, Status> {
    let query_users = |query| Ok(linearizable(ViewRead::Users(query)));
    let mut proposal = match request {
        RpcRequest::Authenticate(request) => {
            return Ok(ask_node(NodeRequest::Latest, Awaiting::ViewForLogin(request)));
        }
        RpcRequest::AuthStatus(_) => return Ok(linearizable(ViewRead::AuthStatus)),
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
    match password::take(&mut proposal) {
        Some(password) => {
            check_length(&password)
                .map_err(|cause| Status::new(GrpcCode::InvalidArgument, cause))?;
            let current = match &proposal {
                Proposal::UserChangePassword(change) => {
                    context.view.users.stored_hash(&change.name).map(String::from)
                }
                _ => None,
            };
            let next = Continuation(Awaiting::Hashed(Box::new(proposal)));
            Ok(CallStep::Hash(NewPassword { password, current }, next))
        }
        None => write(proposal, Awaiting::Written(WriteResponseKind::Header), context),
    }
}

/// Returns the step that verifies a login's password.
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
    let claim =
        PasswordClaim { user: request.name.clone(), password: request.password.clone(), hash };
    let revision = view.users.revision();
    Ok(CallStep::Verify(claim, Continuation(Awaiting::Verified { request, revision })))
}

impl Continuation {
    /// Continues a login once its [`PasswordClaim`] is verified. `entropy` must be unpredictable.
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
        let view = context.view;
        if let Some(options) = context.settings.signed_tokens {
            return match view.users.check_password_unchanged(&request.name, revision) {
                Ok(()) => {
                    let claims =
                        Claims::new(request.name, view.users.revision(), now.wall, options.ttl);
                    let text = claims.to_sign(options.algorithm);
                    CallStep::Sign(text.clone(), Self(Awaiting::Signed(text)))
                }
                Err(auth::AuthError::OldAuthRevision) => {
                    ask_node(NodeRequest::Latest, Awaiting::ViewForLogin(request))
                }
                Err(error) => refuse(error.into()),
            };
        }
        let ttl = context.settings.session_ttl;
        if view.users.check_password_unchanged(&request.name, revision).is_ok()
            && let Some(token) = view.users.shared_token(&request.name, view.clock, now, ttl)
        {
            let header = Some(header(view, view.keys.revision()));
            return done(AuthenticateResponse { header, token: token.into() });
        }
        let login = LoginRequest {
            name: request.name.clone(),
            password: String::new(),
            simple_token: generate_token(entropy),
            // Among etcd, each member times its sessions itself.
            time: if view.mode().is_migrating() {
                0
            } else {
                view.users.next_timestamp(view.clock.read(now)).unix_nanos()
            },
        };
        let proposal = Proposal::Authenticate(login);
        let write = WriteRequest { proposal, user: String::new(), auth_revision: revision };
        ask_node(NodeRequest::Write(write), Awaiting::LoggedIn(request))
    }

    /// Finishes a login with the token's signature, which is `None` if there is no signing key.
    pub fn signed(self, signature: Option<&[u8]>, context: CallContext<'_>) -> CallStep {
        let (Awaiting::Signed(text), Some(signature)) = (self.0, signature) else {
            return refuse(unexpected());
        };
        let header = Some(header(context.view, context.view.keys.revision()));
        done(AuthenticateResponse { header, token: join_token(&text, signature) })
    }

    /// Continues a user change with the hash of the new password.
    pub fn hashed(self, hash: &str, context: CallContext<'_>) -> CallStep {
        let Awaiting::Hashed(mut proposal) = self.0 else { return refuse(unexpected()) };
        password::set_hash(&mut proposal, hash);
        write(*proposal, Awaiting::Written(WriteResponseKind::Header), context)
            .unwrap_or_else(refuse)
    }
}

#[cfg(test)]
mod tests;
