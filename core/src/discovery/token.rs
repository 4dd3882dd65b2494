//! The URL of a token.

use alloc::borrow::ToOwned as _;
use alloc::format;
use alloc::string::String;

use crate::base::place::Place;
use crate::base::secret::Secret;

/// The URL of a token. The URLs of all requests are made from it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Token {
    text: Secret,
    place: Place,
    path: String,
}

impl Token {
    /// Reads the value of `-discovery`.
    ///
    /// # Errors
    /// The cause in words.
    pub fn parse(text: &str) -> Result<Self, String> {
        let (place, rest) = Place::parse(text)?;
        let path = &rest[..rest.find(['?', '#']).unwrap_or(rest.len())];
        Ok(Self {
            text: Secret::new(text.to_owned()),
            place,
            path: path.trim_end_matches('/').to_owned(),
        })
    }

    /// The URL as it was given: the token of the cluster, so a slash at its end counts.
    pub fn as_str(&self) -> &str {
        self.text.expose()
    }

    /// The service.
    pub const fn place(&self) -> &Place {
        &self.place
    }

    /// The URL of `rest` below the token, or of the token itself if `rest` is empty.
    pub(super) fn url(&self, rest: &str) -> String {
        let Self { place, path, .. } = self;
        if rest.is_empty() { format!("{place}{path}") } else { format!("{place}{path}/{rest}") }
    }
}

impl core::fmt::Display for Token {
    /// The URL without credentials.
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        match self.place.credentials {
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
    fn requests_go_below_the_path_and_the_whole_text_is_the_token() {
        let token = Token::parse("http://u:p@h:1/v2/keys/t/?x#y").unwrap();
        assert_eq!(token.as_str(), "http://u:p@h:1/v2/keys/t/?x#y");
        assert_eq!(token.url(""), "http://h:1/v2/keys/t");
        assert_eq!(token.url("_config/size"), "http://h:1/v2/keys/t/_config/size");
        assert_eq!(token.to_string(), "http://h:1/v2/keys/t");
        assert_eq!(Token::parse("http://h/t/").unwrap().to_string(), "http://h/t/");
    }
}
