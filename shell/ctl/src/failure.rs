//! The client's errors and exit statuses. Messages and statuses match etcdctl's for v2.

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

/// Why a command has failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct CliError {
    pub(crate) status: u8,
    /// The message for standard error, including line feeds.
    pub(crate) text: String,
}

/// Why a request has failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct RequestError {
    pub(crate) text: String,
    /// The cause at each endpoint, if all have failed.
    pub(crate) causes: Vec<String>,
    /// Whether every endpoint was unreachable.
    pub(crate) unreachable: bool,
}

impl RequestError {
    /// Creates an error with a single cause.
    pub(crate) fn new(text: impl Into<String>) -> Self {
        Self { text: text.into(), causes: Vec::new(), unreachable: false }
    }

    /// Creates the error for a request that failed at every endpoint.
    pub(crate) fn all_endpoints(causes: Vec<String>, unreachable: bool) -> Self {
        let mut text = "client: etcd cluster is unavailable or misconfigured".to_owned();
        for (number, cause) in causes.iter().enumerate() {
            text.push_str(&format!("; error #{number}: {cause}\n"));
        }
        Self { text, causes, unreachable }
    }

    /// Formats the error as key commands report it, with the given exit status.
    pub(crate) fn with_status(&self, status: u8) -> CliError {
        let mut text = format!("Error:  {}\n", self.text);
        if !self.causes.is_empty() {
            for (number, cause) in self.causes.iter().enumerate() {
                text.push_str(&format!("error #{number}: {cause}\n"));
            }
            text.push('\n');
        }
        CliError { status, text }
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

impl CliError {
    /// Creates an error with the status [`BAD_ARGUMENTS`].
    pub(crate) fn new(text: impl Into<String>) -> Self {
        Self { status: BAD_ARGUMENTS, text: text.into() }
    }

    /// Appends a line with a remedy, or with a detail that etcdctl's message lacks.
    pub(crate) fn hint(mut self, hint: impl std::fmt::Display) -> Self {
        self.text.push_str(&format!("hint: {hint}\n"));
        self
    }

    /// Creates the error for a key command that lacks an argument.
    pub(crate) fn missing_argument(name: &str) -> Self {
        Self::new(format!("Error:  {name} required\n"))
    }
}
