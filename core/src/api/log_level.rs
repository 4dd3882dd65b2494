//! `PUT /config/local/log`, which sets this member's log level.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use bytes::Bytes;

use crate::base::http::{Reply, reply};
use crate::base::json::go::read::{self, FieldMut, GoObject};
use crate::config::logging;

/// The maximum body size, in bytes.
pub const BODY_LIMIT: usize = 64 << 10;

#[derive(Default)]
struct LogLevelBody {
    level: String,
}

impl GoObject for LogLevelBody {
    fn field(&mut self, name: &str) -> Option<FieldMut<'_>> {
        (name == "level").then_some(FieldMut::String(&mut self.level))
    }
}

/// Parses a body like `{"Level":"DEBUG"}`, whatever its Content-Type.
///
/// # Errors
/// The reply to a body without a valid level.
pub fn parse(body: &[u8]) -> Result<logging::Level, Reply> {
    let LogLevelBody { level } =
        read::unmarshal(body).map_err(|_| reply::message(400, "Invalid json body"))?;
    logging::Level::parse(&level)
        .ok_or_else(|| reply::message(400, &format!("Invalid log level {level}")))
}

/// The reply once the level is set.
pub fn no_content() -> Reply {
    Reply { status: 204, headers: Vec::new(), body: Bytes::new() }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::v2::fixture::text;
    use crate::config::logging::Level;

    #[test]
    fn level_is_parsed_in_all_etcd_forms() {
        for (body, level) in [
            (r#"{"Level":"DEBUG"}"#, Level::Debug),
            (r#"{"level":"i","other":1}"#, Level::Info),
            (r#"{"LEVEL":"critical"}"#, Level::Error),
            (r#"{"Level":"1"}"#, Level::Warning),
            (r#"{"Level":"trace"}"#, Level::Trace),
            (r#"{"level":"DEBUG","Level":"INFO","x":1}"#, Level::Info),
        ] {
            assert_eq!(parse(body.as_bytes()), Ok(level), "{body}");
        }
    }

    #[test]
    fn invalid_level_returns_400() {
        for (body, message) in [
            ("", "Invalid json body"),
            ("xx", "Invalid json body"),
            ("[]", "Invalid json body"),
            (r#"{"Level":1}"#, "Invalid json body"),
            (r#"{"Level":"FOO"}"#, "Invalid log level FOO"),
            ("{}", "Invalid log level "),
        ] {
            let refused = parse(body.as_bytes()).unwrap_err();
            let expected = format!("{{\"message\":\"{message}\"}}");
            assert_eq!((refused.status, text(&refused)), (400, expected.as_str()), "{body}");
        }
    }
}
