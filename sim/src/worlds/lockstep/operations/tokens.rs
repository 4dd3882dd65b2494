//! The operator's logins with JWTs. A token is valid at every member until it expires, or its user
//! is deleted or gets a new password.

use quorate_core::api::v3::{RpcError, RpcRequest, RpcResponse, Status};
use quorate_core::proto::auth::{
    AuthenticateRequest, EmptyRequest, UserAddRequest, UserChangePasswordRequest,
    UserGrantRoleRequest, UserRequest,
};
use quorate_core::proto::kv::{PutRequest, RangeRequest};

use super::rpc::{TOKEN_TTL_S, verify};
use super::{Failure, Operator, expect};
use crate::worlds::lockstep::MS;

const ROOT: &str = "root";
const USERS: [&str; 2] = [ROOT, "ann"];
const PASSWORD: &str = "secret";

struct Token {
    text: String,
    user: &'static str,
    /// The end of its validity, in Unix seconds.
    expiry: i64,
    is_revoked: bool,
}

impl Operator<'_> {
    /// Enables v3 auth, and uses tokens while users change and time passes.
    pub(super) fn use_tokens(&mut self) -> Result<(), Failure> {
        for request in USERS.into_iter().flat_map(add_user) {
            self.rpc(&request)?;
        }
        self.rpc(&RpcRequest::AuthEnable(EmptyRequest {}))?;
        let host = self.any_voter();
        let mut tokens = vec![self.log_in(host, ROOT)?];
        for _ in 0..self.world.options.operations / 4 {
            let (host, user) = (self.any_voter(), self.pick(&USERS));
            match self.rng.below(8) {
                0 | 1 => tokens.push(self.log_in(host, user)?),
                2 => {
                    self.revoke_tokens(host, user)?;
                    tokens.iter_mut().for_each(|token| token.is_revoked |= token.user == user);
                }
                3 => self.sleep(TOKEN_TTL_S * 500 * MS)?,
                _ => {
                    let recent = &tokens[tokens.len().saturating_sub(3)..];
                    let token = &recent[self.rng.index(recent.len())];
                    self.use_token(host, token)?;
                }
            }
        }
        Ok(())
    }

    /// The time by which a member checks tokens, in Unix seconds.
    fn cluster_time(&self, host: usize) -> Result<i64, Failure> {
        Ok(self.view(host)?.clock.read(self.now(host)).unix_nanos().div_euclid(1_000_000_000))
    }

    fn log_in(&mut self, host: usize, user: &'static str) -> Result<Token, Failure> {
        let (start, first_clock) = (self.now(host), self.view(host)?.clock);
        let login = AuthenticateRequest { name: user.into(), password: PASSWORD.into() };
        let text = match self.rpc_at(host, None, &RpcRequest::Authenticate(login))? {
            Ok(RpcResponse::Authenticate(response)) => response.token,
            other => return Err(Failure::Wrong(format!("the login of {user} got {other:?}"))),
        };
        let expiry = verify(&text).and_then(|claims| claims.end).unwrap_or_default();
        let issued = expiry - TOKEN_TTL_S.cast_signed();
        // When the last v2 TTL ends, the clock steps to the wall clock. That may happen meanwhile.
        let is_current = [first_clock, self.view(host)?.clock].iter().any(|clock| {
            let seconds = |now| clock.read(now).unix_nanos().div_euclid(1_000_000_000);
            (seconds(start)..=seconds(self.now(host))).contains(&issued)
        });
        expect(("was issued during the login", &text), &is_current, &true)?;
        Ok(Token { text, user, expiry, is_revoked: false })
    }

    /// Sets the password of a user again, or replaces the user.
    fn revoke_tokens(&mut self, host: usize, user: &str) -> Result<(), Failure> {
        let (name, password) = (user.to_owned(), PASSWORD.to_owned());
        let requests = if user == ROOT || self.rng.coin() {
            let change = UserChangePasswordRequest { name, password, ..Default::default() };
            vec![RpcRequest::UserChangePassword(change)]
        } else {
            [RpcRequest::UserDelete(UserRequest { name })]
                .into_iter()
                .chain(add_user(user))
                .collect()
        };
        for request in requests {
            // The clock of another member may be past the token's expiry.
            let root = self.log_in(host, ROOT)?;
            let error = self.rpc_at(host, Some(&root.text), &request)?.err();
            expect(request, &error, &None)?;
        }
        Ok(())
    }

    fn use_token(&mut self, host: usize, token: &Token) -> Result<(), Failure> {
        let key = "ops".into();
        let request = if self.rng.coin() {
            RpcRequest::Put(PutRequest { key, ..PutRequest::default() })
        } else {
            RpcRequest::Range(RangeRequest { key, ..RangeRequest::default() })
        };
        let is_valid = !token.is_revoked && self.cluster_time(host)? < token.expiry;
        let expected = (!is_valid).then(|| Status::from(RpcError::InvalidAuthToken));
        let error = self.rpc_at(host, Some(&token.text), &request)?.err();
        expect((&token.text, request), &error, &expected)
    }
}

fn add_user(user: &str) -> [RpcRequest; 2] {
    let add = UserAddRequest { name: user.into(), password: PASSWORD.into(), ..Default::default() };
    let grant = UserGrantRoleRequest { user: user.into(), role: ROOT.into() };
    [RpcRequest::UserAdd(add), RpcRequest::UserGrantRole(grant)]
}
