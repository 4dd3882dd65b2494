//! Builds the requests of the v2 API.

use bytes::Bytes;
use form_urlencoded::{Serializer, byte_serialize};
use http_body_util::Full;
use hyper::Request;
use hyper::header::{CONTENT_TYPE, HOST};
use quorate_core::state::v2::store::{Command, Verb, Watch};

use super::with_body;
use crate::environment::members::CLIENT_PORT;
use crate::environment::requests::method;
use crate::workloads::V2Op;

const FORM: &str = "application/x-www-form-urlencoded";

/// Builds the HTTP request for an operation.
pub(super) fn build(host: usize, op: &V2Op) -> Request<Full<Bytes>> {
    let (verb, path, mut form) = match op {
        V2Op::Keys(request) => {
            let mut form = keys_form(request);
            form.flag("quorum", request.verb == Verb::Get);
            (request.verb, &request.path, form)
        }
        V2Op::Read(request) => (Verb::Get, &request.path, keys_form(request)),
        V2Op::Watch(request) => (Verb::Get, &request.path, watch_form(request)),
    };
    let form = form.0.finish();
    let names = path.strip_prefix("/1").unwrap_or(path).split('/');
    let names: Vec<String> = names.map(|name| byte_serialize(name.as_bytes()).collect()).collect();
    let key = names.join("/");
    let request =
        Request::builder().method(method(verb)).header(HOST, format!("n{host}:{CLIENT_PORT}"));
    if matches!(verb, Verb::Put | Verb::Post) {
        with_body(request.uri(format!("/v2/keys{key}")).header(CONTENT_TYPE, FORM), form)
    } else {
        with_body(request.uri(format!("/v2/keys{key}?{form}")), String::new())
    }
}

fn keys_form(request: &Command) -> Form {
    let mut form = Form::new();
    let written = matches!(request.verb, Verb::Put | Verb::Post);
    if written && !request.dir && request.refresh != Some(true) {
        form.bytes("value", &request.value);
    }
    if !request.prev_value.is_empty() {
        form.bytes("prevValue", &request.prev_value);
    }
    form.optional("prevIndex", Some(request.prev_index).filter(|index| *index > 0));
    form.optional("prevExist", request.prev_exist);
    form.optional("ttl", request.expiry.seconds());
    form.optional("refresh", request.refresh);
    form.flag("dir", request.dir);
    form.flag("recursive", request.recursive);
    form.flag("sorted", request.sorted);
    form
}

fn watch_form(request: &Watch) -> Form {
    let mut form = Form::new();
    form.flag("wait", true);
    form.flag("recursive", request.recursive);
    form.flag("stream", request.stream);
    form.optional("waitIndex", Some(request.since).filter(|index| *index > 0));
    form
}

struct Form(Serializer<'static, String>);

impl Form {
    fn new() -> Self {
        Self(Serializer::new(String::new()))
    }

    fn bytes(&mut self, name: &str, value: &[u8]) {
        self.0.append_pair(name, &String::from_utf8_lossy(value));
    }

    fn optional(&mut self, name: &str, value: Option<impl ToString>) {
        if let Some(value) = value {
            self.0.append_pair(name, &value.to_string());
        }
    }

    fn flag(&mut self, name: &str, value: bool) {
        self.optional(name, value.then_some(true));
    }
}

#[cfg(test)]
mod tests {
    use http_body_util::BodyExt as _;
    use quorate_core::api::v2::keys;
    use quorate_core::api::{KeyAction, LocalRead, Route, route};
    use quorate_core::base::http::RequestHead;
    use quorate_core::state::v2::store::Expiry;

    use super::*;
    use crate::workloads::request;

    /// Builds the request for `op`, and parses it as the server does.
    fn parsed(op: &V2Op) -> KeyAction {
        let (parts, mut body) = build(0, op).into_parts();
        let headers = parts.headers.iter();
        let head = RequestHead {
            method: match parts.method.as_str() {
                "PUT" => quorate_core::base::http::Method::Put,
                "POST" => quorate_core::base::http::Method::Post,
                "DELETE" => quorate_core::base::http::Method::Delete,
                _ => quorate_core::base::http::Method::Get,
            },
            path: parts.uri.path().to_owned(),
            query: parts.uri.query().unwrap_or_default().to_owned(),
            headers: headers
                .map(|(name, value)| (name.to_string(), value.to_str().unwrap().to_owned()))
                .collect(),
        };
        let mut cx = std::task::Context::from_waker(std::task::Waker::noop());
        let mut frame = std::pin::pin!(body.frame());
        let body = match frame.as_mut().poll(&mut cx) {
            std::task::Poll::Ready(Some(Ok(frame))) => frame.into_data().unwrap(),
            _ => Bytes::new(),
        };
        let Route::Keys(target) = route(&head) else { panic!("{head:?}") };
        keys::parse(&head, &target, &body, None).expect("a request")
    }

    #[test]
    fn server_parses_the_built_requests() {
        let plain = request(Verb::Put, "/1/a/b", "v+ &=");
        let all = [
            Command { prev_value: Bytes::from("x y"), ..plain.clone() },
            Command { prev_index: 7, prev_exist: Some(true), ..plain.clone() },
            Command { expiry: Expiry::After(3), prev_exist: Some(false), ..plain.clone() },
            Command { verb: Verb::Post, ..plain },
            Command { recursive: true, ..request(Verb::Delete, "/1/a", "") },
            request(Verb::Get, "/1/a", ""),
        ];
        for request in all {
            let expected =
                KeyAction::Command { command: request.clone(), no_value_on_success: false };
            assert_eq!(parsed(&V2Op::Keys(request)), expected);
        }
        let read = Command { recursive: true, ..request(Verb::Get, "/1/a", "") };
        let expected = LocalRead { path: "/1/a".to_owned(), recursive: true };
        assert_eq!(parsed(&V2Op::Read(read)), KeyAction::Read(expected));
        let path = "/1/a".to_owned();
        let watch = Watch { path, recursive: true, stream: true, since: 9 };
        let expected = KeyAction::Watch(watch.clone());
        assert_eq!(parsed(&V2Op::Watch(watch)), expected);
    }
}
