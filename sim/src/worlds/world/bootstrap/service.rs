//! A real discovery service: a cluster of one member, with the token of the run and those of other users.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use quorate_shell::{Endpoint, Platform as _};
use serde_json::json;

use super::super::MS;
use super::super::discovery::backend::v2_path;
use super::super::http::client_endpoint;
use super::client::BRIEF_TIMEOUT;
use super::{Operator, Verdict};
use crate::oracles::guide::Outcome;
use crate::scenario::deployment::Spare;

/// A member of another cluster. Its name is a founder's too, so no founder can count it unnoticed.
const OTHER_MEMBER: &str = "infra0=http://10.9.9.9:2380";

/// The registrations of other users while the founders start, and the mean time between two.
const OTHER_WRITES: u64 = 4;
const OTHER_WRITE_INTERVAL: u64 = 30 * MS;

impl Operator {
    /// Starts the service, and creates the discovery token in it.
    pub(super) async fn start_service(&mut self) -> Verdict {
        let host = self.deployment.host(Spare::Service);
        let machine = &self.deployment.machines[host];
        self.start(host, machine.flags.clone(), Outcome::Service);
        self.await_outcomes().await?;
        self.store("/_config/size", &self.deployment.options.members.to_string()).await?;
        if self.deployment.options.real_service == 1 {
            return Ok(());
        }
        let endpoint = client_endpoint(machine.addresses[0].to_string());
        self.world.lock().discovery.backend =
            Some(Endpoint { port: machine.client_port, ..endpoint });
        // The token has a key that is no registration, and is a prefix of a token that is full. No
        // key is ever changed, because a delayed copy of an earlier request could undo that.
        self.store(&self.member_key("", "_note"), "staging").await?;
        self.store("0/_config/size", "1").await?;
        self.store(&self.member_key("0", "1"), OTHER_MEMBER).await?;
        let other_user = self.fork();
        self.platform.spawn(other_user.use_other_tokens());
        Ok(())
    }

    /// Registers under tokens that sort before and after the founders' keys, and compacts the history.
    async fn use_other_tokens(mut self) {
        let host = self.deployment.host(Spare::Service);
        for id in 2..2 + OTHER_WRITES {
            let (pause, suffix) =
                (self.rng.exp_delay(OTHER_WRITE_INTERVAL), self.rng.pick(&["-b", "0"]));
            self.sleep(pause).await;
            let (line, body, _) =
                self.put_request(&self.member_key(suffix, &id.to_string()), OTHER_MEMBER);
            let Some((200 | 201, put)) = self.send(host, &line, &body, BRIEF_TIMEOUT).await else {
                continue;
            };
            self.world.lock().stats.guide_other_writes += 1;
            if let Some(revision) = put.pointer("/header/revision") {
                let body = json!({ "revision": revision }).to_string();
                let response =
                    self.send(host, "POST /v3/kv/compaction", &body, BRIEF_TIMEOUT).await;
                self.world.lock().stats.guide_compactions +=
                    u64::from(matches!(response, Some((200, _))));
            }
        }
    }

    /// The key of a registration, under the token that has `suffix` after the founders' token.
    fn member_key(&self, suffix: &str, id: &str) -> String {
        let directory = if self.deployment.options.discovery_v3 > 0 { "/members" } else { "" };
        format!("{suffix}{directory}/{id}")
    }

    async fn store(&self, key: &str, value: &str) -> Verdict {
        let (line, body, statuses) = self.put_request(key, value);
        self.request(self.deployment.host(Spare::Service), &line, &body, statuses).await.map(drop)
    }

    /// The line, the body and the statuses of a write. `key` is appended to the founders' token.
    fn put_request(&self, key: &str, value: &str) -> (String, String, &'static [u16]) {
        let key = self.deployment.token_path() + key;
        if self.deployment.options.discovery_v3 == 0 {
            return (format!("PUT {}", v2_path(&key)), format!("value={value}"), &[201, 200]);
        }
        let [key, value] = [&*key, value].map(|text| BASE64_STANDARD.encode(text));
        ("POST /v3/kv/put".to_owned(), json!({ "key": key, "value": value }).to_string(), &[200])
    }
}
