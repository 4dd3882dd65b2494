//! The rules that are stricter than in release 0.9.6, and the clients that each would lock out.
//!
//! A rule that stops a member needs no row: the dry run predicts its refusal. The exception is a
//! refusal that depends on which peers will run at the next start.
//!
//! A row needs a cause in the flags or the data. A rule that depends only on what clients do would be
//! listed for every member, and operators would learn to skip the list. The changelog has such rules.

use alloc::vec::Vec;

use serde::Serialize;

use crate::api::peer::access::PeerAccess;
use crate::base::id::MemberId;
use crate::config::{Config, ProxyMode, V2Keys};
use crate::node::boot::listed_peer_urls;
use crate::state::machine::State;
use crate::state::v2::store::KEYS_DIR;

/// A rule that may lock out clients of the explained member or proxy.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct StricterRule {
    /// A constant name, for scripts.
    pub name: &'static str,
    /// False if the rule depends on data that could not be read, or on other servers.
    pub is_certain: bool,
    /// The rule.
    pub rule: &'static str,
    /// The clients that the rule locks out.
    pub locks_out: &'static str,
    /// The remedies, the safe one first.
    pub remedy: &'static str,
}

/// What has run on the data directory before.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum EarlierRole {
    /// The directory could not be listed, or the process is a proxy that has none.
    #[default]
    Unknown,
    /// No release of Quorate.
    None,
    Member,
    Proxy,
}

/// The flags and the data by which a rule applies.
struct Subject<'a> {
    config: &'a Config,
    access: PeerAccess,
    is_proxy: bool,
    member: Option<MemberId>,
    /// `None` if the data could not be read.
    state: Option<&'a State>,
}

impl Subject<'_> {
    /// Tests the data, unless it is unknown. A proxy has none.
    fn data(&self, test: impl FnOnce(&State) -> bool) -> Option<bool> {
        if self.is_proxy { Some(false) } else { self.state.map(test) }
    }
}

