//! The bootstrap flags, which apply only to the first start of a member.
//!
//! An error in them is reported only if the data directory is empty. A member with data ignores
//! them, even if they have become malformed.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;

use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde::{Deserialize, Serialize};

use super::grammar::Grammar;
use super::refusals::{check_conflict, check_value, flag_error};
use super::settings::{GivenFlags, display_name};
use super::{
    Config, DiscoveryTls, Flag, GivenValue, ProxyMode, Scope, Settings, discovery_v3, flags,
    grammar,
};
use crate::base::error::Refusal;
use crate::base::http::HttpProxy;
use crate::base::secret::redact;
use crate::base::server_url::ServerUrl;
use crate::base::time::Duration;
use crate::base::url::{Scheme, Url};
use crate::discovery::DiscoveryToken;
use crate::state::entry::redactor::Redactor;

/// The default of `-initial-cluster-token`, which unrelated clusters share.
pub(crate) const DEFAULT_CLUSTER_TOKEN: &str = "etcd-cluster";

/// As in etcd's clustering guide, those that begin with `initial` or `discovery` apply only to the
/// first start.
pub(super) const FLAGS: &[Flag] = &[
    Flag::new(
        "initial-advertise-peer-urls",
        "URLS",
        Grammar::Urls,
        "http://localhost:2380",
        "List of this member's peer URLs to advertise to the other members, separated by commas.",
    )
    .with_scope(Scope::FirstStart),
    Flag::new(
        "initial-cluster",
        "NAME=URL,...",
        Grammar::Members,
        "",
        "List of the members of the cluster, including this one (default: only this one, with its \
         -initial-advertise-peer-urls).",
    )
    .with_scope(Scope::FirstStart),
    Flag::new(
        "initial-cluster-state",
        "STATE",
        Grammar::OneOf(&["new", "existing", "auto"]),
        "new",
        "Initial cluster state: 'new' to form a cluster, 'existing' to join a running cluster to \
         which this member was added, 'auto' to detect which.",
    )
    .with_scope(Scope::FirstStart),
    Flag::new(
        "initial-cluster-token",
        "TOKEN",
        Grammar::Text,
        DEFAULT_CLUSTER_TOKEN,
        "Token that distinguishes this cluster from others with the same member list.",
    )
    .with_scope(Scope::FirstStart),
    Flag::new(
        "initial-cluster-form",
        "FORM",
        Grammar::OneOf(&["unanimous", "majority"]),
        "unanimous",
        "When to form the cluster: 'unanimous' once all listed members have responded, 'majority' \
         without waiting for them.",
    )
    .with_scope(Scope::FirstStart),
    Flag::switch(
        "auto-join",
        "Without usable data, join the running cluster as a learner, in place of this member's old \
         ID. Admit others that do so with the same -initial-cluster-token.",
    ),
    Flag::new(
        "discovery",
        "URL",
        Grammar::Service,
        "",
        "Discovery URL used to form the cluster, instead of -initial-cluster.",
    )
    .with_scope(Scope::FirstStart),
    Flag::new(
        "discovery-fallback",
        "ACTION",
        Grammar::OneOf(&["proxy", "exit"]),
        "proxy",
        "What to do if the discovered cluster is full: 'proxy' to run as a proxy, or 'exit', which \
         is the default with -discovery-endpoints.",
    )
    .with_scope(Scope::FirstStart),
    Flag::text(
        "discovery-proxy",
        "URL",
        "HTTP proxy to use for traffic to the discovery service: [USER:PASSWORD@]HOST:PORT.",
    )
    .with_scope(Scope::FirstStart),
    Flag::file(
        "discovery-ca-file",
        "Path to the trusted CAs for an https discovery service, in PEM (default: those of the \
         system).",
    )
    .with_scope(Scope::FirstStart),
    Flag::new(
        "discovery-srv",
        "DOMAIN",
        Grammar::Domain,
        "",
        "DNS domain whose SRV records list the members, instead of -initial-cluster.",
    )
    .with_scope(Scope::FirstStart),
    Flag::text(
        "discovery-srv-name",
        "NAME",
        "Suffix of the SRV records, if the domain has several clusters: looks up \
         _etcd-server-ssl-NAME and _etcd-server-NAME.",
    )
    .with_scope(Scope::FirstStart),
    Flag::new(
        "discovery-srv-resolver",
        "IP:PORT",
        Grammar::Socket,
        "",
        "DNS server to use for all names, instead of those of the system.",
    )
    .with_scope(Scope::FirstStart),
    Flag::millis(
        "discovery-srv-timeout",
        "60000",
        "Time to wait for missing SRV records, and for targets that do not resolve, in \
         milliseconds.",
    )
    .with_scope(Scope::FirstStart),
];

