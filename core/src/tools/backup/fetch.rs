//! Requests a backup from one member after another, until one delivers it.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::Deserialize;

use super::{BackupError, STORED_PATH, refusals};
use crate::api::router::BACKUP_PATH;
use crate::base::error::Refusal;
use crate::base::http::{Call, CallResponse, Method};
use crate::base::server_url::ServerUrl;
use crate::base::time::Duration;
use crate::base::tls::TlsRole;

/// How long a member may send nothing. Before it sends, the member has a quorum confirm that its
/// state is current, and measures its store. The transfer as a whole has no timeout.
const IDLE_TIMEOUT: Duration = Duration::from_secs(120);

const CONFIRMATION_TIMEOUT: Duration = Duration::from_secs(10);

/// The members to request a backup from, in the order of `-endpoints`.
#[derive(Clone, Debug)]
pub struct BackupSources {
    addresses: Vec<ServerUrl>,
    local: bool,
    /// The error of each member tried so far.
    causes: Vec<String>,
    /// Whether one of them has rejected the request itself, as for a missing password.
    is_rejected: bool,
}

impl BackupSources {
    /// Parses comma-separated client URLs, which may include credentials. With `local`, a member
    /// sends its local state, without a quorum confirming that it is current.
    ///
    /// # Errors
    /// An endpoint is not a URL.
    pub fn parse(endpoints: &str, local: bool) -> Result<Self, Refusal> {
        let addresses = ServerUrl::parse_all(endpoints).map_err(|cause| {
            Refusal::new(format!("invalid value for flag -endpoints: {cause}"))
                .hint("specify client URLs of members: http://[USER:PASSWORD@]HOST:PORT,...")
                .into_syntax_error()
        })?;
        Ok(Self { addresses, local, causes: Vec::new(), is_rejected: false })
    }

    /// Uses `user`, which is `USER:PASSWORD`, at the endpoints that have no credentials. Line ends
    /// and quotation marks around it are dropped. `name` is the setting that holds it.
    ///
    /// # Errors
    /// It has no colon.
    pub fn with_user(mut self, name: &str, user: &str) -> Result<Self, Refusal> {
        let user = user.trim_start().trim_end_matches(['\r', '\n']);
        let unquoted = |quote| user.strip_prefix(quote)?.strip_suffix(quote);
        let user = ['"', '\''].into_iter().find_map(unquoted).unwrap_or(user);
        if !user.contains(':') {
            return Err(Refusal::new(format!("invalid value for {name}: it has no colon"))
                .hint("set it to USER:PASSWORD")
                .into_syntax_error());
        }
        for address in &mut self.addresses {
            address.credentials.get_or_insert_with(|| format!("Basic {}", STANDARD.encode(user)));
        }
        Ok(self)
    }

    /// The request to the next member.
    ///
    /// # Errors
    /// All members have failed; the refusal says why.
    pub fn next_call(&self) -> Result<Call, Refusal> {
        let local = if self.local { "&local=true" } else { "" };
        self.call(&format!("{BACKUP_PATH}?confirms=true{local}"), IDLE_TIMEOUT)
    }

    /// The request that tells the current member that its backup is durable. Only that counts for its metric.
    ///
    /// # Errors
    /// As for [`next_call`](Self::next_call).
    pub fn confirmation(&self) -> Result<Call, Refusal> {
        Ok(Call { method: Method::Post, ..self.call(STORED_PATH, CONFIRMATION_TIMEOUT)? })
    }

    pub(super) const fn count(&self) -> usize {
        self.addresses.len()
    }

    /// Moves the first member to the end, and returns its URL.
    pub(super) fn rotate(&mut self) -> String {
        let Some(first) = self.addresses.first().map(|it| format!("{it}")) else {
            return String::new();
        };
        self.addresses.rotate_left(1);
        first
    }

    pub(super) fn call(&self, path: &str, timeout: Duration) -> Result<Call, Refusal> {
        let Some(address) = self.addresses.get(self.causes.len()) else {
            return Err(refusals::all_members_failed(
                self.causes.iter().cloned(),
                self.is_rejected,
            ));
        };
        let mut call = Call::get(address.join(path), TlsRole::Client, timeout).without_wait();
        let credentials = address.credentials.iter();
        call.headers.extend(credentials.map(|value| ("Authorization".into(), value.clone())));
        Ok(call)
    }

    /// The refusal after a member has failed in the middle of a pipe, which cannot begin again.
    pub fn broken_pipe(self) -> Refusal {
        let refusal = Refusal::new("the backup on standard output is incomplete");
        self.causes.into_iter().fold(refusal, Refusal::hint).hint("discard it, and try again")
    }

    /// Records that the current member responded with something other than a backup.
    pub fn refused(&mut self, response: &CallResponse) {
        self.is_rejected |= matches!(response.status, 401 | 403);
        self.failed(&refusal_cause(response));
    }

    /// Records that the current member sent a corrupt backup.
    pub fn damaged(&mut self, damage: &BackupError) {
        self.failed(&format!("the data that it sent is damaged: {damage}"));
    }

    /// Records that the current member has failed, and moves on to the next one.
    pub fn failed(&mut self, cause: &str) {
        if let Some(address) = self.addresses.get(self.causes.len()) {
            self.causes.push(format!("{address}: {cause}"));
        }
    }
}

pub(super) fn refusal_cause(response: &CallResponse) -> String {
    match response.status {
        401 => "the login is refused: auth is on, so a backup needs a user with the role quorate-backup or \
                root, and its password: set or correct QUORATE_BACKUP_USER=NAME:PASSWORD. If both APIs \
                have auth on, the user needs such a role in both"
            .into(),
        404 => {
            format!("it does not serve {BACKUP_PATH}, so it is not a client port, or it runs etcd")
        }
        _ => match serde_json::from_slice::<ErrorBody>(&response.body) {
            Ok(ErrorBody { cause }) if !cause.is_empty() => cause.replace(char::is_control, " "),
            _ => response.summary(),
        },
    }
}

/// The part of a v2 error that tells an operator something. The other fields only name its code.
#[derive(Deserialize)]
struct ErrorBody {
    cause: String,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn v2_error_is_reduced_to_its_cause() {
        let cause = |body: &'static str| {
            refusal_cause(&CallResponse { status: 500, headers: Vec::new(), body: body.into() })
        };
        let error = r#"{"errorCode":300,"message":"Raft Internal Error","cause":"no\nleader"}"#;
        assert_eq!(cause(error), "no leader");
        assert_eq!(cause("out of order\n"), "status 500: out of order");
    }

    #[test]
    fn salvage_is_not_advised_for_a_missing_password() {
        for (status, is_advised) in [(401, false), (500, true)] {
            let mut sources = BackupSources::parse("http://a:1,http://b:1", false).unwrap();
            sources.refused(&CallResponse { status, headers: Vec::new(), body: "".into() });
            sources.failed("connection refused");
            let hints = sources.next_call().unwrap_err().hints.concat();
            assert_eq!(hints.contains("salvage"), is_advised, "{hints}");
        }
    }
}
