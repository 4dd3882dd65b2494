//! The client's errors and exit statuses. Messages and statuses match etcdctl's for v2.

use quorate_core::base::error::Refusal;

/// The command line is invalid, or a user, role or member command failed.
pub(crate) const BAD_ARGUMENTS: u8 = 1;
/// No member can be reached.
pub(crate) const BAD_CONNECTION: u8 = 2;
/// There is no such command.
pub(crate) const NO_COMMAND: u8 = 3;
/// A member has refused the request.
pub(crate) const SERVER_ERROR: u8 = 4;
/// The cluster is unhealthy.
pub(crate) const NOT_HEALTHY: u8 = 5;

/// The `errorCode` of the v2 keys API for a missing key.
pub(crate) const KEY_NOT_FOUND: i64 = 100;
/// The `errorCode` of the v2 keys API for a key that must not exist, but does.
pub(crate) const KEY_EXISTS: i64 = 105;

/// Why a command has failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct CliError {
    pub(crate) status: u8,
    /// What precedes the message, such as `Error: `.
    pub(crate) label: &'static str,
    /// The message, including line feeds.
    pub(crate) message: String,
    /// The remedies and details, one a line.
    pub(crate) hints: Vec<String>,
}

/// Why a request has failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct RequestError {
    pub(crate) text: String,
    /// The `errorCode` of the v2 keys API, if the request was refused with one.
    pub(crate) code: Option<i64>,
    /// The cause at each endpoint, if all have failed.
    pub(crate) causes: Vec<String>,
    /// Whether every endpoint was unreachable.
    pub(crate) unreachable: bool,
}

/// Formats a hint as the daemon does.
pub(crate) fn hint_line(hint: impl std::fmt::Display) -> String {
    format!("  hint: {hint}\n")
}

impl RequestError {
    /// Creates an error with a single cause.
    pub(crate) fn new(text: impl Into<String>) -> Self {
        Self { text: text.into(), code: None, causes: Vec::new(), unreachable: false }
    }

    /// Creates an error of the v2 keys API.
    pub(crate) fn of_keys_api(code: i64, message: &str, cause: &str, index: u64) -> Self {
        Self { code: Some(code), ..Self::new(format!("{code}: {message} ({cause}) [{index}]")) }
    }

    /// Creates the error for a request that failed at every endpoint.
    pub(crate) fn all_endpoints(causes: Vec<String>, unreachable: bool) -> Self {
        let mut text = "client: etcd cluster is unavailable or misconfigured".to_owned();
        for (number, cause) in causes.iter().enumerate() {
            text.push_str(&format!("; error #{number}: {cause}\n"));
        }
        Self { text, code: None, causes, unreachable }
    }

    /// Formats the error as key commands report it, with the given exit status.
    pub(crate) fn with_status(&self, status: u8) -> CliError {
        let mut text = format!("{}\n", self.text);
        if !self.causes.is_empty() {
            for (number, cause) in self.causes.iter().enumerate() {
                text.push_str(&format!("error #{number}: {cause}\n"));
            }
            text.push('\n');
        }
        CliError { label: "Error:  ", ..CliError::with_status(status, text) }
    }

    /// Formats the error as key commands report it, with [`SERVER_ERROR`].
    pub(crate) fn into_server_error(self) -> CliError {
        self.with_status(SERVER_ERROR)
    }

    /// Formats the error as member, user and role commands report it.
    pub(crate) fn into_cli_error(self) -> CliError {
        CliError::new(format!("{}\n", self.text))
    }
}

impl From<Refusal> for CliError {
    /// Converts the core's refusal of an argument in the v2 syntax.
    fn from(refusal: Refusal) -> Self {
        Self { hints: refusal.hints, ..Self::new(format!("Error:  {}\n", refusal.message)) }
    }
}

impl CliError {
    /// Creates an error with the status [`BAD_ARGUMENTS`].
    pub(crate) fn new(text: impl Into<String>) -> Self {
        Self::with_status(BAD_ARGUMENTS, text.into())
    }

    /// Creates an error whose message is printed as it is.
    pub(crate) const fn with_status(status: u8, message: String) -> Self {
        Self { status, label: "", message, hints: Vec::new() }
    }

    /// Returns the whole text for standard error.
    pub(crate) fn text(&self) -> String {
        let hints: String = self.hints.iter().map(hint_line).collect();
        format!("{}{}{hints}", self.label, self.message)
    }

    /// Gives the error the prefix of Quorate's own commands. Scripts match that of `etcdctl` only
    /// for its commands.
    pub(crate) fn of_own_command(self) -> Self {
        Self { label: if self.message.is_empty() { "" } else { "quorate: " }, ..self }
    }

    /// Appends a line with a remedy, or with a detail that etcdctl's message lacks.
    pub(crate) fn hint(mut self, hint: impl std::fmt::Display) -> Self {
        self.hints.push(hint.to_string());
        self
    }

    /// Creates the error for a key command that lacks an argument.
    pub(crate) fn missing_argument(name: &str) -> Self {
        Self::new(format!("Error:  {name} required\n"))
    }
}
