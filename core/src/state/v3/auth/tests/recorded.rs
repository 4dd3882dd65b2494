//! Replays auth requests recorded on etcd 3.4.23, and compares the responses. Key-value requests
//! are only authorized, not executed.

use alloc::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::Deserialize;
use serde_json::{Value, json};

use super::*;
use crate::api::v3::{RpcMethod, RpcRequest, RpcResponse};
use crate::base::time::{Duration, WallTime};
use crate::proto::log::{LoginRequest, RequestHeader};
use crate::proto::watch::WatchCreateRequest;

const TRANSCRIPTS: &str = include_str!("../../../../../../tests/data/v3-transcripts.jsonl");
const NOW: WallTime = WallTime::from_unix_nanos(0);
const TTL: Duration = Duration::from_secs(300);

#[derive(Deserialize)]
struct TranscriptStep {
    scenario: String,
    step: u64,
    /// The stream that the step belongs to.
    #[serde(default)]
    id: String,
    path: Option<String>,
    #[serde(default)]
    json: Value,
    #[serde(default)]
    stream: Vec<Value>,
    #[serde(default)]
    headers: BTreeMap<String, String>,
    /// The response fields that later steps refer to, keyed by variable name.
    #[serde(default)]
    capture: BTreeMap<String, String>,
    #[serde(default)]
    expect: Value,
}

/// A minimal server: the users, and the lease of each key.
#[derive(Default)]
struct Server {
    users: Users,
    leases: BTreeMap<Bytes, i64>,
    tokens: BTreeMap<String, String>,
    watches: BTreeMap<String, Result<(), AuthError>>,
}

/// Replaces each string with the prefix `text:` by its base64 encoding.
fn expand_text(value: &Value) -> Value {
    match value {
        Value::String(text) => match text.strip_prefix("text:") {
            Some(plain) => STANDARD.encode(plain).into(),
            None => text.as_str().into(),
        },
        Value::Array(items) => items.iter().map(expand_text).collect(),
        Value::Object(fields) => Value::Object(
            fields.iter().map(|(name, value)| (name.clone(), expand_text(value))).collect(),
        ),
        other => other.clone(),
    }
}

impl Server {
    fn identify(&self, step: &TranscriptStep) -> Result<RequestHeader, AuthError> {
        let token = step.headers.get("Authorization");
        let token = token.map(|name| self.tokens[name.trim_matches(['{', '}'])].as_str());
        self.users.as_image().identify(token, None, NOW, TTL)
    }

    /// Handles a request. Returns `None` if it is allowed and has no response to compare.
    fn respond(
        &mut self,
        step: &TranscriptStep,
        request: RpcRequest,
    ) -> Result<Option<RpcResponse>, AuthError> {
        let proposal = match request {
            RpcRequest::Authenticate(request) => {
                let hash = self.users.as_image().password_hash(&request.name)?;
                if hash != request.password {
                    return Err(AuthError::AuthenticationFailed);
                }
                let simple_token = generate_token([step.step as u8; 32]);
                let login = LoginRequest { name: request.name, simple_token, ..Default::default() };
                let header = RequestHeader::default();
                return Ok(Some(self.users.log_in(&login, &header, step.step, NOW)?.into()));
            }
            RpcRequest::AuthEnable(request) => Proposal::AuthEnable(request),
            RpcRequest::AuthDisable(request) => Proposal::AuthDisable(request),
            RpcRequest::UserAdd(request) => Proposal::UserAdd(request),
            RpcRequest::UserGet(request) => Proposal::UserGet(request),
            RpcRequest::UserList(request) => Proposal::UserList(request),
            RpcRequest::UserDelete(request) => Proposal::UserDelete(request),
            RpcRequest::UserChangePassword(request) => Proposal::UserChangePassword(request),
            RpcRequest::UserGrantRole(request) => Proposal::UserGrantRole(request),
            RpcRequest::UserRevokeRole(request) => Proposal::UserRevokeRole(request),
            RpcRequest::RoleAdd(request) => Proposal::RoleAdd(request),
            RpcRequest::RoleGet(request) => Proposal::RoleGet(request),
            RpcRequest::RoleList(request) => Proposal::RoleList(request),
            RpcRequest::RoleDelete(request) => Proposal::RoleDelete(request),
            RpcRequest::RoleGrantPermission(request) => Proposal::RoleGrantPermission(request),
            RpcRequest::RoleRevokePermission(request) => Proposal::RoleRevokePermission(request),
            RpcRequest::Range(request) => Proposal::Range(request),
            RpcRequest::Put(request) => Proposal::Put(request),
            RpcRequest::DeleteRange(request) => Proposal::DeleteRange(request),
            RpcRequest::Txn(request) => Proposal::Txn(request),
            RpcRequest::Compact(request) => Proposal::Compaction(request),
            RpcRequest::LeaseGrant(request) => Proposal::LeaseGrant(request),
            RpcRequest::LeaseRevoke(request) => Proposal::LeaseRevoke(request),
            RpcRequest::LeaseTimeToLive(_) | RpcRequest::LeaseLeases(_) => {
                let caller = self.identify(step)?;
                let keys = self.leases.keys();
                return self
                    .users
                    .as_image()
                    .permissions_of(&caller)?
                    .may_read_each(keys)
                    .map(|()| None);
            }
            other => panic!("{other:?}"),
        };
        let caller = self.identify(step)?;
        let keys_of = |id| self.leases.iter().filter(move |(_, lease)| **lease == id);
        let keys_of = |id| keys_of(id).map(|(key, _)| key);
        self.users.as_image().authorize(&caller, &proposal, keys_of)?;
        let image = self.users.as_image();
        match &proposal {
            Proposal::UserGet(request) => return image.user(request).map(|user| Some(user.into())),
            Proposal::RoleGet(request) => return image.role(request).map(|role| Some(role.into())),
            Proposal::UserList(_) => return Ok(Some(image.users().into())),
            Proposal::RoleList(_) => return Ok(Some(image.roles().into())),
            Proposal::Put(request) => {
                self.leases.insert(request.key.clone(), request.lease);
            }
            Proposal::LeaseRevoke(request) => self.leases.retain(|_, lease| *lease != request.id),
            Proposal::Range(_)
            | Proposal::DeleteRange(_)
            | Proposal::Txn(_)
            | Proposal::Compaction(_)
            | Proposal::LeaseGrant(_) => {}
            _ => return change(&mut self.users, proposal).map(|()| None),
        }
        Ok(None)
    }

