//! A client of the v3 JSON gateway that logs in by itself, for etcd and Quorate alike.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};

use super::client::Client;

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

    fn post(&self, url: &str, path: &str, token: &str, body: &str) -> Result<Value, String> {
        let mut headers = BTreeMap::new();
        if !token.is_empty() {
            headers.insert("Authorization".to_owned(), token.to_owned());
        }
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

/// Encodes a key or value for a request.
pub(crate) fn base64(text: &str) -> String {
    STANDARD.encode(text)
}

/// Reads a 64-bit number, which the gateway writes as a string and omits if it is zero.
pub(crate) fn number(value: &Value) -> u64 {
    value.as_str().and_then(|text| text.parse().ok()).unwrap_or_default()
}
