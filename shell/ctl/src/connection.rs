//! Interprets the client's connection flags and variables for commands that connect by themselves.

use quorate_core::base::error::Refusal;
use quorate_shell::Platform;

use crate::args::ParsedArgs;
use crate::console::Console;
use crate::failure::CliError;
use crate::net::discovery;
use crate::settings::{Environment, Settings, TlsFiles};
use crate::v3::{GLOBAL_FLAGS, V3Settings};

/// How to reach a cluster, and how to log in.
pub struct Connection(Settings);

impl Connection {
    /// Combines the flags, whose values `given` returns, with the `ETCDCTL_*` variables.
    ///
    /// # Errors
    /// A value is malformed, or a certificate lacks its key.
    pub fn new<'a>(
        given: impl Fn(&str) -> Option<&'a str>,
        variables: Vec<(String, String)>,
    ) -> Result<Self, Refusal> {
        let mut flags = ParsedArgs::default();
        for flag in &GLOBAL_FLAGS {
            let name = flag.names[0];
            let Some(value) = given(name) else { continue };
            let invalid = || Refusal::new(format!("invalid value {value:?} for flag -{name}"));
            flag.check(value).map_err(|_| invalid().into_syntax_error())?;
            flags.push(name, value);
        }
        let settings = V3Settings::new(&flags, &Environment::new(variables));
        Ok(Self(settings.map_err(|error| refusal(&error).into_syntax_error())?.common))
    }

    /// Returns the client URLs that were given, or the default one.
    pub fn endpoints(&self) -> &[String] {
        &self.0.endpoints
    }

    /// Returns the client URLs in the SRV records of `--discovery-srv`.
    ///
    /// # Errors
    /// The lookup has failed.
    pub async fn discover(&self, platform: &impl Platform) -> Result<Vec<String>, Refusal> {
        let Some(domain) = &self.0.domain else { return Ok(Vec::new()) };
        let found = discovery::endpoints(platform, Console::new(), domain, &self.0).await;
        found.map_err(|error| refusal(&error))
    }

    /// Returns the TLS files.
    pub const fn tls(&self) -> &TlsFiles {
        &self.0.tls
    }

    /// Returns the name that certificates must have, if that is not the endpoint's host.
    pub fn server_name(&self) -> Option<String> {
        self.0.domain.clone().filter(|_| !self.0.insecure_discovery)
    }

    /// Returns the user's name, and the password if it was given.
    pub fn user(&self) -> Option<(String, Option<String>)> {
        self.0.user.clone()
    }
}

fn refusal(error: &CliError) -> Refusal {
    error.hints.iter().cloned().fold(Refusal::new(error.message.trim_end()), Refusal::hint)
}
