//! Parses the responses of a discovery service, which use the JSON of the v2 API.

use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use serde::Deserialize;

use crate::base::http::CallResponse;

/// A key in the discovery service.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DiscoveryEntry {
    /// The last component of the key's path.
    pub key: String,
    /// The value; empty for a directory.
    pub value: String,
    /// The index or revision at which the key was created.
    pub created: u64,
}

/// The content of a token's directory.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TokenListing {
    /// The registrations, in the order of their creation.
    pub entries: Vec<DiscoveryEntry>,
    /// The service's index or revision at the time of the response.
    pub index: u64,
}

/// A response of the v2 API.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ServiceResponse {
    /// A key or an event, with its `modifiedIndex`, and the `X-Etcd-Index` of the response.
    Node { entry: DiscoveryEntry, modified: u64, children: Vec<DiscoveryEntry>, index: u64 },
    /// An error with etcd's error code. `cause` is the path or value that it concerns.
    Error { code: u64, message: String, cause: String },
}

/// Why a response is unusable. Each variant holds a description of the response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ServiceError {
    /// A retry may succeed.
    Transient(String),
    /// The server is not a discovery service.
    NotDiscovery(String),
    /// The service denies access.
    Denied(String),
}

#[derive(Deserialize)]
struct RawResponse {
    node: Option<RawNode>,
    #[serde(rename = "errorCode")]
    code: Option<u64>,
    message: Option<String>,
    cause: Option<String>,
}

#[derive(Deserialize)]
struct RawNode {
    key: Option<String>,
    value: Option<String>,
    nodes: Option<Vec<Self>>,
    #[serde(rename = "createdIndex")]
    created: Option<u64>,
    #[serde(rename = "modifiedIndex")]
    modified: Option<u64>,
}

impl RawNode {
    fn into_entry(self) -> (DiscoveryEntry, Vec<Self>) {
        let path = self.key.unwrap_or_default();
        let key = path.rsplit('/').next().unwrap_or_default().to_string();
        let value = self.value.unwrap_or_default();
        let created = self.created.unwrap_or_default();
        (DiscoveryEntry { key, value, created }, self.nodes.unwrap_or_default())
    }
}

impl ServiceResponse {
    pub(crate) fn parse(response: &CallResponse) -> Result<Self, ServiceError> {
        let status = response.status;
        let raw = serde_json::from_slice::<RawResponse>(&response.body).ok();
        let detail = raw.as_ref().and_then(|raw| raw.message.clone()).unwrap_or_default();
        let description = if detail.is_empty() {
            format!("unexpected status {status}")
        } else {
            format!("unexpected status {status}: {detail}")
        };
        // 408 and 429 mean that the same request may succeed later.
        if status >= 500 || matches!(status, 408 | 429) {
            return Err(ServiceError::Transient(description));
        }
        if matches!(status, 401 | 403 | 407) {
            return Err(ServiceError::Denied(description));
        }
        match raw {
            Some(RawResponse { code: Some(code), message, cause, .. }) => Ok(Self::Error {
                code,
                message: message.unwrap_or_default(),
                cause: cause.unwrap_or_default(),
            }),
            Some(RawResponse { node: Some(node), .. }) if matches!(status, 200 | 201) => {
                let modified = node.modified.unwrap_or_default();
                let (entry, children) = node.into_entry();
                let children = children.into_iter().map(|node| node.into_entry().0).collect();
                let index = response.header("x-etcd-index").and_then(|text| text.parse().ok());
                Ok(Self::Node { entry, modified, children, index: index.unwrap_or_default() })
            }
            // A server that shuts down ends a long poll like this.
            None if status == 200 && response.body.is_empty() => {
                Err(ServiceError::Transient("the response is empty".to_string()))
            }
            _ => Err(ServiceError::NotDiscovery(description)),
        }
    }
}

