//! Serves the operator's v3 calls with the core's functions, at members that issue JWTs.

use quorate_core::api::v3::call::{CallContext, begin};
use quorate_core::api::v3::caller::Credentials;
use quorate_core::api::v3::{RpcRequest, RpcResponse, Status, V3Settings};
use quorate_core::base::time::Duration;
use quorate_core::state::v3::auth::jwt::{
    Claims, HashAlgorithm, JwtAlgorithm, JwtOptions, KeyFamily, UnverifiedJwt,
};

use super::{Failure, Operator};
use crate::worlds::lockstep::call_steps::{CallProgress, fake_signature, run_steps};

/// The TTL of a token, in seconds.
pub(super) const TOKEN_TTL_S: u64 = 2;

const ALGORITHM: JwtAlgorithm =
    JwtAlgorithm { family: KeyFamily::Hmac, digest: HashAlgorithm::Sha256 };

/// The claims of a token with a valid signature.
pub(super) fn verify(token: &str) -> Option<Claims> {
    UnverifiedJwt::read(token, ALGORITHM)
        .filter(|jwt| jwt.signature == fake_signature(jwt.signed))?
        .claims()
}

impl Operator<'_> {
    /// Makes a call at a random voter, which must succeed.
    pub(super) fn rpc(&mut self, request: &RpcRequest) -> Result<RpcResponse, Failure> {
        let host = self.any_voter();
        let result = self.rpc_at(host, None, request)?;
        result.map_err(|status| Failure::Wrong(format!("{request:?} failed: {status:?}")))
    }

    /// Makes a call at a host. Returns the result once all members have applied its effect.
    pub(super) fn rpc_at(
        &mut self,
        host: usize,
        token: Option<&str>,
        request: &RpcRequest,
    ) -> Result<Result<RpcResponse, Status>, Failure> {
        self.world.stats.operations += 1;
        let ttl = Duration::from_secs(TOKEN_TTL_S);
        let signed_tokens = Some(JwtOptions { algorithm: ALGORITHM, ttl, issues: true });
        let settings = V3Settings { signed_tokens, ..V3Settings::default() };
        let claims = token.and_then(verify);
        let credentials = Credentials { token, signed: claims.as_ref(), ..Credentials::default() };
        let mut view = self.view(host)?;
        let caller = credentials.identify(&view, self.now(host), ttl).caller;
        let chance = self.rng.next_u64();
        macro_rules! context {
            () => {
                CallContext {
                    view: &view,
                    settings: &settings,
                    needs_leader: false,
                    chance,
                    caller: &caller,
                }
            };
        }
        let mut step = begin(request.clone(), context!());
        loop {
            match run_steps(step, context!(), self.now(host), &mut self.rng) {
                CallProgress::Done(result) => return self.await_replication(host).map(|()| result),
                CallProgress::Ask(request, next) => {
                    let response = self.request(host, request)?;
                    view = self.view(host)?;
                    step = next.answered(response, context!());
                }
                CallProgress::Wait(_) => return Err(Failure::Wrong(format!("{request:?} waits"))),
            }
        }
    }
}
