//! The discovery token, and the service that has it.

use alloc::borrow::ToOwned as _;
use alloc::boxed::Box;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use crate::base::secret::Secret;
use crate::base::server_url::ServerUrl;
use crate::base::time::Duration;
use crate::state::v2::store::path;

/// The prefix of all tokens in a v3 service.
const V3_REGISTRY: &str = "/_etcd/registry";

/// A discovery token, from which all requests are built: the URL in `-discovery`, or
/// `-discovery-token` with its endpoints.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DiscoveryToken {
    text: Secret,
    /// The endpoints of the service; never empty.
    servers: Vec<ServerUrl>,
    /// The path of the URL, or the prefix of the v3 keys. It does not end in a slash.
    path: String,
    v3: Option<Box<V3Options>>,
}

/// How to call a v3 discovery service.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct V3Options {
    /// The user and the password.
    pub(crate) credentials: Option<(String, Secret)>,
    pub(crate) dial_timeout: Duration,
    pub(crate) request_timeout: Duration,
    /// How long a watch may be silent before the client checks that the service is alive.
    pub(crate) watch_timeout: Duration,
}

impl DiscoveryToken {
    /// Parses the value of `-discovery`.
    ///
    /// # Errors
    /// A message that names the cause.
    pub fn parse(text: &str) -> Result<Self, String> {
        let (server, rest) = ServerUrl::parse(text)?;
        let server = server.require_tcp()?;
        let path = &rest[..rest.find(['?', '#']).unwrap_or(rest.len())];
        let path = path.trim_end_matches('/').to_owned();
        Ok(Self { text: Secret::new(text.to_owned()), servers: [server].into(), path, v3: None })
    }

    /// Creates a token of a v3 service. Returns `None` without an endpoint.
    pub(crate) fn v3(text: String, servers: Vec<ServerUrl>, options: V3Options) -> Option<Self> {
        // etcd joins the parts of its keys as file paths.
        let path = path::clean(&format!("{V3_REGISTRY}/{text}")).trim_end_matches('/').to_owned();
        let v3 = Some(Box::new(options));
        (!servers.is_empty()).then(|| Self { text: Secret::new(text), servers, path, v3 })
    }

    /// The token exactly as given. It serves as the cluster token, so a trailing slash matters.
    pub fn as_str(&self) -> &str {
        self.text.expose()
    }

    /// The discovery service, or the first of its endpoints.
    pub const fn server(&self) -> &ServerUrl {
        &self.servers.as_slice()[0]
    }

    pub(crate) fn servers(&self) -> &[ServerUrl] {
        &self.servers
    }

    /// The options of a v3 service; `None` for a v2 service.
    pub(crate) fn v3_options(&self) -> Option<&V3Options> {
        self.v3.as_deref()
    }

    /// The v2 URL of `rest` below the token, or of the token itself if `rest` is empty.
    pub(super) fn url(&self, rest: &str) -> String {
        let (server, path) = (self.server(), &self.path);
        if rest.is_empty() { format!("{server}{path}") } else { format!("{server}{path}/{rest}") }
    }

    /// The v3 key of `rest` below the token.
    pub(super) fn key(&self, rest: &str) -> String {
        format!("{}/{rest}", self.path)
    }
}

impl core::fmt::Display for DiscoveryToken {
    /// Writes the token without the credentials in its URL.
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        match self.server().credentials {
            Some(_) => f.write_str(&self.url("")),
            None => f.write_str(self.text.expose()),
        }
    }
}

#[cfg(test)]
mod tests {
    use alloc::string::ToString as _;

    use super::*;

    #[test]
    fn request_urls_use_the_path_while_the_token_keeps_its_full_text() {
        let token = DiscoveryToken::parse("http://u:p@h:1/v2/keys/t/?x#y").unwrap();
        assert_eq!(token.as_str(), "http://u:p@h:1/v2/keys/t/?x#y");
        assert_eq!(token.url(""), "http://h:1/v2/keys/t");
        assert_eq!(token.url("_config/size"), "http://h:1/v2/keys/t/_config/size");
        assert_eq!(token.to_string(), "http://h:1/v2/keys/t");
        assert_eq!(DiscoveryToken::parse("http://h/t/").unwrap().to_string(), "http://h/t/");
    }
}
