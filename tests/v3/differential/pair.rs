//! Sends each request to etcd and to Quorate, and compares the responses.

use std::collections::BTreeSet;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};

use super::release::Release;
use super::requests::{Sequence, USERS, V3Request, b64};
use super::server::{RawResponse, Server, compare};
use super::watching::{MALFORMED, WatchStreams, parse_i64};
use crate::support::cluster::Cluster;

/// Both servers: first etcd, then Quorate.
#[derive(Debug)]
pub(super) struct ServerPair {
    release: Release,
    servers: [Server; 2],
    /// The current revision of the keys.
    revision: i64,
    /// The revision of the last compaction.
    compacted: i64,
    /// The revisions of the compactions whose checksums are known to differ.
    unhashed: BTreeSet<i64>,
    /// Whether authentication is on.
    auth_enabled: bool,
    /// Whether [`USERS`] exist.
    has_users: bool,
    watches: Vec<WatchStreams>,
    /// What was sent since the beginning of the sequence.
    log: Vec<String>,
    pub(super) requests: u64,
}

impl ServerPair {
    /// Starts both servers without data.
    pub(super) fn start(release: Release) -> Self {
        let [mut etcd, mut quorate] =
            [(); 2].map(|()| Cluster::new(1).with_flags(&["-bcrypt-cost", "4"]));
        let mut command = etcd.command_for(&release.binary, 0);
        // With the default logger of 3.4, etcd fails instead of refusing to hash a compacted revision.
        command.args(["-logger", "zap", "-log-level", "error"]);
        command.args(["-initial-cluster", &etcd.initial_cluster()]);
        etcd.start_with(0, command);
        quorate.start_all();
        let servers = [etcd, quorate].map(Server::new);
        Self {
            release,
            servers,
            revision: 1,
            compacted: 0,
            unhashed: BTreeSet::new(),
            auth_enabled: false,
            has_users: false,
            watches: Vec::new(),
            log: Vec::new(),
            requests: 0,
        }
    }

    /// Makes the requests of a sequence. The error has the first difference and the last requests.
    pub(super) fn run(&mut self, sequence: &Sequence) -> Result<(), String> {
        if self.reset().is_err() {
            // An earlier difference has left the servers in different states.
            let requests = self.requests;
            *self = Self { requests, ..Self::start(self.release.clone()) };
        }
        self.log.clear();
        self.execute(sequence).map_err(|difference| {
            let last = self.log.len().saturating_sub(40);
            format!("{}\n{difference}", self.log[last..].join("\n"))
        })
    }

    fn execute(&mut self, sequence: &Sequence) -> Result<(), String> {
        if sequence.with_auth {
            self.enable_auth()?;
        }
        for request in &sequence.requests {
            self.execute_request(request)?;
        }
        self.finish_watches()?;
        self.call("", "hash", "{}").map(drop)
    }

    fn execute_request(&mut self, request: &V3Request) -> Result<(), String> {
        let V3Request { user, path, .. } = *request;
        let mut body = request.body_at(self.revision);
        if path == "hash" {
            // The peer API takes plain JSON numbers.
            body = body.replace(":\"", ":").replace("\"}", "}");
        }
        if self.is_skipped(request) || path.contains("hash") && self.is_unhashed(&body) {
            return Ok(());
        }
        if path == "watch" {
            self.requests += 1;
            self.log.push(format!("{user} {path} {body}"));
            let watches = WatchStreams::open(&self.servers, user, &body)?;
            self.watches.extend(watches.filter(|_| !self.auth_enabled));
            return Ok(());
        }
        let (status, _) = self.call(user, path, &body)?;
        match path {
            "auth/enable" if status == 200 => self.log_in()?,
            "auth/disable" if status == 200 => self.log_out(),
            _ => {}
        }
        Ok(())
    }

    /// Remembers the last compaction if etcd keeps no checksum for it, or a different one. etcd 3.4
    /// keeps none. If no key is left, later releases keep another one than they had before.
    fn record_compaction(&mut self) -> Result<(), String> {
        let all = json!({"key": "AA==", "range_end": "AA==", "revision": self.compacted});
        let (_, keys) = self.call("root", "kv/range", &all.to_string())?;
        if !self.release.is_after_3_4() || !keys.contains("\"count\"") {
            self.unhashed.insert(self.compacted);
        }
        Ok(())
    }

    fn is_unhashed(&self, body: &str) -> bool {
        let body: Value = serde_json::from_str(body).unwrap_or_default();
        let revision = parse_i64(&body["revision"]);
        revision > 0 && self.unhashed.contains(&revision)
    }

