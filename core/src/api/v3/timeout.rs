//! The header `grpc-timeout`, by which a client limits the duration of a call.

use alloc::format;

use super::{GrpcCode, Status};
use crate::base::time::Duration;

/// The name of the header.
pub const HEADER: &str = "grpc-timeout";

/// Reads the value: up to eight digits and a unit (gRPC over HTTP/2, "Requests").
///
/// # Errors
/// It is malformed.
pub fn parse(value: &str) -> Result<Duration, Status> {
    let parsed =
        value.split_at_checked(value.len().saturating_sub(1)).and_then(|(digits, unit)| {
            let is_number = digits.len() <= 8 && digits.bytes().all(|byte| byte.is_ascii_digit());
            let count: u64 = digits.parse().ok().filter(|_| is_number)?;
            Some(match unit {
                "H" => Duration::from_secs(count * 3600),
                "M" => Duration::from_secs(count * 60),
                "S" => Duration::from_secs(count),
                "m" => Duration::from_millis(count),
                "u" => Duration::from_micros(count),
                "n" => Duration::from_nanos(count),
                _ => return None,
            })
        });
    parsed.ok_or_else(|| {
        let text = format!("malformed grpc-timeout {value:?}: write a number and a unit, as in 5S");
        Status::new(GrpcCode::InvalidArgument, text)
    })
}

/// The error of a call whose timeout has passed. The words are Go's.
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
