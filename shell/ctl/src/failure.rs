//! How a command fails: what it prints, and its exit status. Both are etcdctl's.

/// The command line is wrong, or a user, a role or a member.
pub(crate) const BAD_ARGUMENTS: u8 = 1;
/// No member can be reached.
pub(crate) const BAD_CONNECTION: u8 = 2;
/// There is no such command.
pub(crate) const NO_COMMAND: u8 = 3;
/// A member has refused the request.
pub(crate) const SERVER_ERROR: u8 = 4;
/// The cluster is not well.
pub(crate) const NOT_HEALTHY: u8 = 5;

/// Why a command has failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct CliError {
    pub(crate) status: u8,
    /// The text for the standard error, with its line feeds.
    pub(crate) text: String,
}

/// Why a request has failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct RequestError {
    /// The cause in words.
    pub(crate) text: String,
    /// The cause at each endpoint, if all have failed.
    pub(crate) causes: Vec<String>,
    /// Whether no connection was possible, at any endpoint.
    pub(crate) unreachable: bool,
}

impl RequestError {
    /// A single cause.
    pub(crate) fn new(text: impl Into<String>) -> Self {
        Self { text: text.into(), causes: Vec::new(), unreachable: false }
    }

    /// All endpoints have failed.
    pub(crate) fn all_endpoints(causes: Vec<String>, unreachable: bool) -> Self {
        let mut text = "client: etcd cluster is unavailable or misconfigured".to_owned();
        for (number, cause) in causes.iter().enumerate() {
            text.push_str(&format!("; error #{number}: {cause}\n"));
        }
        Self { text, causes, unreachable }
    }

    /// The failure of a command for keys.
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

    /// The failure of a command for members, users or roles.
    pub(crate) fn to_plain(&self) -> CliError {
        CliError::new(format!("{}\n", self.text))
    }
}

impl CliError {
    /// A failure with status 1.
    pub(crate) fn new(text: impl Into<String>) -> Self {
        Self { status: BAD_ARGUMENTS, text: text.into() }
    }

    /// A command for keys lacks an argument.
    pub(crate) fn missing_argument(name: &str) -> Self {
        Self::new(format!("Error:  {name} required\n"))
    }
}
