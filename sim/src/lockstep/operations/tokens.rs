//! The operator's logins with JWTs. A token is valid at every member until it expires, or its user
//! is deleted or gets a new password.

use quorate_core::api::v3::{RpcError, RpcRequest, RpcResponse, Status};
use quorate_core::proto::auth::{
    AuthenticateRequest, EmptyRequest, UserAddRequest, UserChangePasswordRequest,
    UserGrantRoleRequest, UserRequest,
};
use quorate_core::proto::kv::{PutRequest, RangeRequest};

use super::rpc::TOKEN_TTL_S;
use super::{Failure, Operator, expect};
use crate::lockstep::world::MS;
use crate::machine::Machine;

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

impl<M: Machine> Operator<'_, M> {
    /// Enables v3 auth, and uses tokens while users change and time passes.
    pub(super) fn use_tokens(&mut self) -> Result<(), Failure> {
        USERS.iter().try_for_each(|user| self.add_user(None, user))?;
        self.rpc(None, &RpcRequest::AuthEnable(EmptyRequest {}))?;
        let mut tokens = vec![self.log_in(ROOT)?];
        for _ in 0..self.world.options.operations / 4 {
            let user = self.pick(&USERS);
            match self.rng.below(8) {
                0 | 1 => tokens.push(self.log_in(user)?),
                2 => {
                    self.revoke_tokens(user)?;
                    tokens.iter_mut().for_each(|token| token.is_revoked |= token.user == user);
                }
                3 => self.sleep(TOKEN_TTL_S * 500 * MS)?,
                _ => {
                    let recent = &tokens[tokens.len().saturating_sub(3)..];
                    let token = &recent[self.rng.index(recent.len())];
                    self.use_token(token)?;
                }
            }
        }
        Ok(())
    }

    fn add_user(&mut self, token: Option<&str>, user: &str) -> Result<(), Failure> {
        let add = UserAddRequest {
            name: user.into(),
            password: PASSWORD.into(),
            ..UserAddRequest::default()
        };
        self.rpc(token, &RpcRequest::UserAdd(add))?;
        let grant = UserGrantRoleRequest { user: user.into(), role: ROOT.into() };
        self.rpc(token, &RpcRequest::UserGrantRole(grant)).map(drop)
    }

    /// The time by which a member checks tokens, in Unix seconds.
    fn cluster_time(&self, host: usize) -> Result<i64, Failure> {
        Ok(self.view(host)?.clock.read(self.now(host)).unix_nanos().div_euclid(1_000_000_000))
    }

    fn log_in(&mut self, user: &'static str) -> Result<Token, Failure> {
        let host = self.any_voter();
        let expiry = self.cluster_time(host)? + TOKEN_TTL_S.cast_signed();
        let login = AuthenticateRequest { name: user.into(), password: PASSWORD.into() };
        match self.rpc_at(host, None, &RpcRequest::Authenticate(login))? {
            Ok(RpcResponse::Authenticate(response)) => {
                Ok(Token { text: response.token, user, expiry, is_revoked: false })
            }
            other => Err(Failure::Wrong(format!("the login of {user} got {other:?}"))),
        }
    }

    /// Sets the password of a user again, or replaces the user.
    fn revoke_tokens(&mut self, user: &str) -> Result<(), Failure> {
        let root = self.log_in(ROOT)?.text;
        let name = user.to_owned();
        if user == ROOT || self.rng.coin() {
            let change = UserChangePasswordRequest {
                name,
                password: PASSWORD.into(),
                ..UserChangePasswordRequest::default()
            };
            return self.rpc(Some(&root), &RpcRequest::UserChangePassword(change)).map(drop);
        }
        self.rpc(Some(&root), &RpcRequest::UserDelete(UserRequest { name }))?;
        self.add_user(Some(&root), user)
    }

    fn use_token(&mut self, token: &Token) -> Result<(), Failure> {
        let (host, key) = (self.any_voter(), "ops".into());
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
