//! A client for one of the two compared servers, and the comparison of their responses.

use std::collections::BTreeMap;
use std::io;

use serde_json::{Value, json};

use super::release::Release;
use super::requests::USERS;
use crate::security::peer_secret::secret;
use crate::support::cluster::Cluster;
use crate::support::connection::KeepAliveConnection;
use crate::support::recorded_v3::compare_json;
use crate::support::wait::wait_for;

/// A server, with the test's connections and auth tokens for it.
#[derive(Debug)]
pub(super) struct Server {
    cluster: Cluster,
    client_conn: KeepAliveConnection,
    peer_conn: KeepAliveConnection,
    tokens: BTreeMap<String, String>,
    /// The fields of the header that differ from server to server, as text.
    local_fields: [String; 2],
}

/// The status and body of a response.
pub(super) type RawResponse = (u16, String);

impl Server {
    /// Waits until the server accepts writes, then connects to it.
    pub(super) fn new(cluster: Cluster) -> Self {
        let header = wait_for("the server serves the v3 API", || {
            let url = cluster.url(0, "/v3/kv/deleterange");
            let response = cluster.client.post_json(&url, r#"{"key":"YQ=="}"#).ok()?;
            (response.status == 200).then(|| response.at("/header"))
        });
        let field = |name: &str| format!("\"{name}\":{}", header[name]);
        let ids = format!("{},{}", field("cluster_id"), field("member_id"));
        let client_conn = KeepAliveConnection::open(&cluster.url(0, ""));
        let peer_conn = KeepAliveConnection::open(&cluster.peer_url(0));
        Self {
            client_conn,
            peer_conn,
            tokens: BTreeMap::new(),
            local_fields: [ids, field("raft_term")],
            cluster,
        }
    }

    /// Sends a request. `path` is as in [`V3Request`](super::requests::V3Request).
    pub(super) fn send(&mut self, user: &str, path: &str, body: &str) -> io::Result<()> {
        if path == "hash" {
            // etcd soon closes connections to its peer port that are not used.
            self.peer_conn = KeepAliveConnection::open(&self.cluster.peer_url(0));
            let header = ("X-Quorate-Secret", &*self.peer_secret());
            return self.peer_conn.send_with("GET", "/members/hashkv", header, body);
        }
        let token = self.token(user).to_owned();
        self.client_conn.send("POST", &format!("/v3/{path}"), &token, body)
    }

    /// The value of the header that Quorate's peer port requires while auth is on, or else nothing.
    fn peer_secret(&self) -> String {
        let is_quorate = self.cluster.member_file(0, "identity").exists();
        if self.tokens.is_empty() || !is_quorate {
            return String::new();
        }
        // The IDs of the receiver matter only for a loan.
        format!("1 1 {}", String::from_utf8_lossy(&secret(&self.cluster, 0)))
    }

    /// Reads the response to the last request.
    pub(super) fn recv(&mut self, path: &str) -> io::Result<RawResponse> {
        if path == "hash" {
            self.peer_conn.read_response()
        } else {
            self.client_conn.read_response()
        }
    }

    /// Sends a request on a connection of its own.
    pub(super) fn open(
        &self,
        user: &str,
        path: &str,
        body: &str,
    ) -> io::Result<KeepAliveConnection> {
        let mut connection = KeepAliveConnection::open(&self.cluster.url(0, ""));
        connection.send("POST", &format!("/v3/{path}"), self.token(user), body)?;
        Ok(connection)
    }

    /// The token of a user, or nothing without a login.
    pub(super) fn token(&self, user: &str) -> &str {
        self.tokens.get(user).map_or("", String::as_str)
    }

    /// Logs all users in, one after the other.
    pub(super) fn log_in(&mut self) -> io::Result<()> {
        self.tokens = [("nobody".to_owned(), "abc.1".to_owned())].into();
        for user in USERS {
            let body = json!({"name": user, "password": user}).to_string();
            self.send("", "auth/authenticate", &body)?;
            let (_, body) = self.recv("auth/authenticate")?;
            let body: Value = serde_json::from_str(&body)?;
            let token = body["token"].as_str().unwrap_or_default();
            self.tokens.insert(user.to_owned(), token.to_owned());
        }
        Ok(())
    }

    pub(super) fn log_out(&mut self) {
        self.tokens.clear();
    }

    /// A text without the fields that differ from server to server.
    fn strip_local_fields(&self, text: &str) -> String {
        self.local_fields.iter().fold(text.to_owned(), |text, field| text.replace(field, ""))
    }
}

/// Compares the responses of etcd and Quorate.
pub(super) fn compare(
    release: &Release,
    servers: &[Server; 2],
    theirs: &RawResponse,
    ours: &RawResponse,
) -> Result<(), String> {
    let [etcd, quorate] = servers;
    // etcd reveals which users have no password. Quorate reports a wrong password instead.
    if theirs.1.contains("password was given for no password user")
        && ours.1.contains("authentication failed, invalid user ID or password")
    {
        return Ok(());
    }
    // Before 3.6, the maintenance methods do not translate the errors of authorization.
    let is_untranslated = |text| {
        theirs.1.contains(&format!("\"auth: {text}\""))
            && ours.1.contains(&format!("\"etcdserver: {text}\""))
    };
    if !release.is_3_6_or_later()
        && ["permission denied", "user name is empty", "invalid auth token"]
            .into_iter()
            .any(is_untranslated)
    {
        return Ok(());
    }
    // If a put and a read of a transaction both fail, 3.6 reports the first one, not the put.
    let is_put_error =
        ["lease not found", "key not found"].iter().any(|text| ours.1.contains(text));
    if release.is_3_6_or_later() && theirs.1.contains("required revision") && is_put_error {
        return Ok(());
    }
    if theirs.0 == ours.0
        && etcd.strip_local_fields(&theirs.1) == quorate.strip_local_fields(&ours.1)
    {
        return Ok(());
    }
    let equal = || {
        let read = |text: &str| serde_json::from_str(text).map_err(|_| "no JSON".to_owned());
        let mut expected: Value = read(&theirs.1)?;
        let mut actual: Value = read(&ours.1)?;
        // Newer gateways send 400 for `FailedPrecondition`. Quorate keeps the released status.
        let is_precondition = (theirs.0, ours.0) == (400, 412) && release.is_after_3_4();
        if theirs.0 != ours.0 && !is_precondition {
            return Err("the status differs".to_owned());
        }
        drop_extra_fields(release, &mut expected, &mut actual);
        mask_variable_fields(&mut expected);
        compare_json(&expected, &actual, "body")
    };
    equal().map_err(|why| {
        format!("{why}\n  etcd: {} {}\n  Quorate: {} {}", theirs.0, theirs.1, ours.0, ours.1)
    })
}

/// Removes the fields that only some releases, or only some gateway libraries, send.
fn drop_extra_fields(release: &Release, theirs: &mut Value, ours: &mut Value) {
    let (Some(theirs), Some(ours)) = (theirs.as_object_mut(), ours.as_object_mut()) else { return };
    // Quorate's errors have the fields of both libraries. In a stream, they are nested.
    if let (Some(Value::Object(theirs)), Some(Value::Object(ours))) =
        (theirs.get("error"), ours.get_mut("error"))
    {
        ours.retain(|name, _| theirs.contains_key(name));
    } else if release.is_after_3_4() && !theirs.contains_key("error") {
        ours.remove("error");
    }
    // On the peer port, Quorate responds as 3.4 does.
    if !release.is_3_6_or_later() || !ours.contains_key("hash_revision") {
        theirs.remove("hash_revision");
        ours.remove("hash_revision");
    }
}

/// Replaces the fields in which responses may differ with placeholders.
pub(super) fn mask_variable_fields(value: &mut Value) {
    let Value::Object(fields) = value else {
        if let Value::Array(items) = value {
            for item in items {
                mask_variable_fields(item);
            }
        }
        return;
    };
    let has_remaining_ttl = fields.contains_key("grantedTTL");
    for (name, value) in fields.iter_mut() {
        match name.as_str() {
            // IDs are random, and terms depend on elections.
            "cluster_id" | "member_id" | "raft_term" => *value = json!("<uint>"),
            "token" => *value = json!("<string>"),
            // Time passes between the two responses.
            "TTL" if has_remaining_ttl => {
                *value = json!(format!("<near:{}>", value.as_str().unwrap_or("")));
            }
            // The wording of a parse error depends on the JSON library.
            "error" | "message" if value.as_str().is_some_and(is_parser_error) => {
                *value = json!("<string>");
            }
            _ => mask_variable_fields(value),
        }
    }
}

fn is_parser_error(text: &str) -> bool {
    let known = ["etcdserver: ", "auth: ", "mutex: ", "election: ", "mvcc: ", "\"leader\" field"];
    !known.iter().any(|known| text.starts_with(known))
}
