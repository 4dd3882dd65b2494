//! Requests a backup from the members of a cluster.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::{BackupError, refusals};
use crate::api::router::BACKUP_PATH;
use crate::base::error::Refusal;
use crate::base::http::{Call, CallResponse};
use crate::base::server_url::ServerUrl;
use crate::base::time::Duration;
use crate::base::tls::TlsRole;

/// How long a member may send nothing. Before the backup begins, it asks the others and measures its
/// store. The whole transfer has no time limit.
const IDLE_TIMEOUT: Duration = Duration::from_secs(120);

/// The members to ask, in the order of the flag.
#[derive(Clone, Debug)]
pub struct BackupSources {
    addresses: Vec<ServerUrl>,
    local: bool,
    /// Why the members before the current one gave no backup.
    causes: Vec<String>,
}

impl BackupSources {
    /// Reads client URLs, separated by commas. Each may have a name and a password. With `local`, a
    /// member gives what it has, without asking the others whether that is all.
    ///
    /// # Errors
    /// One of them is not a URL.
    pub fn parse(endpoints: &str, local: bool) -> Result<Self, Refusal> {
        let addresses = ServerUrl::parse_all(endpoints).map_err(|cause| {
            Refusal::new(format!("invalid value for flag -endpoints: {cause}"))
                .hint("give client URLs of members: http://[USER:PASSWORD@]HOST:PORT,...")
                .of_syntax()
        })?;
        Ok(Self { addresses, local, causes: Vec::new() })
    }

    /// The request to the next member.
    ///
    /// # Errors
    /// All members have failed; the refusal says why.
    pub fn next_call(&self) -> Result<Call, Refusal> {
        let Some(address) = self.addresses.get(self.causes.len()) else {
            return Err(refusals::all_members_failed(self.causes.iter().cloned()));
        };
        let query = if self.local { "?local=true" } else { "" };
        let mut call =
            Call::get(format!("{address}{BACKUP_PATH}{query}"), TlsRole::Client, IDLE_TIMEOUT);
        let credentials = address.credentials.iter();
        call.headers.extend(credentials.map(|value| ("Authorization".into(), value.clone())));
        Ok(call)
    }

    /// The member has answered, but not with a backup.
    pub fn refused(&mut self, response: &CallResponse) {
        let cause = match response.status {
            401 => "auth is on, so only root may take a backup: \
                    use -endpoints http://root:PASSWORD@HOST:PORT. If both APIs have auth on, the \
                    user must be root in both"
                .into(),
            404 => format!("it does not serve {BACKUP_PATH}, so it is not a Quorate member"),
            _ => response.outline(),
        };
        self.failed(&cause);
    }

    /// The backup that the member sent is damaged.
    pub fn damaged(&mut self, damage: &BackupError) {
        self.failed(&format!("the data that it sent is damaged: {damage}"));
    }

    /// The member cannot be reached.
    pub fn failed(&mut self, cause: &str) {
        if let Some(address) = self.addresses.get(self.causes.len()) {
            let line = format!("{address}: {cause}");
            self.causes.push(line);
        }
    }
}
