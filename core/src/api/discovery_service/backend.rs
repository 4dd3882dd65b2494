//! Stores discovery tokens in a separate cluster, through its v2 API.

use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use bytes::Bytes;

use super::registry_read;
use crate::api::LocalRead;
use crate::base::http::{Call, CallResponse, Method, Reply, reply};
use crate::base::server_url::ServerUrl;
use crate::base::time::Duration;
use crate::base::tls::TlsRole;
use crate::state::v2::store::{Command, KEYS_DIR, Verb, Watch};

/// The timeout of all requests but long polls. It exceeds etcd's own wait for a quorum.
const TIMEOUT: Duration = Duration::from_secs(10);

/// How long a member may be silent during a listing. It builds the whole response before it sends any.
const LISTING_IDLE_TIMEOUT: Duration = Duration::from_secs(300);

/// The only backend headers that are passed on to clients.
const FORWARDED_HEADERS: [&str; 5] =
    ["Content-Type", "X-Etcd-Cluster-ID", "X-Etcd-Index", "X-Raft-Index", "X-Raft-Term"];

/// The cluster that stores the tokens. Its methods build the requests to send to a member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Backend {
    members: Vec<ServerUrl>,
}

impl Backend {
    /// Parses a comma-separated list of client URLs, each with optional credentials.
    ///
    /// # Errors
    /// A message that describes the invalid URL.
    pub fn parse(text: &str) -> Result<Self, String> {
        let members = ServerUrl::parse_all(text)?.into_iter().map(ServerUrl::require_tcp);
        Ok(Self { members: members.collect::<Result<_, _>>()? })
    }

    /// The number of members, at least one.
    pub const fn members(&self) -> usize {
        self.members.len()
    }

    /// Builds a quorum read, because reads and registrations may go to different members.
    pub fn read(&self, member: usize, read: &LocalRead) -> Call {
        let query = format!("?quorum=true&sorted=true&recursive={}", read.recursive);
        self.get(member, &read.path, &query, TIMEOUT)
    }

    /// Builds a long poll for the first event at or after the watch's index.
    pub fn wait(&self, member: usize, wait: &Watch, timeout: Duration) -> Call {
        let Watch { path, recursive, since, .. } = wait;
        let query = format!("?wait=true&recursive={recursive}&waitIndex={since}");
        self.get(member, path, &query, timeout)
    }

    /// Builds a quorum read that checks a member's health. Its key does not exist, so the cost does not
    /// depend on the number of tokens.
    pub fn health(&self, member: usize) -> Call {
        self.read(member, &registry_read("_health"))
    }

    /// Builds a write or a deletion.
    pub fn write(&self, member: usize, request: &Command) -> Call {
        let mut query = form_urlencoded::Serializer::new(String::new());
        if let Some(exist) = request.prev_exist {
            query.append_pair("prevExist", if exist { "true" } else { "false" });
        }
        for (name, set) in [("dir", request.dir), ("recursive", request.recursive)] {
            if set {
                query.append_pair(name, "true");
            }
        }
        if let Some(seconds) = request.expiry.seconds() {
            query.append_pair("ttl", &seconds.to_string());
        }
        let call = self.get(member, &request.path, &format!("?{}", query.finish()), TIMEOUT);
        if request.verb == Verb::Delete {
            return Call { method: Method::Delete, ..call };
        }
        let value = String::from_utf8_lossy(&request.value);
        let form =
            form_urlencoded::Serializer::new(String::new()).append_pair("value", &value).finish();
        let mut headers = call.headers.clone();
        headers.push(("Content-Type".into(), "application/x-www-form-urlencoded".into()));
        Call { method: Method::Put, headers, body: Bytes::from(form), ..call }
    }

    fn get(&self, member: usize, path: &str, query: &str, timeout: Duration) -> Call {
        let address = &self.members[member % self.members.len()];
        let path = path.strip_prefix(KEYS_DIR).unwrap_or(path);
        let mut call =
            Call::get(format!("{address}/v2/keys{path}{query}"), TlsRole::Public, timeout)
                .without_wait();
        let credentials = address.credentials.iter();
        call.headers.extend(credentials.map(|value| ("Authorization".into(), value.clone())));
        call
    }
}

/// Builds the quorum read of a sweep. Its timeout is meant for each chunk of the response.
pub fn listing_call(backend: &Backend, member: usize, dir: &LocalRead) -> Call {
    backend.get(member, &dir.path, "?quorum=true", LISTING_IDLE_TIMEOUT)
}

impl core::fmt::Display for Backend {
    /// Prints the URLs without their credentials.
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        for (at, address) in self.members.iter().enumerate() {
            let comma = if at > 0 { "," } else { "" };
            write!(f, "{comma}{address}")?;
        }
        Ok(())
    }
}

