//! The errors of the HTTP/1 head parser.

use alloc::string::String;

/// Why a request head is rejected. Go's messages are reused, because users search for them.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum HeadError {
    /// The request line is malformed.
    #[error("malformed HTTP request {0:?}")]
    Line(String),
    /// The method has an invalid character.
    #[error("invalid method {0:?}")]
    Method(String),
    /// The URL contains a space.
    #[error("the URL {0:?} contains a space")]
    Blank(String),
    /// The URL contains a control character.
    #[error("the URL contains the control character 0x{0:02x}")]
    Control(u8),
    /// The URL is neither a path nor absolute.
    #[error("the URL {0:?} does not begin with a slash")]
    Relative(String),
    /// The version of HTTP is not supported.
    #[error("unsupported protocol version {0:?}")]
    Version(String),
    /// A header line has no colon.
    #[error("malformed header line {0:?}")]
    Field(String),
    /// The name of a header has an invalid character.
    #[error("invalid header name {0:?}")]
    Name(String),
    /// The value of this header has a control character.
    #[error("invalid header value of {0:?}")]
    Value(String),
    /// The number of headers exceeds this limit.
    #[error("more than {0} headers")]
    Fields(usize),
    /// There is no `Host`.
    #[error("missing required Host header")]
    NoHost,
    /// There are several `Host` headers.
    #[error("too many Host headers")]
    Hosts,
    /// `Host` has an invalid character.
    #[error("malformed Host header {0:?}")]
    Host(String),
    /// `Content-Length` is not a number, or is repeated with different values.
    #[error("bad Content-Length {0:?}")]
    Length(String),
    /// `Transfer-Encoding` is not `chunked`.
    #[error("unsupported transfer encoding {0:?}")]
    Encoding(String),
    /// An HTTP/1.0 request has a `Transfer-Encoding`, which that version does not define.
    #[error("HTTP/1.0 has no transfer encodings")]
    EarlyEncoding,
    /// `Expect` is not `100-continue`.
    #[error("unsupported expectation {0:?}")]
    Expectation(String),
}

impl HeadError {
    /// The status code of the response.
    pub const fn status(&self) -> u16 {
        match self {
            Self::Fields(_) => 431,
            Self::Expectation(_) => 417,
            Self::Encoding(_) => 501,
            Self::Version(_) => 505,
            _ => 400,
        }
    }

    /// The remedy, if it is not obvious.
    pub const fn hint(&self) -> Option<&'static str> {
        match self {
            Self::Blank(_) => Some("write a space as %20"),
            Self::Control(_) => Some("write a control character as % and two hexadecimal digits"),
            Self::Relative(_) => Some("use a path such as /v2/keys/NAME"),
            Self::Version(_) => Some("use HTTP/1.1"),
            Self::Fields(_) => Some("send fewer headers"),
            _ => None,
        }
    }
}
