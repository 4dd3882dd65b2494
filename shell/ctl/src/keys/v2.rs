//! Builds the requests and parses the responses of the v2 keys API.

use std::collections::BTreeMap;

use percent_encoding::utf8_percent_encode;
use quorate_core::api::ESCAPED;
use quorate_core::base::http::CallResponse;
use serde::Deserialize;

use super::{KeyAction, KeysResponse, Precondition, WatchOptions};
use crate::failure::RequestError;
use crate::net::Request;

/// Query parameters, sorted by name as `etcdctl --debug` prints them.
type Query = BTreeMap<&'static str, String>;

/// Builds the request for an action.
pub(crate) fn request(action: &KeyAction) -> Request {
    let mut query = Query::new();
    match action {
        KeyAction::Get { key, sorted, quorum } => {
            query.insert("quorum", quorum.to_string());
            query.insert("recursive", false.to_string());
            query.insert("sorted", sorted.to_string());
            Request::get(url(key, &query))
        }
        KeyAction::List { directory, recursive, sorted, quorum } => {
            query.insert("quorum", quorum.to_string());
            query.insert("recursive", recursive.to_string());
            query.insert("sorted", sorted.to_string());
            Request::get(url(directory, &query))
        }
        KeyAction::Set { key, value, ttl, exist, previous } => {
            add_precondition(&mut query, previous);
            if value.is_none() {
                query.insert("dir", true.to_string());
                query.remove("prevValue");
            }
            if let Some(exist) = exist {
                query.insert("prevExist", exist.to_string());
            }
            let request = with_form("PUT", url(key, &query), value.as_deref(), *ttl);
            Request { retryable: *exist != Some(false), ..request }
        }
        KeyAction::CreateInOrder { directory, value, ttl } => {
            with_form("POST", url(directory, &query), Some(value), *ttl)
        }
        KeyAction::Delete { key, directory, recursive, previous } => {
            add_precondition(&mut query, previous);
            if *directory {
                query.insert("dir", true.to_string());
            }
            if *recursive {
                query.insert("recursive", true.to_string());
            }
            Request { method: "DELETE", retryable: false, ..Request::get(url(key, &query)) }
        }
    }
}

fn add_precondition(query: &mut Query, previous: &Precondition) {
    if previous.index != 0 {
        query.insert("prevIndex", previous.index.to_string());
    }
    if !previous.value.is_empty() {
        query.insert("prevValue", previous.value.clone());
    }
}

/// Builds the long-poll request for the next event.
pub(crate) fn watch_request(options: &WatchOptions) -> Request {
    let query = Query::from([
        ("recursive", options.recursive.to_string()),
        ("wait", true.to_string()),
        ("waitIndex", options.since.to_string()),
    ]);
    Request { long_poll: true, ..Request::get(url(&options.key, &query)) }
}

fn with_form(method: &'static str, url: String, value: Option<&[u8]>, ttl: u64) -> Request {
    let ttl = (ttl != 0).then(|| format!("ttl={ttl}"));
    let value = value.map(|value| encode_pair("value", value));
    let fields: Vec<String> = ttl.into_iter().chain(value).collect();
    let content_type = Some("application/x-www-form-urlencoded");
    Request { method, content_type, body: fields.join("&").into(), ..Request::get(url) }
}

fn url(key: &str, query: &Query) -> String {
    let mut url = format!("/v2/keys{}", utf8_percent_encode(&clean_path(key), &ESCAPED));
    for (at, (name, value)) in query.iter().enumerate() {
        url.push(if at == 0 { '?' } else { '&' });
        url.push_str(&encode_pair(name, value.as_bytes()));
    }
    url
}

fn encode_pair(name: &str, value: &[u8]) -> String {
    format!("{name}={}", String::from_iter(form_urlencoded::byte_serialize(value)))
}

/// Makes a key absolute, and resolves empty components, `.` and `..`. A trailing slash is kept.
pub(crate) fn clean_path(key: &str) -> String {
    let mut parts: Vec<&str> = Vec::new();
    for part in key.split('/') {
        match part {
            "" | "." => {}
            ".." => drop(parts.pop()),
            part => parts.push(part),
        }
    }
    let end = if key.ends_with('/') && !parts.is_empty() { "/" } else { "" };
    format!("/{}{end}", parts.join("/"))
}

/// The body of a v2 error response.
#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct KeysErrorBody {
    error_code: i64,
    message: String,
    cause: String,
    index: u64,
}

/// Parses a response of the keys API. Returns `None` for a watch that ended without an event.
///
/// # Errors
/// The server refused the request, or the response is not etcd's JSON.
pub(crate) fn parse_response(http: &CallResponse) -> Result<Option<KeysResponse>, RequestError> {
    let invalid_json = || {
        RequestError::new(
            "client: response is invalid json. The endpoint is probably not valid etcd cluster \
             endpoint",
        )
    };
    if !matches!(http.status, 200 | 201) {
        let body: KeysErrorBody = serde_json::from_slice(&http.body).map_err(|_| invalid_json())?;
        let KeysErrorBody { error_code, message, cause, index } = body;
        return Err(RequestError::of_keys_api(error_code, &message, &cause, index));
    }
    if http.body.is_empty() {
        return Ok(None);
    }
    let mut response: KeysResponse =
        serde_json::from_slice(&http.body).map_err(|_| invalid_json())?;
    response.index = http.header("x-etcd-index").and_then(|it| it.parse().ok()).unwrap_or(0);
    Ok(Some(response))
}
