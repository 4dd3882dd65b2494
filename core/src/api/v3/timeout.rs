//! The `grpc-timeout` header, by which a client sets a call's deadline.

use alloc::format;

use super::{GrpcCode, Status};
use crate::api::v2::keys::parse_uint;
use crate::base::time::Duration;

/// The name of the header.
pub const HEADER: &str = "grpc-timeout";

/// Parses the header's value: up to eight digits and a unit (gRPC over HTTP/2, "Requests").
///
/// # Errors
/// The value is malformed.
pub fn parse(value: &str) -> Result<Duration, Status> {
    parse_duration(value).ok_or_else(|| {
        let text = format!("malformed grpc-timeout {value:?}: write a number and a unit, as in 5S");
        Status::new(GrpcCode::InvalidArgument, text)
    })
}

fn parse_duration(value: &str) -> Option<Duration> {
    let (unit, digits) = value.as_bytes().split_last()?;
    let count = parse_uint(digits).filter(|_| digits.len() <= 8)?;
    Some(match unit {
        b'H' => Duration::from_secs(count * 3600),
        b'M' => Duration::from_secs(count * 60),
        b'S' => Duration::from_secs(count),
        b'm' => Duration::from_millis(count),
        b'u' => Duration::from_micros(count),
        b'n' => Duration::from_nanos(count),
        _ => return None,
    })
}

/// The error of a call whose deadline has passed, with Go's message.
pub fn exceeded() -> Status {
    Status::new(GrpcCode::DeadlineExceeded, "context deadline exceeded")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timeout_needs_digits_and_a_unit() {
        for (value, millis) in [("1H", 3_600_000), ("2M", 120_000), ("1S", 1000), ("7m", 7)] {
            assert_eq!(parse(value), Ok(Duration::from_millis(millis)));
        }
        assert_eq!(parse("99999999n"), Ok(Duration::from_nanos(99_999_999)));
        for value in ["", "S", "5", "5s", "+5S", "123456789S", "5é"] {
            assert!(parse(value).is_err(), "{value}");
        }
    }
}
