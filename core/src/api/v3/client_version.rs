//! The API version that etcd's Go client announces in the metadata of each call.

use core::fmt;

use super::code::GrpcCode;
use super::status::Status;

/// The version `3.N` that a client has announced. Any other text counts as unknown, so that clients
/// cannot create metric labels without limit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ClientApiVersion {
    minor: Option<u8>,
}

impl ClientApiVersion {
    /// The name of the metadata.
    pub const HEADER: &str = "client-api-version";

    /// The number of distinct versions, including the unknown one.
    pub const COUNT: usize = 16;

    /// Parses the value of the metadata, if the call has it.
    ///
    /// # Errors
    /// The value is not UTF-8.
    pub fn parse(value: Option<&[u8]>) -> Result<Self, Status> {
        let text = core::str::from_utf8(value.unwrap_or_default()).map_err(|_| {
            Status::new(GrpcCode::InvalidArgument, "etcdserver: invalid client api version")
        })?;
        let minor = text.strip_prefix("3.").and_then(|minor| minor.parse::<u8>().ok());
        Ok(Self { minor: minor.filter(|minor| usize::from(*minor) + 1 < Self::COUNT) })
    }

    /// A number below [`COUNT`](Self::COUNT) that identifies the version.
    pub fn index(self) -> usize {
        self.minor.map_or(0, |minor| usize::from(minor) + 1)
    }

    /// Whether the client may predate etcd 3.6. Early clients announce no version.
    pub(super) fn is_before_3_6(self) -> bool {
        self.minor.is_none_or(|minor| minor < 6)
    }
}

impl fmt::Display for ClientApiVersion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.minor {
            Some(minor) => write!(f, "3.{minor}"),
            None => f.write_str("unknown"),
        }
    }
}

#[cfg(test)]
mod tests {
    use alloc::string::ToString as _;

    use super::*;

    #[test]
    fn client_cannot_invent_versions() {
        let parse = |value: &[u8]| ClientApiVersion::parse(Some(value));
        assert_eq!(parse(b"3.6").unwrap().to_string(), "3.6");
        assert_eq!(parse(b"3.14").unwrap().index(), ClientApiVersion::COUNT - 1);
        for other in ["", "3.", "3.15", "3.999", "3.6.1", "4.0", "\"}\n"] {
            assert_eq!(parse(other.as_bytes()).unwrap().to_string(), "unknown", "{other}");
        }
        assert_eq!(parse(b"3.\xff").unwrap_err().code, GrpcCode::InvalidArgument);
    }
}
