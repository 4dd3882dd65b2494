//! The HTTP requests and responses for membership changes.

use bytes::Bytes;
use http_body_util::Full;
use hyper::header::{CONTENT_TYPE, HOST};
use hyper::{Method, Request, Response, StatusCode};
use quorate_core::base::id::MemberId;
use quorate_core::base::url::Url;
use quorate_core::interface::MembersRequest;

use super::with_body;
use crate::environment::members::CLIENT_PORT;
use crate::worlds::hosts::ChangeResult;

/// The HTTP request for a change.
pub(super) fn build(host: usize, change: &MembersRequest) -> Request<Full<Bytes>> {
    let (method, path, body) = match change {
        MembersRequest::Add { peer_urls } => {
            (Method::POST, "/v2/members".to_owned(), body(peer_urls))
        }
        MembersRequest::Update { id, peer_urls } => {
            (Method::PUT, format!("/v2/members/{id}"), body(peer_urls))
        }
        MembersRequest::Remove { id } => {
            (Method::DELETE, format!("/v2/members/{id}"), String::new())
        }
        MembersRequest::AddLearner { .. }
        | MembersRequest::AddSuccessor { .. }
        | MembersRequest::Promote { .. }
        | MembersRequest::PromoteWithToken { .. } => {
            unreachable!("this world has no clients of the v3 API")
        }
    };
    let request = Request::builder().method(method).uri(path);
    let request = request.header(HOST, format!("n{host}:{CLIENT_PORT}"));
    with_body(request.header(CONTENT_TYPE, "application/json"), body)
}

fn body(urls: &[Url]) -> String {
    let urls: Vec<String> = urls.iter().map(|url| format!("\"{url}\"")).collect();
    format!("{{\"peerURLs\":[{}]}}", urls.join(","))
}

/// The outcome that a response reports.
pub(super) fn result(response: &Response<Bytes>) -> ChangeResult {
    #[derive(serde::Deserialize)]
    struct AddedMember {
        id: String,
    }
    let cause = response.headers().get("x-quorate-cause");
    let is_unhealthy = cause.is_some_and(|cause| cause.as_bytes().ends_with(b"unhealthy cluster"));
    match response.status() {
        StatusCode::CREATED => {
            let added = serde_json::from_slice::<AddedMember>(response.body()).ok();
            ChangeResult::Done(added.and_then(|added| MemberId::parse_hex(&added.id)))
        }
        StatusCode::NO_CONTENT => ChangeResult::Done(None),
        StatusCode::CONFLICT | StatusCode::GONE | StatusCode::NOT_FOUND => ChangeResult::Refused,
        _ if is_unhealthy => ChangeResult::Refused,
        _ => ChangeResult::Unknown,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn status_codes_map_to_change_results() {
        let parse = |status: u16, body: &'static str| {
            result(&Response::builder().status(status).body(Bytes::from(body)).unwrap())
        };
        let added = r#"{"id":"1f","name":"","peerURLs":["http://n1:2380"],"clientURLs":[]}"#;
        assert_eq!(parse(201, added), ChangeResult::Done(Some(MemberId(0x1f))));
        assert_eq!(parse(204, ""), ChangeResult::Done(None));
        assert_eq!(
            parse(409, r#"{"message":"membership: peerURL exists"}"#),
            ChangeResult::Refused
        );
        assert_eq!(parse(500, "{}"), ChangeResult::Unknown);
    }
}
