//! Requests a backup from the members of a cluster.

#[doc(hidden)]
pub use crate::compat::backup::ask::*;

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::{Damage, refusals};
use crate::api::front::BACKUP;
use crate::base::error::Refusal;
use crate::base::http::{Answer, Call};
use crate::base::place::Place;
use crate::base::time::Duration;
use crate::base::tls::Role;

/// How long a member may send nothing. Before the backup begins, it asks the others and measures its
/// store. The whole transfer has no time limit.
const PATIENCE: Duration = Duration::from_secs(120);

/// The members to ask, in the order of the flag.
#[derive(Clone, Debug)]
pub struct Members {
    places: Vec<Place>,
    local: bool,
    /// Why the members before the current one gave no backup.
    causes: Vec<String>,
}

impl Members {
    /// Reads client URLs, separated by commas. Each may have a name and a password. With `local`, a
    /// member gives what it has, without asking the others whether that is all.
    ///
    /// # Errors
    /// One of them is not a URL.
    pub fn parse(endpoints: &str, local: bool) -> Result<Self, Refusal> {
        let places = Place::parse_all(endpoints).map_err(|cause| {
            Refusal::new(format!("invalid value for flag -endpoints: {cause}"))
                .hint("give client URLs of members: http://[USER:PASSWORD@]HOST:PORT,...")
                .of_syntax()
        })?;
        Ok(Self { places, local, causes: Vec::new() })
    }

    /// The request to the next member.
    ///
    /// # Errors
    /// All members have failed; the refusal says why.
    pub fn next_call(&self) -> Result<Call, Refusal> {
        let Some(place) = self.places.get(self.causes.len()) else {
            return Err(refusals::nobody(self.causes.iter().cloned()));
        };
        let query = if self.local { "?local=true" } else { "" };
        let mut call = Call::get(format!("{place}{BACKUP}{query}"), Role::Client, PATIENCE);
        let credentials = place.credentials.iter();
        call.headers.extend(credentials.map(|value| ("Authorization".into(), value.clone())));
        Ok(call)
    }

    /// The member has answered, but not with a backup.
    pub fn refused(&mut self, answer: &Answer) {
        let why = match answer.status {
            401 => "auth is on, so only root may take a backup: \
                    use -endpoints http://root:PASSWORD@HOST:PORT. If both APIs have auth on, the \
                    user must be root in both"
                .into(),
            404 => format!("it does not serve {BACKUP}, so it is not a Quorate member"),
            _ => answer.outline(),
        };
        self.failed(&why);
    }

    /// The backup that the member sent is damaged.
    pub fn damaged(&mut self, damage: &Damage) {
        self.failed(&format!("the data that it sent is damaged: {damage}"));
    }

    /// The member cannot be reached.
    pub fn failed(&mut self, cause: &str) {
        if let Some(place) = self.places.get(self.causes.len()) {
            let line = format!("{place}: {cause}");
            self.causes.push(line);
        }
    }
}