/// The other flags on which the meaning or the default of a bootstrap flag depends.
const RELATED_FLAGS: [&str; 4] = ["name", "auto-join", "peer-addr", "peer-cert-file"];

/// The bootstrap flags of a [`Config`]. A recording has only their texts, without passwords.
#[derive(Clone, Serialize, Deserialize)]
#[serde(from = "GivenFlags", into = "GivenFlags")]
pub(crate) struct BootstrapFlags {
    /// The texts. A first start saves them, and a later one combines them with its own.
    pub(super) given: Settings,
    /// An error stays here until a first start asks, so a member with data never fails on it.
    parsed: Result<Bootstrap, Refusal>,
    /// `-initial-cluster` as it was given, unless it is empty.
    given_initial_cluster: Option<String>,
    pub(super) discovery_tls: Option<DiscoveryTls>,
    /// `-auto-join`
    pub(super) auto_joins: bool,
    /// `-initial-cluster-token`, if it is given, or `-auto-join` uses its default.
    pub(super) stated_token: Option<String>,
    /// `-initial-cluster-form majority`
    pub(crate) forms_by_majority: bool,
}

impl BootstrapFlags {
    pub(super) fn read(settings: Settings) -> Self {
        let is_bootstrap =
            |flag: &str| flags::find(flag).is_some_and(|it| it.scope == Scope::FirstStart);
        let given = settings.only(|flag| is_bootstrap(flag) || RELATED_FLAGS.contains(&flag));
        let has_initial_cluster = given.non_empty("initial-cluster").is_some();
        let auto_joins = given.is_on("auto-join");
        let has_token = auto_joins || given.given("initial-cluster-token").is_some();
        Self {
            parsed: Bootstrap::read(&given),
            given_initial_cluster: has_initial_cluster.then(|| given.expose("initial-cluster")),
            discovery_tls: DiscoveryTls::read(&given),
            auto_joins,
            stated_token: has_token.then(|| given.value("initial-cluster-token")),
            forms_by_majority: given.value("initial-cluster-form") == "majority",
            given,
        }
    }
}

impl From<GivenFlags> for BootstrapFlags {
    fn from(flags: GivenFlags) -> Self {
        Self::read(Settings { flags, ..Settings::new() })
    }
}

impl From<BootstrapFlags> for GivenFlags {
    fn from(flags: BootstrapFlags) -> Self {
        flags.given.flags
    }
}

/// The parsed values include passwords, so only the redacted texts are printed.
impl fmt::Debug for BootstrapFlags {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self.given.iter()).finish()
    }
}

/// The parsed bootstrap flags: how a new member forms or joins a cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Bootstrap {
    /// Where the list of members comes from.
    pub members: MemberSource,
    /// `-initial-advertise-peer-urls`
    pub advertise_peer_urls: Vec<Url>,
    /// `-initial-cluster-token`
    pub token: String,
    /// `-initial-cluster-form`
    pub form: FormPolicy,
}

/// The source of the member list, and whether to form or join a cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MemberSource {
    /// Form a cluster with the members of this list, which is not parsed yet.
    New(String),
    /// Join the cluster of these members if they have one, or form one with them.
    Auto(String),
    /// Join the cluster of these members.
    Existing(String),
    /// Get the initial cluster from a discovery service.
    Discovery(Discovery),
    /// Look up SRV records.
    Srv(SrvDiscovery),
}

