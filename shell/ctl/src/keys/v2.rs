//! Keys over the v2 API.

use percent_encoding::utf8_percent_encode;
use quorate_core::api::ESCAPED;
use quorate_core::base::http::CallResponse;
use serde::Deserialize;

use super::{KeyAction, KeysResponse, Precondition, WatchOptions};
use crate::failure::RequestError;
use crate::net::Request;

/// The request for an action. Parameters are in the order in which `etcdctl --debug` prints them.
pub(crate) fn request(action: &KeyAction) -> Request {
    match action {
        KeyAction::Get { key, sorted, quorum } => get_request(key, (*quorum, false, *sorted)),
        KeyAction::List { directory, recursive, sorted, quorum } => {
            get_request(directory, (*quorum, *recursive, *sorted))
        }
        KeyAction::Set { key, value, ttl, exist, previous } => {
            let mut query = Vec::new();
            let mut form = Vec::new();
            let index = previous.index.to_string();
            match value {
                None => query.push(("dir", "true")),
                Some(value) => form.push(("value", value.as_slice())),
            }
            if let Some(exist) = exist {
                query.push(("prevExist", if *exist { "true" } else { "false" }));
            }
            let previous = Precondition {
                value: if value.is_some() { previous.value.clone() } else { String::new() },
                ..*previous
            };
            push_precondition(&mut query, &previous, &index);
            let mut request = with_form("PUT", url(key, &query), form, *ttl);
            request.retryable = *exist != Some(false);
            request
        }
        KeyAction::CreateInOrder { directory, value, ttl } => {
            with_form("POST", url(directory, &[]), vec![("value", value)], *ttl)
        }
        KeyAction::Delete { key, directory, recursive, previous } => {
            let mut query = Vec::new();
            let index = previous.index.to_string();
            if *directory {
                query.push(("dir", "true"));
            }
            push_precondition(&mut query, previous, &index);
            if *recursive {
                query.push(("recursive", "true"));
            }
            Request { method: "DELETE", retryable: false, ..Request::get(url(key, &query)) }
        }
    }
}

fn get_request(key: &str, (quorum, recursive, sorted): (bool, bool, bool)) -> Request {
    let word = |set| if set { "true" } else { "false" };
    let query =
        [("quorum", word(quorum)), ("recursive", word(recursive)), ("sorted", word(sorted))];
    Request::get(url(key, &query))
}

fn push_precondition<'a>(
    query: &mut Vec<(&'a str, &'a str)>,
    previous: &'a Precondition,
    index: &'a str,
) {
    if previous.index != 0 {
        query.push(("prevIndex", index));
    }
    if !previous.value.is_empty() {
        query.push(("prevValue", &previous.value));
    }
}

/// The request for the next event.
pub(crate) fn watch_request(options: &WatchOptions) -> Request {
    let since = options.since.to_string();
    let recursive = if options.recursive { "true" } else { "false" };
    let query = [("recursive", recursive), ("wait", "true"), ("waitIndex", &since)];
    Request { long_poll: true, ..Request::get(url(&options.key, &query)) }
}

fn with_form(method: &'static str, url: String, form: Vec<(&str, &[u8])>, ttl: u64) -> Request {
    let mut text = String::new();
    let ttl = ttl.to_string();
    let ttl = (ttl != "0").then_some(("ttl", ttl.as_bytes()));
    for (name, value) in ttl.into_iter().chain(form) {
        if !text.is_empty() {
            text.push('&');
        }
        text.push_str(name);
        text.push('=');
        text.extend(form_urlencoded::byte_serialize(value));
    }
    let content_type = Some("application/x-www-form-urlencoded");
    Request { method, content_type, body: text.into(), ..Request::get(url) }
}

fn url(key: &str, query: &[(&str, &str)]) -> String {
    let path = clean_path(key);
    let mut url = format!("/v2/keys{}", utf8_percent_encode(&path, &ESCAPED));
    let mut query = query.to_vec();
    query.sort_unstable();
    for (at, (name, value)) in query.iter().enumerate() {
        url.push(if at == 0 { '?' } else { '&' });
        url.push_str(name);
        url.push('=');
        url.extend(form_urlencoded::byte_serialize(value.as_bytes()));
    }
    url
}

/// The key with a slash before it, and without empty parts, `.` and `..`. A slash at the end stays.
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

/// An error in an answer.
#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct ErrorBody {
    error_code: i64,
    message: String,
    cause: String,
    index: u64,
}

/// Reads the answer to any request for keys. A watch that has ended without an event gives `None`.
///
/// # Errors
/// The server has refused the request, or is no member.
pub(crate) fn parse_response(http: &CallResponse) -> Result<Option<KeysResponse>, RequestError> {
    let invalid_json = || {
        RequestError::new(
            "client: response is invalid json. The endpoint is probably not valid etcd cluster \
             endpoint",
        )
    };
    if !matches!(http.status, 200 | 201) {
        let body: ErrorBody = serde_json::from_slice(&http.body).map_err(|_| invalid_json())?;
        let ErrorBody { error_code, message, cause, index } = body;
        return Err(RequestError::new(format!("{error_code}: {message} ({cause}) [{index}]")));
    }
    if http.body.is_empty() {
        return Ok(None);
    }
    let mut response: KeysResponse =
        serde_json::from_slice(&http.body).map_err(|_| invalid_json())?;
    response.index = http.header("x-etcd-index").and_then(|it| it.parse().ok()).unwrap_or(0);
    Ok(Some(response))
}
