//! Users, roles and permissions, and logins.
//!
//! A login is checked against the hash of the password in the latest view. If the user gets another
//! password before the login is in the log, the login is checked again. A signed token needs no entry
//! in the log.

use alloc::borrow::ToOwned as _;
use alloc::boxed::Box;
use alloc::string::String;

use super::read::Read;
use super::write::{Written, write};
use super::{After, Next, Scene, Step, ask, done, header, read, refuse, unexpected};
use crate::api::v3::{Answer, Code, Error, Request, Status};
use crate::auth::Claim;
use crate::base::time::Now;
use crate::interface::View;
use crate::interface::v3::{Ask, Write};
use crate::messages::auth::{
    AuthStatusResponse, AuthenticateRequest, AuthenticateResponse, RoleGetResponse,
    RoleListResponse, UserGetResponse, UserListResponse,
};
use crate::messages::log::{LoginRequest, Proposal};
use crate::users::signed::{Claims, sealed};
use crate::users::{self, draw_token, password};

/// Begins a call about users or roles.
pub(super) fn begin(request: Request, scene: Scene<'_>) -> Result<Step, Status> {
    let ask_users = |question| read(Read::Users(question), false, scene);
    let proposal = match request {
        Request::Authenticate(request) => return Ok(ask(Ask::Latest, After::Login(request))),
        Request::AuthStatus(_) => return read(Read::AuthStatus, false, scene),
        Request::UserGet(request) => return ask_users(Proposal::UserGet(request)),
        Request::UserList(request) => return ask_users(Proposal::UserList(request)),
        Request::RoleGet(request) => return ask_users(Proposal::RoleGet(request)),
        Request::RoleList(request) => return ask_users(Proposal::RoleList(request)),
        Request::AuthEnable(request) => Proposal::AuthEnable(request),
        Request::AuthDisable(request) => Proposal::AuthDisable(request),
        Request::UserAdd(request) => Proposal::UserAdd(request),
        Request::UserDelete(request) => Proposal::UserDelete(request),
        Request::UserChangePassword(request) => Proposal::UserChangePassword(request),
        Request::UserGrantRole(request) => Proposal::UserGrantRole(request),
        Request::UserRevokeRole(request) => Proposal::UserRevokeRole(request),
        Request::RoleAdd(request) => Proposal::RoleAdd(request),
        Request::RoleDelete(request) => Proposal::RoleDelete(request),
        Request::RoleGrantPermission(request) => Proposal::RoleGrantPermission(request),
        Request::RoleRevokePermission(request) => Proposal::RoleRevokePermission(request),
        other => return Err(other.method().unimplemented()),
    };
    change(proposal, scene)
}

fn change(mut proposal: Proposal, scene: Scene<'_>) -> Result<Step, Status> {
    match password::take(&mut proposal) {
        Some(password) => Ok(Step::Hash(password, Next(After::Hashed(Box::new(proposal))))),
        None => write(proposal, After::Written(Written::Header), scene),
    }
}

/// Answers a question about users or roles.
pub(super) fn answer(question: &Proposal, view: &View) -> Result<Answer, Status> {
    let (users, header) = (&view.users, Some(header(view, view.keys.revision())));
    Ok(match question {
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
pub(super) fn check(request: AuthenticateRequest, scene: Scene<'_>) -> Result<Step, Status> {
    let view = scene.view;
    if scene.settings.signed_tokens.is_some_and(|terms| !terms.issues) {
        let text = "this member only verifies tokens: its -auth-token has no priv-key. Log in \
                    through another member, or add the key";
        return Err(Status::new(Code::FailedPrecondition, text));
    }
    let hash = view.users.password_hash(&request.name)?.to_owned();
    let AuthenticateRequest { name: user, password } = request.clone();
    let revision = view.users.revision();
    Ok(Step::Verify(Claim { user, password, hash }, Next(After::Verified { request, revision })))
}

impl Next {
    /// Goes on once the password of a [`Claim`] was compared with its hash. `drawn` are random bytes
    /// that nobody can guess.
    pub fn verified(self, fits: bool, drawn: [u8; 32], now: Now, scene: Scene<'_>) -> Step {
        let After::Verified { request, revision } = self.0 else { return refuse(unexpected()) };
        if !fits {
            return refuse(Error::AuthenticationFailed.into());
        }
        if let Some(terms) = scene.settings.signed_tokens {
            let (users, time) = (&scene.view.users, scene.view.clock.read(now));
            return match users.confirm(&request.name, revision) {
                Ok(()) => {
                    let claims = Claims::new(request.name, users.revision(), time, terms.ttl);
                    let text = claims.to_sign(terms.algorithm);
                    Step::Sign(text.clone(), Self(After::Signed(text)))
                }
                Err(users::Error::OldAuthRevision) => ask(Ask::Latest, After::Login(request)),
                Err(error) => refuse(error.into()),
            };
        }
        let (view, ttl) = (scene.view, scene.settings.session_ttl);
        if view.users.confirm(&request.name, revision).is_ok()
            && let Some(token) = view.users.shared_token(&request.name, view.clock.read(now), ttl)
        {
            let header = Some(header(view, view.keys.revision()));
            return done(AuthenticateResponse { header, token: token.into() });
        }
        let login = LoginRequest {
            name: request.name.clone(),
            password: String::new(),
            simple_token: draw_token(drawn),
            time: scene.view.clock.read(now).unix_nanos(),
        };
        let proposal = Proposal::Authenticate(login);
        let write = Write { proposal, user: String::new(), auth_revision: revision };
        ask(Ask::Write(write), After::LoggedIn(request))
    }

    /// Goes on with a signature. `None` if there is no key that could make one.
    pub fn signed(self, signature: Option<&[u8]>, scene: Scene<'_>) -> Step {
        let (After::Signed(text), Some(signature)) = (self.0, signature) else {
            return refuse(unexpected());
        };
        let header = Some(header(scene.view, scene.view.keys.revision()));
        done(AuthenticateResponse { header, token: sealed(&text, signature) })
    }

    /// Goes on with the hash of a password.
    pub fn hashed(self, hash: &str, scene: Scene<'_>) -> Step {
        let After::Hashed(mut proposal) = self.0 else { return refuse(unexpected()) };
        password::set_hash(&mut proposal, hash);
        write(*proposal, After::Written(Written::Header), scene).unwrap_or_else(refuse)
    }
}

#[cfg(test)]
mod tests;