/// The options of discovery through DNS SRV records.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SrvDiscovery {
    /// `-discovery-srv`
    pub domain: String,
    /// `-discovery-srv-name`: which cluster of the domain to look for, if it has several.
    pub service: String,
    /// Whether to form a cluster of the members found, or to join theirs.
    pub state: ClusterState,
    /// `-discovery-srv-timeout`: how long to wait for missing SRV records.
    pub patience: Duration,
}

/// `-initial-cluster-state`
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClusterState {
    /// Form a new cluster.
    New,
    /// Join an existing cluster.
    Existing,
    /// Join the cluster of the members if they have one, or form one.
    Auto,
}

/// The flags of a discovery service.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Discovery {
    /// `-discovery`, or `-discovery-token` with the other flags of v3 discovery.
    pub token: DiscoveryToken,
    /// `-discovery-proxy`
    pub via: Option<HttpProxy>,
    /// `-discovery-fallback`
    pub fallback: Fallback,
}

/// `-discovery-fallback`: what a member does if the cluster is full.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fallback {
    /// Become a proxy of the cluster.
    Proxy,
    /// Refuse to start.
    Exit,
}

/// `-initial-cluster-form`: which members a new member waits for before it forms the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FormPolicy {
    /// Every listed member.
    Unanimous,
    /// None, as in etcd: an election needs a majority anyway.
    Majority,
}

/// The flags that select the source of the member list. At most one may be given.
pub(super) const SOURCE_FLAGS: [&str; 4] =
    ["initial-cluster", "discovery", "discovery-endpoints", "discovery-srv"];

impl Bootstrap {
    pub(super) fn read(settings: &Settings) -> Result<Self, Refusal> {
        for (flag, given) in settings.iter() {
            let Some(known) = flags::find(flag) else { continue };
            check_value(settings, known, given)?;
        }
        check_single_source(settings)?;
        super::auto_join::check(settings)?;
        check_conflict(settings, "initial-advertise-peer-urls", "peer-addr")?;
        let state = match settings.value("initial-cluster-state").as_str() {
            "existing" => ClusterState::Existing,
            "auto" => ClusterState::Auto,
            _ => ClusterState::New,
        };
        let given = |flag: &str| settings.text(flag).map(String::from);
        let list = settings.expose("initial-cluster");
        let members = match (discovery(settings)?, given("discovery-srv")) {
            (Some(_), _) if state == ClusterState::Existing => {
                return Err(discovery_conflict(settings));
            }
            (Some(discovery), _) => MemberSource::Discovery(discovery),
            (None, Some(domain)) => {
                let service = settings.value("discovery-srv-name");
                let patience = settings.millis("discovery-srv-timeout");
                MemberSource::Srv(SrvDiscovery { domain, service, state, patience })
            }
            (None, None) => match state {
                ClusterState::New => MemberSource::New(list),
                ClusterState::Existing => MemberSource::Existing(list),
                ClusterState::Auto => MemberSource::Auto(list),
            },
        };
        let flag = "initial-advertise-peer-urls";
        let advertise_peer_urls = grammar::peer_urls(&settings.expose(flag)).map_err(|cause| {
            flag_error(&format!("-{flag}: {cause}"))
                .hint(format!("its value is {}", settings.value(flag)))
        })?;
        let form = match settings.value("initial-cluster-form").as_str() {
            "majority" => FormPolicy::Majority,
            _ => FormPolicy::Unanimous,
        };
        let token = settings.value("initial-cluster-token");
        Ok(Self { members, advertise_peer_urls, token, form })
    }
}

impl Config {
    /// The bootstrap flags, parsed except for the member list itself.
    ///
    /// # Errors
    /// A value is invalid, or flags are mutually exclusive. The message is etcd's.
    pub fn bootstrap(&self) -> Result<Bootstrap, Refusal> {
        self.bootstrap_flags.parsed.clone()
    }

