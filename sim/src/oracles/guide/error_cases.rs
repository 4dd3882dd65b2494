//! The error cases of the guide and of the manual: wrong flags beside a running cluster, and their
//! messages.

use quorate_core::base::http::CallResponse;

use super::{Guide, OTHER_URLS, Outcome, ids};
use crate::environment::discovery::errors;
use crate::scenario::deployment::{Flags, Machine, Source, Spare};

/// The guide's table of the flags of etcd 0.4, and their successors.
const OLD_FLAGS: [(&str, &str); 4] = [
    ("peer-addr", "initial-advertise-peer-urls"),
    ("addr", "advertise-client-urls"),
    ("peer-bind-addr", "listen-peer-urls"),
    ("bind-addr", "listen-client-urls"),
];

/// A start on an empty directory that must be refused.
pub(crate) struct ErrorCase {
    pub(crate) flags: Flags,
    /// What the discovery service holds, if that is the cause.
    pub(crate) token: Option<TokenState>,
    /// The response of that service to all calls, if that is the cause.
    pub(crate) denial: Option<CallResponse>,
    pub(crate) outcome: Outcome,
}

/// The keys of a discovery token.
pub(crate) struct TokenState {
    pub(crate) size: Option<&'static str>,
    /// A member ID, and `NAME=URL`.
    pub(crate) registration: Option<(u64, String)>,
}

fn case(flags: Flags, status: u8, message: impl Into<String>) -> ErrorCase {
    ErrorCase {
        flags,
        token: None,
        denial: None,
        outcome: Outcome::Refused(status, message.into()),
    }
}

impl Guide {
    /// The cases that apply to the deployment, for the host [`Spare::Stranger`].
    pub(crate) fn error_cases(&self) -> Vec<ErrorCase> {
        let host = self.deployment.host(Spare::Stranger);
        match self.deployment.source {
            Source::Srv => self.srv_cases(host),
            Source::V2 { .. } | Source::V3 { .. } if self.deployment.options.real_service != 1 => {
                self.discovery_cases(host)
            }
            _ => self.list_cases(host),
        }
    }

    fn list_cases(&self, host: usize) -> Vec<ErrorCase> {
        let deployment = &self.deployment;
        let Machine { name, peer_urls, addresses, flags, .. } = &deployment.machines[host];
        let (url, address) = (&peer_urls[0], addresses[0].to_string());
        let members = || self.members().map(|(host, _)| host);
        let list = deployment.list(members().chain([host]));
        let listed = flags.clone().with("initial-cluster", &list);
        let with = |flag, value: &str| listed.clone().with(flag, value);
        let advertising =
            |from: &str, to| with("initial-advertise-peer-urls", &url.replace(from, to));
        let other_urls = format!("error setting up initial cluster: {name} {OTHER_URLS}");
        let id = |host: usize| ids::member_id(&deployment.machines[host].peer_urls, "etcd-cluster");
        let own_id = ids::cluster_id(members().chain([host]).map(id).collect());
        let ids = format!("{:x} != {own_id:x}", self.cluster_id.unwrap_or_default());
        // As in the guide, this error comes before that of the missing certificate.
        let unlisted = with("initial-cluster", &deployment.list(members()))
            .with("listen-peer-urls", format!("https://{address}:2380"));
        let mut cases = vec![
            case(unlisted, 1, format!("{name} not listed in the initial cluster config")),
            case(advertising(&address, "127.0.0.1"), 1, &other_urls),
            case(advertising(":2380", ":7001"), 1, &other_urls),
            case(
                listed.clone(),
                1,
                format!("conflicting cluster ID to the target cluster ({ids}). Exiting."),
            ),
            case(with("initial-cluster", &format!("{list},twin={url}")), 1, "has duplicate url"),
            case(with("initial-cluster-state", "existing"), 1, "member count is unequal"),
            case(with("discovery-srv", "example.com"), 1, "multiple discovery or bootstrap flags"),
            case(with("peers", "10.0.1.10:7001"), 2, "flag \"-peers\" is no longer supported."),
            case(with("peers-file", "peers"), 2, "flag \"-peers-file\" is no longer supported."),
            case(with("cluster", "new"), 2, "flag provided but not defined: -cluster"),
            case(with("force-new-cluster", "true"), 1, "-force-new-cluster needs the data"),
        ];
        cases.extend(OLD_FLAGS.map(|(old, new)| {
            case(
                with(old, &format!("{address}:7001")),
                1,
                format!("Set only one of flags -{new} and -{old}"),
            )
        }));
        cases
    }

    fn discovery_cases(&self, host: usize) -> Vec<ErrorCase> {
        let Machine { name, peer_urls, .. } = &self.deployment.machines[host];
        let token = self.deployment.token();
        let flags = self.deployment.founder_flags(host).with("discovery-fallback", "exit");
        let case = |size, registration, message: &str| ErrorCase {
            token: Some(TokenState { size, registration }),
            ..case(flags.clone(), 1, message)
        };
        let here = |name: &str| {
            Some((ids::member_id(peer_urls, &token), format!("{name}={}", peer_urls[0])))
        };
        let elsewhere = |name: &str| Some((1, format!("{name}=http://10.9.9.9:2380")));
        let no_size = match self.deployment.source {
            Source::V3 { .. } => "discovery: size key not found".to_owned(),
            _ => format!("the cluster doesn't have a size configuration value in {token}/_config"),
        };
        let mut cases = vec![
            case(None, None, &no_size),
            case(Some("1"), elsewhere("other"), "discovery: cluster is full"),
            case(Some("3"), elsewhere(name), "member with duplicated name has registered"),
            case(Some("3"), here("other"), "is registered by another member"),
            case(Some("3"), here(name), "has previously registered"),
        ];
        cases.extend(
            ["0", "-1", "three"].map(|size| case(Some(size), None, "discovery: size key is bad")),
        );
        let denials = errors::permanent(flags.has("discovery-token"), flags.has("discovery-user"));
        cases.extend(denials.into_iter().map(|(response, message)| ErrorCase {
            denial: Some(response),
            ..case(Some("3"), None, message)
        }));
        cases
    }

    fn srv_cases(&self, host: usize) -> Vec<ErrorCase> {
        let flags = self
            .deployment
            .founder_flags(host)
            .without("auto-join")
            .with("discovery-srv-timeout", "100");
        let case = |domain, message| case(flags.clone().with("discovery-srv", domain), 1, message);
        vec![
            case("empty.test", "no list of members in DNS"),
            case("others.test", "no list of members in DNS"),
            case("unresolved.test", "no list of members in DNS"),
            case("twice.test", "several SRV records point to"),
            case("scheme.test", OTHER_URLS),
        ]
    }
}