    /// Whether the responses to `request` are known to differ, or depend on timing.
    fn is_skipped(&self, request: &V3Request) -> bool {
        let has = |text: &str| request.body.contains(text);
        // Newer gateways ignore an unknown enum name and a malformed message in a stream, but they
        // refuse the body `null`. Quorate treats all three as the gateway of 3.4 does.
        let is_bad_watch =
            request.path == "watch" && MALFORMED.iter().any(|bad| has(&format!("\"{bad}\"")));
        if self.release.is_after_3_4() && (has("\"UP\"") || is_bad_watch || request.body == "null")
        {
            return true;
        }
        match request.path {
            // etcd reads the history for its watches lazily, so a compaction races with them.
            "kv/compaction" if !self.watches.is_empty() => return true,
            // etcd overlooks that an open-ended delete covers later keys. It then crashes if a put
            // keeps the value of a deleted key.
            "kv/txn" if has("ignore_") && has("\"range_end\":\"AA==\"") => return true,
            // As in 3.7, all clients may read the auth status.
            "auth/status" => return self.auth_enabled && request.user != "root",
            // Later etcd releases refuse permissions that cover no key.
            "auth/role/grant" if has("\"key\":\"\"") || has("\"key\":null") => return true,
            "auth/role/grant" => {}
            _ if !self.auth_enabled || request.user == "root" => return false,
            _ => {}
        }
        // For empty ranges, etcd's decision depends on the shape of its permission tree.
        if request
            .body
            .lines()
            .any(|line| serde_json::from_str(line).is_ok_and(|m| has_empty_range(&m)))
        {
            return true;
        }
        // The remaining cases are checked by Quorate, but not by all releases. A login fails if an
        // earlier request has changed the password.
        let is_known =
            USERS.contains(&request.user) && !self.servers[0].token(request.user).is_empty();
        match request.path {
            "kv/txn" if !has("\"key\"") => true,
            "watch" => has("\"range_end\":\"AA==\""),
            _ if self.release.authorizes_all_requests() => false,
            "kv/compaction" | "lease/timetolive" | "lease/keepalive" | "lease/leases" => true,
            "kv/txn" => has("request_txn") || has("prev_kv") || has("lease"),
            path => path.starts_with("lease/") && !is_known,
        }
    }

    /// Sends a request to both servers, and compares the responses. Returns etcd's response.
    fn call(&mut self, user: &str, path: &str, body: &str) -> Result<RawResponse, String> {
        self.requests += 1;
        self.log.push(format!("{user} {path} {body}"));
        let [theirs, ours] = self.exchange(user, path, [body; 2])?;
        if path == "lease/grant" && self.revoke_random_leases(&theirs, &ours)? {
            return Ok(theirs);
        }
        compare(&self.release, &self.servers, &theirs, &ours)?;
        self.revision = revision_of(&theirs).unwrap_or(self.revision);
        if path == "kv/compaction" && theirs.0 == 200 {
            let parsed: Value = serde_json::from_str(body).unwrap_or_default();
            self.compacted = parse_i64(&parsed["revision"]);
            self.record_compaction()?;
        }
        Ok(theirs)
    }

    fn exchange(
        &mut self,
        user: &str,
        path: &str,
        bodies: [&str; 2],
    ) -> Result<[RawResponse; 2], String> {
        for (server, body) in self.servers.iter_mut().zip(bodies) {
            server.send(user, path, body).map_err(|error| format!("{error} from {server:?}"))?;
        }
        // Read both responses before failing, or the next request would get a stale one.
        let [theirs, ours] = self.servers.each_mut().map(|server| server.recv(path));
        let theirs = theirs.map_err(|error| format!("etcd: {error}"))?;
        Ok([theirs, ours.map_err(|error| format!("Quorate: {error}"))?])
    }

    /// Revokes a lease for which the servers chose different random IDs, which would show in later
    /// responses. Returns whether it did.
    fn revoke_random_leases(
        &mut self,
        theirs: &RawResponse,
        ours: &RawResponse,
    ) -> Result<bool, String> {
        let ids = [theirs, ours].map(|(_, body)| {
            let body: Value = serde_json::from_str(body).unwrap_or_default();
            parse_i64(&body["ID"])
        });
        if ids.contains(&0) || ids[0] == ids[1] {
            return Ok(false);
        }
        let bodies = ids.map(|id| json!({"ID": id}).to_string());
        let [theirs, ours] =
            self.exchange("root", "lease/revoke", bodies.each_ref().map(String::as_str))?;
        compare(&self.release, &self.servers, &theirs, &ours)?;
        Ok(true)
    }

    /// Causes a final event for each watch, and compares the events up to that one.
    fn finish_watches(&mut self) -> Result<(), String> {
        let mut watches = std::mem::take(&mut self.watches);
        for watch in watches.iter_mut().flat_map(|watches| &mut watches.expected) {
            let key = match watch.create["key"].as_str() {
                None | Some("") => b64(b"\0"),
                Some(key) => json!(key),
            };
            let filters = watch.create["filters"].to_string();
            self.call("root", "kv/put", &json!({"key": key}).to_string())?;
            let written = self.revision;
            self.call("root", "kv/deleterange", &json!({"key": key}).to_string())?;
            let without = |name, number| filters.contains(name) || filters.contains(number);
            let last = match (without("NOPUT", "0"), without("NODELETE", "1")) {
                (_, false) => self.revision,
                (false, true) => written,
                (true, true) => 0,
            };
            watch.compacted = self.compacted;
            watch.last_revision =
                if parse_i64(&watch.create["start_revision"]) > last { 0 } else { last };
        }
        watches.into_iter().try_for_each(WatchStreams::compare)
    }