/// A row of [`RULES`], with the texts of [`StricterRule`].
struct Rule {
    name: &'static str,
    /// `None` if that is unknown.
    applies: fn(&Subject<'_>) -> Option<bool>,
    rule: &'static str,
    locks_out: &'static str,
    remedy: &'static str,
}

const RULES: &[Rule] = &[
    Rule {
        name: "client-certificates",
        applies: |it| {
            Some(it.config.security.client.is_demand_implied(&it.config.client_listeners()))
        },
        rule: "-trusted-ca-file always requires client certificates",
        locks_out: "clients and health checks without a certificate from that CA",
        remedy: "give them certificates. To admit any client, remove -trusted-ca-file; if that CA \
                 also signs the peers, set -peer-cert-allowed-cn first",
    },
    Rule {
        name: "peer-certificates",
        applies: |it| {
            let Config { security, listen_peer_urls, .. } = it.config;
            Some(!it.is_proxy && security.peer.is_demand_implied(listen_peer_urls))
        },
        rule: "-peer-trusted-ca-file always requires peer certificates",
        locks_out: "proxies without a certificate from that CA, and members whose certificate does \
                    not allow client use or lacks the host of their peer URL",
        remedy: "give them such certificates; -peer-skip-client-san-verification accepts any host",
    },
    Rule {
        name: "v2-keys-need-root",
        applies: |it| {
            let exposure = &it.config.exposure;
            if exposure.v2_keys != V2Keys::Default {
                return Some(false);
            }
            it.data(|state| {
                exposure.closes_v2_keys(&state.auth, state.users.as_image())
                    && state.store.as_image().has_children(KEYS_DIR)
            })
        },
        rule: "while only v3 has auth on, the v2 keys need its root",
        locks_out: "all other v2 clients",
        remedy: "enable v2 auth, and give them users; to serve the v2 keys without a login, set \
                 -enable-v2",
    },
    Rule {
        name: "v2-off-beside-file",
        applies: |it| {
            let is_kept = it.config.host.disables_v2_beside_file;
            Some(is_kept && it.config.exposure.v2_keys == V2Keys::Off)
        },
        rule: "-enable-v2=false and -v2-deprecation apply beside a configuration file",
        locks_out: "all clients of the v2 keys",
        remedy: "move them to v3, or remove that flag or variable",
    },
    Rule {
        name: "root-password",
        applies: |it| match it.config.host.root_password {
            Some(_) => it.data(|state| !state.users.as_image().enabled()),
            None => Some(false),
        },
        rule: "a configured root password enables auth, also beside a configuration file",
        locks_out: "all clients without a login",
        remedy: "give them users; to serve without auth, remove -root-password-file and \
                 ETCD_ROOT_PASSWORD",
    },
    Rule {
        name: "guest-recursion",
        applies: |it| it.data(|state| state.auth.enabled && state.auth.has_exact_guest_pattern()),
        rule: "a permission of the v2 role guest for one key covers no recursive request",
        locks_out: "v2 clients without a login that read, watch or delete such a key recursively",
        remedy: "give them users, or grant guest a pattern that ends in *",
    },
    Rule {
        name: "peer-secret",
        applies: |it| match it.access.admits_strangers() {
            true if it.config.has_stricter_client_port() => Some(!it.is_proxy),
            true => it.data(|state| state.auth.enabled || state.users.as_image().enabled()),
            false => Some(false),
        },
        rule: "once all members are upgraded, the peer port requires a secret that they exchange",
        locks_out: "members of earlier releases, so no member can be rolled back from then on, and \
                    new members that no other member can reach at their peer URLs",
        remedy: "test the new release before you upgrade the last member; peer certificates that \
                 no client can have make the secret unnecessary",
    },
    Rule {
        name: "learner-member-list",
        applies: |it| {
            if it.config.role.learner_serves {
                return Some(false);
            }
            it.data(|state| {
                it.member.and_then(|id| state.cluster.members.get(&id)).is_some_and(|it| it.learner)
            })
        },
        rule: "a learner refuses MemberList",
        locks_out: "clients that list the members at this learner, as for an automatic sync",
        remedy: "give them the voters' endpoints, or add -learner-serves with the upgrade",
    },
    Rule {
        name: "lone-member",
        applies: |it| {
            let is_alone = it.data(|state| state.cluster.has_had_one_member());
            (is_alone == Some(false) || listed_peer_urls(it.config).is_empty()).then_some(false)
        },
        rule: "a member that has never had a peer does not start while another cluster runs at a URL \
               of its -initial-cluster",
        locks_out: "all its clients, if such a cluster responds at its next start",
        remedy: "keep one of the clusters, and add the other machines to it with quorate join; if \
                 this member is meant to be alone, list only itself",
    },
    Rule {
        name: "retention-unit",
        applies: |it| Some(!it.is_proxy && it.config.v3.has_duration_in_revision_mode),
        rule: "-auto-compaction-retention with a unit compacts in revision mode too",
        locks_out: "clients that read or watch revisions which are older than that",
        remedy: "set the time that they need; to keep all history, set it to 0",
    },
    Rule {
        name: "proxy-apis",
        applies: |it| {
            let exposure = &it.config.exposure;
            Some(it.is_proxy && (exposure.v2_keys == V2Keys::Off || !exposure.gateway))
        },
        rule: "a proxy enforces -enable-v2=false, -v2-deprecation and -enable-grpc-gateway=false",
        locks_out: "its clients of the API that is turned off",
        remedy: "move them to gRPC, or remove that setting from the proxy",
    },
    Rule {
        name: "proxy-tls",
        // The dry run does not keep the members' client URLs.
        applies: |it| (!it.is_proxy || !it.config.security.peer.has_files()).then_some(false),
        rule: "a proxy with TLS ignores the http URLs of a member that also advertises https",
        locks_out: "all its clients, if the proxy cannot connect to those https URLs",
        remedy: "add the CA of the members' client certificates to -peer-trusted-ca-file, and give \
                 the proxy a -peer-cert-file that the members accept",
    },
];

/// The rules that apply, or may apply. `state` is the member's data, if it could be read.
pub(super) fn rules(
    config: &Config,
    access: PeerAccess,
    role: EarlierRole,
    member: Option<MemberId>,
    state: Option<&State>,
) -> Vec<StricterRule> {
    let is_proxy = match role {
        // A first start has no clients yet.
        EarlierRole::None => return Vec::new(),
        EarlierRole::Unknown => config.proxying.mode != ProxyMode::Off,
        role => role == EarlierRole::Proxy,
    };
    let subject = Subject { config, access, is_proxy, member, state };
    let report = |&Rule { name, applies, rule, locks_out, remedy }: &Rule| {
        let applies = applies(&subject);
        let is_certain = applies.is_some();
        (applies != Some(false)).then_some(StricterRule {
            name,
            is_certain,
            rule,
            locks_out,
            remedy,
        })
    };
    RULES.iter().filter_map(report).collect()
}
