//! Checks the path to which a command writes.

use alloc::format;

use crate::base::error::Refusal;
use crate::base::secret::redact;

/// Refuses a `path` that other tools take for another machine, or for standard output. A command
/// would create a local file of that name, and the user would believe in a copy elsewhere.
///
/// # Errors
/// The path is a URL, has the form `HOST:/PATH`, or is `-`. The refusal names `setting`.
pub fn check_destination(setting: &str, path: &str) -> Result<(), Refusal> {
    let has_host = path.split_once('/').is_some_and(|(first, _)| first.ends_with(':'));
    let (meaning, remedy) = match path {
        "-" => ("standard output", "name a file, and read that afterwards"),
        _ if has_host || path.contains("://") => {
            ("another machine", "write to a local path, and copy the result with your own tool")
        }
        _ => return Ok(()),
    };
    let path = redact(path);
    Err(Refusal::new(format!("{setting} must be a local path, but '{path}' names {meaning}"))
        .hint(remedy))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_local_paths_are_destinations() {
        for path in ["-", "s3://b/p", "s3:/b", "/mnt/gs://b", "file:///a", "me@host:/srv"] {
            assert!(check_destination("-to", path).is_err(), "{path}");
        }
        for path in ["a", "./-", "-a", "./s3:/b", "/srv/10:30/a", "10:30", "10:30/a"] {
            assert!(check_destination("-to", path).is_ok(), "{path}");
        }
    }
}