    /// Changes the given bootstrap flags, and everything that follows from them.
    pub(super) fn change_bootstrap_flags(&mut self, change: impl FnOnce(Settings) -> Settings) {
        let given = change(self.bootstrap_flags.given.clone());
        self.network.choose_peer_source(&given);
        self.bootstrap_flags = BootstrapFlags::read(given);
    }

    /// Drops all passwords, and redacts the discovery token.
    pub(crate) fn redact(&mut self, redactor: &Redactor) {
        self.change_bootstrap_flags(|mut given| {
            given.redact(redactor);
            given
        });
        // The endpoints may contain root's password, and only bootstrap needs them.
        self.endpoints.clear();
    }

    /// `-initial-advertise-peer-urls` without passwords, if it was given. It may be malformed.
    pub(crate) fn given_peer_urls(&self) -> Option<&str> {
        self.bootstrap_flags.given.text("initial-advertise-peer-urls")
    }

    /// Whether `-initial-cluster-state` was given.
    pub(crate) fn has_initial_cluster_state(&self) -> bool {
        self.bootstrap_flags.given.text("initial-cluster-state").is_some()
    }

    /// `-initial-cluster`, if it was given and is not empty. It may be malformed, and may contain
    /// passwords, so it must never appear in a message.
    pub(crate) fn given_initial_cluster(&self) -> Option<&str> {
        self.bootstrap_flags.given_initial_cluster.as_deref()
    }

    /// Configures a member that adds itself to a running cluster (`quorate join`). `endpoints` is a
    /// comma-separated list of that cluster's client URLs. With `replaces`, the member replaces a
    /// listed member that has lost its data. A member that already has data simply restarts.
    ///
    /// # Errors
    /// There is no endpoint, or one is not a URL.
    pub fn joining(mut self, endpoints: &str, replaces: bool) -> Result<Self, Refusal> {
        let remedy = "specify client URLs of running members: -endpoints http://10.0.1.10:2379";
        if endpoints.trim().is_empty() {
            return Err(flag_error("-endpoints is missing").hint(remedy));
        }
        self.endpoints = grammar::urls(endpoints)
            .map_err(|cause| flag_error(&format!("-endpoints: {cause}")).hint(remedy))?;
        // A member's usual flags lead to the founders, but only the cluster knows its members.
        let is_kept = |flag: &str| match flag {
            "initial-cluster" | "initial-cluster-form" => false,
            // It also resolves the host names of the peers.
            "discovery-srv-resolver" => true,
            _ => !flag.starts_with("discovery"),
        };
        self.change_bootstrap_flags(|given| {
            given.only(is_kept).flag("initial-cluster-state", "existing")
        });
        self.replaces = replaces;
        Ok(self)
    }

    /// Makes a [joining](Self::joining) member log in at its endpoints as `NAME:PASSWORD`.
    ///
    /// # Errors
    /// The password is missing, or an endpoint cannot have a user.
    pub fn joining_as(mut self, user: &str) -> Result<Self, Refusal> {
        let (name, password) = user.split_once(':').ok_or_else(|| {
            flag_error("-user has no password").hint("use the form NAME:PASSWORD")
        })?;
        let [name, password] = [name, password].map(|it| utf8_percent_encode(it, NON_ALPHANUMERIC));
        for endpoint in &mut self.endpoints {
            let plain = endpoint.without_userinfo();
            let url = Url::parse(&plain.replacen("://", &format!("://{name}:{password}@"), 1));
            *endpoint = url.ok().filter(|_| endpoint.socket_path().is_none()).ok_or_else(|| {
                flag_error(&format!("-user cannot be used with {plain}"))
                    .hint("use an http or https URL in -endpoints")
            })?;
        }
        Ok(self)
    }