    fn begin_watch(&mut self, step: &TranscriptStep) {
        let RpcRequest::Watch(request) = RpcRequest::from_json(
            RpcMethod::Watch,
            expand_text(&step.stream[0]).to_string().as_bytes(),
        )
        .unwrap() else {
            panic!("the only streams are watches")
        };
        let Some(crate::proto::watch::WatchRequestUnion::CreateRequest(request)) =
            request.request_union
        else {
            panic!("the first request begins a watch")
        };
        let result = self.may_watch(step, &request);
        self.watches.insert(step.id.clone(), result);
    }

    fn may_watch(
        &self,
        step: &TranscriptStep,
        request: &WatchCreateRequest,
    ) -> Result<(), AuthError> {
        let caller = self.identify(step)?;
        self.users.as_image().permissions_of(&caller)?.may_watch(request)
    }

    fn replay(&mut self, step: &TranscriptStep) {
        let expected = &step.expect;
        let Some(path) = &step.path else {
            if let Some(created) = expected.pointer("/messages/0/result") {
                let reason = created["cancel_reason"].as_str().unwrap_or_default();
                let error = self.watches[&step.id].err().map(|error| std::format!("{error}"));
                assert!(reason.ends_with(&error.clone().unwrap_or_default()), "{error:?}");
                assert_eq!(reason.is_empty(), error.is_none());
            }
            return;
        };
        if !step.stream.is_empty() {
            return self.begin_watch(step);
        }
        let path = path.strip_prefix("/v3/").unwrap();
        let method = RpcMethod::of_gateway(path.as_bytes()).unwrap();
        let request =
            RpcRequest::from_json(method, expand_text(&step.json).to_string().as_bytes()).unwrap();
        let mut response = match self.respond(step, request) {
            Ok(response) => response,
            // etcd 3.4 lets every user compact.
            Err(_) if expected.is_null() => return,
            Err(error) => {
                let text = std::format!("etcdserver: {error}");
                assert_eq!(expected["json"]["message"], text.as_str());
                return;
            }
        };
        let about_users = path.starts_with("auth/");
        let compacted = expected["json"]["code"] == 11;
        assert!(expected["status"] == 200 || compacted, "{expected}");
        if let (Some(response), true) = (&mut response, about_users) {
            let response: Value = serde_json::from_slice(&response.to_json()).unwrap();
            for (name, field) in &step.capture {
                self.tokens.insert(name.clone(), response[field].as_str().unwrap().to_string());
            }
            let mut expected = expand_text(&expected["json"]);
            expected.as_object_mut().unwrap().remove("header");
            if !step.capture.is_empty() {
                expected["token"] = response["token"].clone();
            }
            assert_eq!(response, expected);
        } else if about_users {
            assert_eq!(expected["json"].as_object().unwrap().len(), 1, "only a header");
        }
    }
}

#[test]
fn auth_responses_match_etcd_transcript() {
    for scenario in ["auth-management", "auth-permissions"] {
        let mut server = Server::default();
        let steps =
            TRANSCRIPTS.lines().map(|line| serde_json::from_str::<TranscriptStep>(line).unwrap());
        let steps = steps.filter(|step| step.scenario == scenario);
        let mut count = 0;
        for step in steps {
            std::println!("{scenario} #{}", step.step);
            server.replay(&step);
            count += 1;
        }
        assert!(count > 40, "only {count} steps of {scenario}");
    }
    assert_eq!(expand_text(&json!(["text:a", "b", 1])), json!(["YQ==", "b", 1]));
}
