//! The discovery token: the URL that `-discovery` names.

use alloc::borrow::ToOwned as _;
use alloc::format;
use alloc::string::String;

use crate::base::secret::Secret;
use crate::base::server_url::ServerUrl;

/// The URL of a discovery token, from which all request URLs are built.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DiscoveryToken {
    text: Secret,
    server: ServerUrl,
    path: String,
}

impl DiscoveryToken {
    /// Parses the value of `-discovery`.
    ///
    /// # Errors
    /// A message that names the cause.
    pub fn parse(text: &str) -> Result<Self, String> {
        let (server, rest) = ServerUrl::parse(text)?;
        let path = &rest[..rest.find(['?', '#']).unwrap_or(rest.len())];
        let path = path.trim_end_matches('/').to_owned();
        Ok(Self { text: Secret::new(text.to_owned()), server, path })
    }

    /// The URL exactly as given. It serves as the cluster token, so a trailing slash matters.
    pub fn as_str(&self) -> &str {
        self.text.expose()
    }

    /// The discovery service.
    pub const fn server(&self) -> &ServerUrl {
        &self.server
    }

    /// The URL of `rest` below the token, or of the token itself if `rest` is empty.
    pub(super) fn url(&self, rest: &str) -> String {
        let Self { server, path, .. } = self;
        if rest.is_empty() { format!("{server}{path}") } else { format!("{server}{path}/{rest}") }
    }
}

impl core::fmt::Display for DiscoveryToken {
    /// Writes the URL without its credentials.
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        match self.server.credentials {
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