    /// The given flags that are ignored because the data directory already holds a member.
    pub(crate) fn ignored_with_data(&self) -> impl Iterator<Item = &'static str> {
        let first_start = |flag: &str| {
            let flag = flags::find(flag).filter(|flag| flag.scope == Scope::FirstStart)?;
            let ignored = flag.is_ignored_with_data() || self.resolver.is_none();
            // `-auto-join` needs the token at every start, and the founders after a failure.
            (ignored && self.auto_join_token().is_none()).then_some(flag.name)
        };
        let proxy = (self.proxying.mode != ProxyMode::Off).then_some("proxy");
        self.bootstrap_flags
            .given
            .iter()
            .filter_map(move |(flag, _)| first_start(flag))
            .chain(proxy)
    }
}

/// Reads the flags of a discovery service, if the settings name one.
fn discovery(settings: &Settings) -> Result<Option<Discovery>, Refusal> {
    let token = match (discovery_v3::token(settings)?, settings.given("discovery")) {
        (Some(token), _) => token,
        (None, Some(_)) => DiscoveryToken::parse(&settings.expose("discovery"))
            .map_err(|cause| flag_error(&format!("-discovery: {cause}")))?,
        (None, None) => return Ok(None),
    };
    let proxy = settings.expose("discovery-proxy");
    let via = if proxy.is_empty() { None } else { Some(parse_proxy(&proxy)?) };
    let fallback = match settings.value("discovery-fallback").as_str() {
        "exit" => Fallback::Exit,
        _ => Fallback::Proxy,
    };
    Ok(Some(Discovery { token, via, fallback }))
}

/// Parses `-discovery-proxy`. As in etcd, the default scheme is http.
fn parse_proxy(text: &str) -> Result<HttpProxy, Refusal> {
    let url = if text.contains("://") { text.into() } else { format!("http://{text}") };
    let invalid = |cause: &str| {
        Refusal::new(format!("invalid proxy address {:?}: {cause}", redact(text)))
            .hint("-discovery-proxy takes an HTTP proxy: [http://][USER:PASSWORD@]HOST:PORT")
    };
    let address = ServerUrl::parse(&url).and_then(|(server, _)| server.require_tcp());
    let address = address.map_err(|cause| invalid(&cause))?;
    if address.scheme == Scheme::Https {
        return Err(invalid("only proxies with plain HTTP are supported"));
    }
    let ServerUrl { host, port, credentials, .. } = address;
    Ok(HttpProxy { host, port, credentials })
}

fn check_single_source(settings: &Settings) -> Result<(), Refusal> {
    let given: Vec<(&str, &GivenValue)> =
        SOURCE_FLAGS.iter().filter_map(|flag| Some((*flag, settings.given(flag)?))).collect();
    if given.len() < 2 {
        return Ok(());
    }
    // etcd's message has the fourth flag only since 3.6.
    let v3 = settings.given("discovery-endpoints").map_or("", |_| ", \"discovery-endpoints\"");
    let refusal = flag_error(&format!(
        "multiple discovery or bootstrap flags are set. Choose one of \"initial-cluster\", \
         \"discovery\"{v3} or \"discovery-srv\""
    ));
    let both = given
        .iter()
        .map(|(flag, given)| format!("{} is {}", display_name(flag, given.source), given.text));
    Err(refusal
        .hint(both.collect::<Vec<_>>().join("; "))
        .hint("keep the setting that this cluster should use, and remove the others"))
}

fn discovery_conflict(settings: &Settings) -> Refusal {
    let (flag, remove) = match settings.given("discovery") {
        Some(_) => ("discovery", "-discovery"),
        None => ("discovery-endpoints", "-discovery-endpoints and -discovery-token"),
    };
    Refusal::new("discovery URL should not be set when joining existing initial cluster")
        .hint(format!("-{flag} is {}; -initial-cluster-state is existing", settings.value(flag)))
        .hint(format!(
            "a discovery token only forms new clusters; to join a running cluster, list its \
             members in -initial-cluster and remove {remove}"
        ))
}
