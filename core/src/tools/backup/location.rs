//! Where a backup is written or read: at a local path, in a bucket, or through a pipe.

use alloc::format;

use crate::base::error::Refusal;
use crate::tools::destination::check_destination;

/// The kind of a backup's path.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Location<'a> {
    /// A file or a directory.
    Local,
    /// `-`: standard output, or standard input.
    Pipe,
    /// `s3://NAME/KEY`
    Bucket {
        /// The name of the bucket.
        name: &'a str,
        /// The key of an object, or a prefix. It may be empty.
        key: &'a str,
    },
}

impl<'a> Location<'a> {
    /// Parses a path to read. `setting` names it in a refusal.
    ///
    /// # Errors
    /// It is a URL with another scheme, or with a malformed bucket.
    pub fn of_source(setting: &str, path: &'a str) -> Result<Self, Refusal> {
        let is_scheme =
            |it: &str| it.chars().all(|c| c.is_ascii_alphanumeric() || "+-.".contains(c));
        let Some((scheme, rest)) = path.split_once("://").filter(|(scheme, _)| is_scheme(scheme))
        else {
            return Ok(if path == "-" { Self::Pipe } else { Self::Local });
        };
        // The rest may have a password, so it is not repeated.
        if !scheme.eq_ignore_ascii_case("s3") {
            return Err(Refusal::new(format!(
                "{setting} has the scheme {scheme}://, which is not supported"
            ))
            .hint("use a local path, or s3://BUCKET/PREFIX")
            .hint("for another store with S3's API, set AWS_ENDPOINT_URL too"));
        }
        let (name, key) = rest.split_once('/').unwrap_or((rest, ""));
        if name.is_empty() || !name.chars().all(|c| c.is_ascii_alphanumeric() || "-._".contains(c))
        {
            return Err(Refusal::new(format!(
                "{setting} must begin with s3:// and the name of a bucket"
            ))
            .hint("put the server's URL into AWS_ENDPOINT_URL")
            .hint("put credentials into AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY"));
        }
        Ok(Self::Bucket { name, key })
    }

    /// Parses a path to write.
    ///
    /// # Errors
    /// As for [`of_source`](Self::of_source). Or other tools would take the path for another machine.
    pub fn of_target(setting: &str, path: &'a str) -> Result<Self, Refusal> {
        let location = Self::of_source(setting, path)?;
        if location == Self::Local {
            check_destination(setting, path)?;
        }
        Ok(location)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_are_told_apart() {
        let bucket = |name, key| Location::Bucket { name, key };
        for (path, expected) in [
            ("-", Location::Pipe),
            ("./-", Location::Local),
            ("10:30/a", Location::Local),
            ("s3://b", bucket("b", "")),
            ("S3://my.b/p/q r/", bucket("my.b", "p/q r/")),
        ] {
            assert_eq!(Location::of_target("-to", path), Ok(expected), "{path}");
        }
    }

    #[test]
    fn refusal_names_the_scheme_and_no_secret() {
        for (path, part) in [
            ("gs://b/p", "gs://"),
            ("https://me:secret@host/b", "https://"),
            ("s3://me:secret/x@b/p", "AWS_ACCESS_KEY_ID"),
            ("s3://host:9000/b", "AWS_ENDPOINT_URL"),
            ("s3:///p", "name of a bucket"),
            ("s3:/b/p", "another machine"),
        ] {
            let text = format!("{:?}", Location::of_target("-to", path).unwrap_err());
            assert!(text.contains(part) && !text.contains("secret"), "{text}");
        }
    }
}
