//! Names the cause of a bucket's error.
//!
//! The body of an error may repeat the request, with the session token. So only its code is shown.

use std::error::Error as StdError;
use std::iter;

use object_store::{Error, RetryError};
use quorate_core::base::error::Refusal;
use serde::Deserialize;

use crate::repository::fault::Fault;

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

/// Whether the bucket has responded that it has no such object.
pub(super) fn is_absent(error: &Error) -> bool {
    response_of(error).is_some_and(|(status, code)| status == 404 && code == "NoSuchKey")
}

/// The fault for an error of the operation `action`, such as `read s3://b/p`.
pub(super) fn fault(action: &str, error: &Error) -> Fault {
    let (status, code) = response_of(error).unwrap_or_default();
    let (meaning, remedy, is_transient) = match (status, code.as_str()) {
        (_, "NoSuchBucket") => (
            "the bucket does not exist",
            "create it, or correct its name or AWS_ENDPOINT_URL",
            false,
        ),
        (_, "InvalidAccessKeyId" | "SignatureDoesNotMatch" | "InvalidToken" | "ExpiredToken") => (
            "the credentials are refused",
            "correct or renew AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and AWS_SESSION_TOKEN",
            false,
        ),
        (_, "RequestTimeTooSkewed") => ("this machine's clock is wrong", "set it", true),
        (_, "AuthorizationHeaderMalformed" | "InvalidRegion") => {
            ("the bucket is in another region", "correct AWS_REGION", false)
        }
        (401 | 403, _) => (
            "the credentials lack a permission",
            "allow s3:ListBucket and s3:GetObject, and for a backup s3:PutObject and s3:DeleteObject",
            false,
        ),
        // An upload is gone after a lifecycle rule, or if the response to its completion was lost.
        (409 | 412, _) | (_, "NoSuchUpload") => {
            ("another job may have written it", "try again", true)
        }
        (0 | 408 | 429 | 500 | 502.., _)
        | (_, "RequestTimeout" | "IncompleteBody" | "XAmzContentSHA256Mismatch") => (
            "the bucket is unavailable",
            "check the server, AWS_ENDPOINT_URL and AWS_REGION, and for a private CA, AWS_CA_BUNDLE",
            true,
        ),
        _ => (
            "the server has refused",
            "check that AWS_ENDPOINT_URL is the server's S3 port, with the right scheme",
            false,
        ),
    };
    let message = format!("cannot {action}: {meaning} ({})", root_cause(error));
    Fault { refusal: Refusal::new(message).hint(remedy), is_transient }
}