impl TokenListing {
    /// Selects the registrations among a token's keys. Keys with a leading underscore are hidden.
    pub(crate) fn new(mut entries: Vec<DiscoveryEntry>, index: u64) -> Self {
        entries.retain(|entry| !entry.key.starts_with('_'));
        Self::sorted(entries, index)
    }

    /// Puts registrations into the order of their creation.
    pub(super) fn sorted(mut entries: Vec<DiscoveryEntry>, index: u64) -> Self {
        entries.sort_by(|a, b| (a.created, &a.key).cmp(&(b.created, &b.key)));
        // A key is created only once, so a repeated key is the same registration.
        entries.dedup_by(|a, b| a.key == b.key);
        Self { entries, index }
    }
}

pub(super) fn join_values(entries: &[DiscoveryEntry], separator: &str) -> String {
    entries.iter().map(|entry| entry.value.as_str()).collect::<Vec<_>>().join(separator)
}

#[cfg(test)]
mod tests {
    use alloc::borrow::ToOwned as _;
    use alloc::vec;

    use bytes::Bytes;

    use super::*;

    fn response(status: u16, body: &'static str) -> CallResponse {
        let headers = vec![("x-etcd-index".to_owned(), "7".to_owned())];
        CallResponse { status, headers, body: Bytes::from_static(body.as_bytes()) }
    }

    #[test]
    fn listing_is_sorted_by_creation_without_hidden_keys() {
        let body = r#"{"action":"get","node":{"key":"/d/t","dir":true,"nodes":[
            {"key":"/d/t/b","value":"2","modifiedIndex":9,"createdIndex":6},
            {"key":"/d/t/_config","dir":true,"modifiedIndex":4,"createdIndex":4},
            {"key":"/d/t/a","value":"1","modifiedIndex":5,"createdIndex":5},
            {"key":"/d/t/a","value":"1","modifiedIndex":5,"createdIndex":5}],
            "modifiedIndex":4,"createdIndex":4}}"#;
        let Ok(ServiceResponse::Node { children, index, .. }) =
            ServiceResponse::parse(&response(200, body))
        else {
            panic!("expected a directory");
        };
        let listing = TokenListing::new(children, index);
        let entry = |key: &str, value: &str, created| DiscoveryEntry {
            key: key.to_owned(),
            value: value.to_owned(),
            created,
        };
        assert_eq!(listing.entries, [entry("a", "1", 5), entry("b", "2", 6)]);
        assert_eq!(listing.index, 7);
    }

    #[test]
    fn errors_are_classified_as_transient_or_permanent() {
        let leader = r#"{"errorCode":300,"message":"Raft Internal Error","cause":"","index":0}"#;
        for (status, body, error) in [
            (503, "", ServiceError::Transient("unexpected status 503".to_owned())),
            (
                500,
                leader,
                ServiceError::Transient("unexpected status 500: Raft Internal Error".to_owned()),
            ),
            (429, "", ServiceError::Transient("unexpected status 429".to_owned())),
            (200, "", ServiceError::Transient("the response is empty".to_owned())),
            (200, "<html>", ServiceError::NotDiscovery("unexpected status 200".to_owned())),
            (200, "{}", ServiceError::NotDiscovery("unexpected status 200".to_owned())),
            (
                404,
                "404 page not found\n",
                ServiceError::NotDiscovery("unexpected status 404".to_owned()),
            ),
            (
                401,
                r#"{"message":"no"}"#,
                ServiceError::Denied("unexpected status 401: no".to_owned()),
            ),
        ] {
            assert_eq!(
                ServiceResponse::parse(&response(status, body)),
                Err(error),
                "{status} {body}"
            );
        }
        let missing = r#"{"errorCode":100,"message":"Key not found","cause":"/t","index":5}"#;
        let Ok(ServiceResponse::Error { code: 100, cause, .. }) =
            ServiceResponse::parse(&response(404, missing))
        else {
            panic!("expected an API error");
        };
        assert_eq!(cause, "/t");
    }
}
