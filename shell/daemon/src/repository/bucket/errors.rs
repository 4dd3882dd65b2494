//! Names the cause of a bucket's error.
//!
//! The body of an error may repeat the request, with the session token. So only its code is shown.

use std::error::Error as StdError;
use std::io::{self, ErrorKind};
use std::iter;

use object_store::client::{HttpError, HttpErrorKind};
use object_store::{Error, RetryError};
use quorate_core::base::error::Refusal;
use serde::Deserialize;

use crate::repository::fault::{Fault, FaultKind};

pub(super) const CREDENTIALS_HINT: &str = "set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or give the \
    machine or the pod a role. 'aws configure export-credentials --format env' prints those of a profile";

/// S3's error document.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct ErrorBody {
    code: String,
}

fn causes<'a>(error: &'a Error) -> impl Iterator<Item = &'a (dyn StdError + 'static)> {
    iter::successors(Some(error as &dyn StdError), |cause| (*cause).source())
}

/// The status and the code of the server's response, if there was one.
pub(super) fn response_of(error: &Error) -> Option<(u16, String)> {
    let failure = causes(error).find_map(|cause| cause.downcast_ref::<RetryError>())?;
    let body = quick_xml::de::from_str::<ErrorBody>(failure.body().unwrap_or_default());
    let code = body.map(|it| it.code).unwrap_or_default();
    Some((failure.status()?.as_u16(), code.replace(|c: char| !c.is_ascii_alphanumeric(), "")))
}

pub(super) fn root_cause(error: &Error) -> String {
    match response_of(error) {
        Some((status, code)) => format!("status {status} {code}").trim_end().to_owned(),
        None => causes(error).last().map(ToString::to_string).unwrap_or_default(),
    }
}

/// The error, if it concerns only one object, and says nothing about the bucket.
pub(super) fn of_object(error: &Error) -> Option<io::Error> {
    match response_of(error)?.1.as_str() {
        "NoSuchKey" => Some(io::Error::new(ErrorKind::NotFound, "the bucket has no such object")),
        "InvalidObjectState" => {
            Some(io::Error::other("the object is archived; restore it in the bucket first"))
        }
        _ => None,
    }
}

/// Whether a write may have failed because the object exists. An upload is gone once it is complete.
pub(super) fn is_conflict(error: &Error) -> bool {
    matches!(error, Error::AlreadyExists { .. } | Error::Precondition { .. })
        || response_of(error).is_some_and(|(_, code)| code == "NoSuchUpload")
}

/// The fault for an error of the operation `action`, such as `read s3://b/p`.
pub(super) fn fault(action: &str, error: &Error) -> Fault {
    use FaultKind::{Permanent, Transient, Unexpected};
    const UNAVAILABLE: (FaultKind, &str, &str) = (
        Transient,
        "the bucket is unavailable",
        "check the server, AWS_ENDPOINT_URL and AWS_REGION, and for a private CA, AWS_CA_BUNDLE",
    );
    const OTHER_REGION: (FaultKind, &str, &str) =
        (Permanent, "the bucket is in another region", "correct AWS_REGION");
    let transport = causes(error).find_map(|cause| cause.downcast_ref::<HttpError>());
    let (status, code) = response_of(error).unwrap_or_default();
    let (kind, meaning, remedy) = match (status, code.as_str()) {
        (0, _) if transport.is_some_and(|it| it.kind() != HttpErrorKind::InvalidRequest) => {
            UNAVAILABLE
        }
        // Only a redirect without a target has neither a status nor a cause.
        (0, _) if transport.is_none() && causes(error).any(|cause| cause.is::<RetryError>()) => {
            OTHER_REGION
        }
        (_, "AuthorizationHeaderMalformed" | "InvalidRegion") => OTHER_REGION,
        (_, "NoSuchBucket") => (
            Permanent,
            "the bucket does not exist",
            "create it, or correct its name or AWS_ENDPOINT_URL",
        ),
        (_, "InvalidAccessKeyId" | "SignatureDoesNotMatch" | "InvalidToken" | "ExpiredToken") => (
            Permanent,
            "the credentials are refused",
            "correct or renew AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and AWS_SESSION_TOKEN",
        ),
        (_, "RequestTimeTooSkewed") => (Transient, "this machine's clock is wrong", "set it"),
        (_, "MaxVersionsExceeded") => (
            Unexpected,
            "an object has too many versions",
            "add a lifecycle rule that expires noncurrent versions",
        ),
        _ if status == 507 || code.ends_with("QuotaExceeded") => {
            (Transient, "the bucket is full", "free some space, or raise its quota")
        }
        (401 | 403, _) => (
            Permanent,
            "the credentials lack a permission",
            "allow s3:ListBucket, s3:GetObject, and for a backup s3:PutObject; with KMS, its key too",
        ),
        (408 | 429 | 500 | 502.., _) => UNAVAILABLE,
        (
            _,
            "RequestTimeout" | "IncompleteBody" | "InternalError" | "XAmzContentSHA256Mismatch",
        ) => UNAVAILABLE,
        _ => (
            Unexpected,
            "the request has failed",
            "check that AWS_ENDPOINT_URL is an S3 port with that scheme, and that any role is available",
        ),
    };
    let message = format!("cannot {action}: {meaning} ({})", root_cause(error));
    Fault { refusal: Refusal::new(message).hint(remedy), kind }
}