    /// Turns authentication on, with some roles.
    fn enable_auth(&mut self) -> Result<(), String> {
        let new = if self.has_users { &[][..] } else { &USERS };
        let mut change = |path: &str, body: Value| self.call("", path, &body.to_string()).map(drop);
        for user in new {
            change("auth/user/add", json!({"name": user, "password": user}))?;
        }
        change("auth/user/grant", json!({"user": "root", "role": "root"}))?;
        let ranges =
            [("r1", "READWRITE", "a", "b"), ("r2", "READ", "ab", "c"), ("r2", "WRITE", "c", "\0")];
        for (role, kind, key, end) in ranges {
            let [key, end] = [key, end].map(|text| b64(text.as_bytes()));
            let perm = json!({"permType": kind, "key": key, "range_end": end});
            change("auth/role/add", json!({"name": role}))?;
            change("auth/role/grant", json!({"name": role, "perm": perm}))?;
        }
        for (user, role) in [("u1", "r1"), ("u2", "r1"), ("u2", "r2")] {
            change("auth/user/grant", json!({"user": user, "role": role}))?;
        }
        change("auth/enable", json!({}))?;
        self.has_users = true;
        self.log_in()
    }

    fn log_in(&mut self) -> Result<(), String> {
        self.auth_enabled = true;
        // Quorate cancels the watches that their clients are no longer permitted to have.
        self.watches.clear();
        let mut servers = self.servers.iter_mut();
        servers.try_for_each(Server::log_in).map_err(|error| format!("no login: {error}"))
    }

    fn log_out(&mut self) {
        self.auth_enabled = false;
        for server in &mut self.servers {
            server.log_out();
        }
    }

    /// After a difference, one server may have more revisions. The other one catches up.
    fn align_revisions(&mut self) -> Result<(), String> {
        let read = r#"{"key":"YQ==","serializable":true}"#;
        let revisions = self.exchange("root", "kv/range", [read; 2])?;
        let [theirs, ours] =
            revisions.each_ref().map(|response| revision_of(response).unwrap_or(0));
        let lag = theirs.abs_diff(ours);
        if lag > 100 {
            return Err("the revisions of the servers are too far apart".to_owned());
        }
        let lagging = &mut self.servers[usize::from(theirs > ours)];
        for _ in 0..lag {
            let write = r#"{"key":"YQ=="}"#;
            let response =
                lagging.send("root", "kv/put", write).and_then(|()| lagging.recv("kv/put"));
            response.map_err(|error| error.to_string())?;
        }
        Ok(())
    }

    /// Deletes what a sequence has left. The users with passwords stay.
    fn reset(&mut self) -> Result<(), String> {
        self.watches.clear();
        self.align_revisions()?;
        if self.auth_enabled {
            self.log_in()?;
            self.call("root", "auth/disable", "{}")?;
            self.log_out();
        }
        if self.log.iter().any(|line| line.contains(" auth/")) {
            for role in ["r1", "r2", "r3"] {
                self.call("", "auth/role/delete", &json!({"role": role}).to_string())?;
            }
            self.call("", "auth/user/delete", r#"{"name":"u3"}"#)?;
        }
        if self.log.iter().any(|line| line.contains(" lease/grant")) {
            for lease in [1, 2, -3, 9] {
                self.call("", "lease/revoke", &json!({"ID": lease}).to_string())?;
            }
        }
        self.call("", "kv/deleterange", r#"{"key":"AA==","range_end":"AA=="}"#)?;
        let revision = json!({"revision": self.revision, "physical": true});
        self.call("", "kv/compaction", &revision.to_string())?;
        self.call("", "lease/leases", "{}")?;
        self.call("", "hash", "{}").map(drop)
    }
}

/// Extracts the revision from the header of a response.
fn revision_of((_, body): &RawResponse) -> Option<i64> {
    let (_, rest) = body.split_once("\"revision\":\"")?;
    rest.split('"').next()?.parse().ok()
}

/// Whether a request names a range that ends where it begins, or before.
fn has_empty_range(request: &Value) -> bool {
    let bytes = |name: &str| STANDARD.decode(request.get(name)?.as_str()?).ok();
    match (bytes("key"), bytes("range_end")) {
        (Some(key), Some(end)) if end != b"\0" && !end.is_empty() && end <= key => true,
        _ => match request {
            Value::Object(fields) => fields.values().any(has_empty_range),
            Value::Array(items) => items.iter().any(has_empty_range),
            _ => false,
        },
    }
}
