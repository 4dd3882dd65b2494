//! A client of the v3 JSON gateway that logs in by itself, for etcd and Quorate alike.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};

use super::client::{Client, WatchStream};

/// The errors after which etcd's clients log in again.
const LOGIN_ERRORS: [&str; 3] =
    ["invalid auth token", "user name is empty", "revision of auth store is old"];

/// Sends requests as one user, whose password is the user's name. Clones share the token.
#[derive(Clone, Debug)]
pub(crate) struct V3Client {
    http: Client,
    user: &'static str,
    token: Arc<Mutex<String>>,
}

impl V3Client {
    pub(crate) fn new(http: Client, user: &'static str) -> Self {
        Self { http, user, token: Arc::default() }
    }

    /// A clone that gives up on a request after `timeout`.
    pub(crate) fn with_timeout(&self, timeout: Duration) -> Self {
        Self { http: self.http.with_other_timeout(timeout), ..self.clone() }
    }

    /// Posts `body` to a path below `/v3/` of the member at `url`. Returns the response, or the
    /// text of the error. A request that is refused for its token is sent again after a login.
    pub(crate) fn call(&self, url: &str, path: &str, body: &str) -> Result<Value, String> {
        let token = self.token().clone();
        match self.post(url, path, &token, body) {
            Err(error) if LOGIN_ERRORS.iter().any(|text| error.contains(text)) => {
                let login = json!({"name": self.user, "password": self.user}).to_string();
                let response = self.post(url, "auth/authenticate", "", &login)?;
                let token = response["token"].as_str().unwrap_or_default();
                token.clone_into(&mut self.token());
                self.post(url, path, token, body)
            }
            result => result,
        }
    }

    /// Watches all keys at the member at `url`, from its current revision on.
    pub(crate) fn watch_all(&self, url: &str) -> Result<WatchStream, String> {
        // A stream reports a refused token too late for a login.
        self.call(url, "kv/range", r#"{"key": "AA=="}"#)?;
        let headers = authorization(&self.token());
        let create = r#"{"create_request": {"key": "AA==", "range_end": "AA=="}}"#;
        let stream = self.http.post_watch_with(&format!("{url}/v3/watch"), &headers, create);
        stream.map_err(|error| error.to_string())
    }

    fn post(&self, url: &str, path: &str, token: &str, body: &str) -> Result<Value, String> {
        let headers = authorization(token);
        let response = self.http.request("POST", &format!("{url}/v3/{path}"), &headers, Some(body));
        let response = response.map_err(|error| error.to_string())?;
        match serde_json::from_str::<Value>(&response.body) {
            // A streaming method reports its error with the status 200.
            Ok(value) if response.status == 200 && value["error"].is_null() => Ok(value),
            _ => Err(format!("{} {}", response.status, response.body)),
        }
    }

    fn token(&self) -> MutexGuard<'_, String> {
        self.token.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The headers of a request with this token, or none if it is empty.
pub(crate) fn authorization(token: &str) -> BTreeMap<String, String> {
    let header = (!token.is_empty()).then(|| ("Authorization".to_owned(), token.to_owned()));
    header.into_iter().collect()
}

/// Encodes a key or value for a request.
pub(crate) fn base64(text: &str) -> String {
    STANDARD.encode(text)
}

/// Reads a 64-bit number, which the gateway writes as a string and omits if it is zero.
pub(crate) fn number(value: &Value) -> u64 {
    value.as_str().and_then(|text| text.parse().ok()).unwrap_or_default()
}