/// Converts a store response into the reply to a client. If the store rejects the service's
/// credentials, the client is not at fault and gets a 503.
pub fn forward_response(response: CallResponse) -> Reply {
    if matches!(response.status, 401 | 403) {
        return unavailable("the discovery backend rejects this service's credentials");
    }
    let header = |name: &&'static str| {
        let value = response.header(&name.to_ascii_lowercase())?;
        Some((*name, value.to_string()))
    };
    let headers = FORWARDED_HEADERS.iter().filter_map(header).collect();
    Reply { status: response.status, headers, body: response.body }
}

/// The reply while the token store is unreachable. Discovery clients retry after it.
pub fn unavailable(message: &str) -> Reply {
    reply::message(503, message)
}

/// Converts a reply of the local store into the form of a backend response.
pub fn to_response(reply: Reply) -> CallResponse {
    let Reply { status, headers, body } = reply;
    let headers = headers.into_iter().map(|(name, value)| (name.to_ascii_lowercase(), value));
    CallResponse { status, headers: headers.collect(), body }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::discovery_service::{ServiceConfig, create_commands};

    fn backend() -> Backend {
        Backend::parse("http://root:p%40ss@a:2379,https://b/").unwrap()
    }

    #[test]
    fn members_may_have_credentials_and_no_path() {
        assert_eq!(backend().members(), 2);
        for (text, cause) in [
            ("", "URL scheme must be http or https: "),
            ("http://a:1,", "URL scheme must be http or https: "),
            ("http://a:1/v2", "no path may follow http://a:1"),
        ] {
            assert_eq!(Backend::parse(text), Err(cause.into()), "{text}");
        }
    }

    #[test]
    fn backend_requests_use_the_v2_api() {
        let backend = backend();
        let read = LocalRead { path: "/1/_etcd/registry/t".into(), recursive: false };
        let call = backend.read(2, &read);
        assert_eq!(
            call.url,
            "http://a:2379/v2/keys/_etcd/registry/t?quorum=true&sorted=true&recursive=false"
        );
        assert!(backend.health(0).url.contains("/_etcd/registry/_health?quorum=true"));
        let credentials = ("Authorization".into(), "Basic cm9vdDpwQHNz".into());
        let no_wait = || ("prefer".into(), "wait=0".into());
        assert_eq!(call.headers, [no_wait(), credentials]);
        let wait =
            Watch { path: "/1/_etcd/registry/t".into(), recursive: true, stream: false, since: 7 };
        let call = backend.wait(1, &wait, Duration::from_secs(3));
        assert_eq!(
            call.url,
            "https://b/v2/keys/_etcd/registry/t?wait=true&recursive=true&waitIndex=7"
        );
        assert_eq!((call.timeout, &call.headers[..]), (Duration::from_secs(3), &[no_wait()][..]));
        let config =
            ServiceConfig { public_url: "http://d".into(), token_ttl: Duration::from_secs(9) };
        let [activity, size] =
            create_commands("t", 3, &config).map(|write| backend.write(1, &write));
        assert_eq!(activity.url, "https://b/v2/keys/_etcd/activity/t?ttl=9");
        assert_eq!(size.url, "https://b/v2/keys/_etcd/registry/t/_config/size?prevExist=false");
        assert_eq!((size.method, &size.body[..]), (Method::Put, &b"value=3"[..]));
        let removal = Command {
            dir: true,
            recursive: true,
            ..Command::new(Verb::Delete, "/1/_etcd/registry/t")
        };
        let call = backend.write(1, &removal);
        assert_eq!(call.url, "https://b/v2/keys/_etcd/registry/t?dir=true&recursive=true");
        assert_eq!((call.method, call.body.len()), (Method::Delete, 0));
    }

    #[test]
    fn store_response_is_forwarded_unless_it_is_an_auth_error() {
        let store = CallResponse {
            status: 412,
            headers: [("x-etcd-index", "7"), ("server", "x"), ("content-type", "application/json")]
                .map(|(name, value)| (name.into(), value.into()))
                .into(),
            body: Bytes::from_static(b"{}"),
        };
        let reply = forward_response(store.clone());
        let expected = [("Content-Type", "application/json"), ("X-Etcd-Index", "7")];
        let headers: Vec<_> = reply.headers.iter().map(|(name, value)| (*name, &**value)).collect();
        assert_eq!((reply.status, &headers[..]), (412, &expected[..]));
        assert_eq!(forward_response(to_response(reply.clone())), reply);
        assert_eq!(forward_response(CallResponse { status: 401, ..store }).status, 503);
    }
}
