//! A deployment: the machines, DNS records and flags with which an operator follows the Clustering
//! Guide. Its shape comes from the option `shape_seed`; 0 gives the guide's own examples.

mod flags;
mod machine;
mod zone;

use std::ops::Range;

pub(crate) use flags::Flags;
pub(crate) use machine::Machine;

use crate::options::Options;
use crate::rng::{RngStream, SimRng};

const TOKEN: &str = "6c007a14875d53d9bf0ef5a6fc0257c817f0fb83";

/// `-auto-replace-after` in a scaling group.
pub(crate) const REPLACE_AFTER_MS: u64 = 5000;

/// The names and ports at which the front end of a discovery service responds.
pub(crate) const SERVICE_PORTS: [(&str, u16); 3] =
    [("myetcd.local", 2379), ("discovery.etcd.io", 443), ("proxy.example.com", 3128)];

/// Where the founders come from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Source {
    /// `-initial-cluster`
    List,
    /// `-discovery-srv`
    Srv,
    /// `-discovery`, and `-discovery-proxy` if only that can reach the service.
    V2 { origin: String, path: String, is_behind_proxy: bool },
    /// `-discovery-endpoints`
    V3 { endpoints: String },
}

/// The choices of a shape. The first of each is the guide's.
struct Shape(Option<SimRng>);

impl Shape {
    fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        self.0.as_mut().map_or(choices[0], |rng| rng.pick(choices))
    }

    fn one_in(&mut self, count: u64) -> bool {
        self.0.as_mut().is_some_and(|rng| rng.below(count) == 0)
    }
}

/// The hosts after those of the founders.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Spare {
    Proxy,
    /// Uses the discovery token too, although that has no place for it.
    Surplus,
    /// Tries the guide's error cases.
    Stranger,
    /// A cluster of one member that stores the discovery token.
    Service,
    /// This host and the next one are for added members.
    Newcomer,
}

/// All that the operator has prepared.
#[derive(Debug)]
pub(crate) struct Deployment {
    pub(crate) options: Options,
    pub(crate) source: Source,
    /// One for each host.
    pub(crate) machines: Vec<Machine>,
    /// `-initial-cluster-token`, unless it has its default.
    pub(crate) cluster_token: Option<&'static str>,
    /// `-discovery-srv-name`
    srv_name: Option<&'static str>,
    /// Whether the zone also has SRV records that must be ignored.
    pub(crate) has_decoys: bool,
}

impl Deployment {
    pub(crate) fn new(options: &Options) -> Self {
        let options = options.clone().normalized();
        let seed = options.shape_seed;
        let shape = &mut Shape((seed > 0).then(|| SimRng::new(seed, RngStream::Shape)));
        let shares_machines = shape.one_in(4);
        let machine = |host| Machine::draw(host, shares_machines, &options, shape);
        let mut deployment = Self {
            machines: (0..options.hosts()).map(machine).collect(),
            source: Source::List,
            // With the default token, `-auto-join` also requires the cluster to match the list.
            cluster_token: (!shape.one_in(3) || options.auto_join > 0).then_some("etcd-cluster-1"),
            srv_name: shape.one_in(4).then_some("blue"),
            has_decoys: shape.one_in(2),
            options,
        };
        // The error cases change single flags of the guide's command.
        let host = deployment.host(Spare::Stranger);
        deployment.machines[host] =
            Machine::draw(host, false, &deployment.options, &mut Shape(None));
        deployment.source = deployment.draw_source(shape);
        deployment
    }

    fn draw_source(&self, shape: &mut Shape) -> Source {
        let options = &self.options;
        if options.discovery == 0 {
            return if options.srv > 0 { Source::Srv } else { Source::List };
        }
        let has_front_end = options.real_service != 1;
        let real = &self.machines[self.host(Spare::Service)].client_url;
        let own = if has_front_end { "http://myetcd.local:2379" } else { real };
        if options.discovery_v3 > 0 {
            return Source::V3 {
                endpoints: format!("{}{own}", shape.pick(&["", "gone.local:2379,"])),
            };
        }
        let services = [
            (own, "/v2/keys/discovery", false),
            ("https://discovery.etcd.io", "", false),
            ("http://discovery.internal", "", true),
        ];
        let (origin, directory, is_behind_proxy) =
            if has_front_end { shape.pick(&services) } else { services[0] };
        Source::V2 {
            origin: origin.to_owned(),
            path: format!("{directory}/{TOKEN}"),
            is_behind_proxy,
        }
    }

    /// The hosts that are meant to form the cluster.
    pub(crate) const fn founders(&self) -> Range<usize> {
        0..self.options.members as usize
    }

    pub(crate) const fn host(&self, spare: Spare) -> usize {
        self.founders().end + spare as usize
    }

    /// The token that the founders share.
    pub(crate) fn token(&self) -> String {
        match &self.source {
            Source::List | Source::Srv => self.cluster_token.unwrap_or("etcd-cluster").to_owned(),
            Source::V2 { origin, path, .. } => format!("{origin}{path}"),
            Source::V3 { .. } => TOKEN.to_owned(),
        }
    }

    /// The path or key prefix of the token in its discovery service.
    pub(crate) fn token_path(&self) -> String {
        match &self.source {
            Source::V2 { path, .. } => path.clone(),
            _ => format!("/_etcd/registry/{TOKEN}"),
        }
    }

    /// The value of `-initial-cluster` for these hosts.
    pub(crate) fn list(&self, hosts: impl IntoIterator<Item = usize>) -> String {
        let pairs = hosts.into_iter().flat_map(|host| {
            let Machine { name, peer_urls, .. } = &self.machines[host];
            peer_urls.iter().map(move |url| format!("{name}={url}"))
        });
        Vec::from_iter(pairs).join(",")
    }

    /// The flags of a founder. With a discovery service, it may turn out to be a surplus member.
    pub(crate) fn founder_flags(&self, host: usize) -> Flags {
        let flags = self.with_source(self.member_flags(host));
        match (&self.source, self.options.extra) {
            (Source::List | Source::Srv, _) => flags.with("initial-cluster-state", "new"),
            // Each protocol has the other fallback as its default.
            (Source::V2 { .. }, 2) => flags.with("discovery-fallback", "exit"),
            (Source::V3 { .. }, 1) => flags.with("discovery-fallback", "proxy"),
            _ => flags,
        }
    }

    /// The flags with which a host joins. `members` includes it.
    pub(crate) fn joiner_flags(&self, host: usize, members: &[usize]) -> Flags {
        let state = if self.options.auto_join > 0 { "new" } else { "existing" };
        let flags = self.member_flags(host).with("initial-cluster-state", state);
        match self.source {
            Source::Srv => self.with_source(flags),
            _ => flags.with("initial-cluster", self.list(members.iter().copied())),
        }
    }

    pub(crate) fn proxy_flags(&self) -> Flags {
        let mode = if self.options.proxy == 2 { "readonly" } else { "on" };
        self.with_source(self.machines[self.host(Spare::Proxy)].flags.clone()).with("proxy", mode)
    }

    fn member_flags(&self, host: usize) -> Flags {
        (self.machines[host].flags.clone())
            .with_optional("initial-cluster-token", self.cluster_token)
            .with_optional("auto-join", (self.options.auto_join > 0).then_some("true"))
            .with_optional(
                "auto-replace-after",
                (self.options.scaling > 0).then_some(&*format!("{REPLACE_AFTER_MS}ms")),
            )
    }

    fn with_source(&self, flags: Flags) -> Flags {
        let has_login = self.options.discovery_login_calls > 0;
        match &self.source {
            Source::List => flags.with("initial-cluster", self.list(self.founders())),
            Source::Srv => flags
                .with("discovery-srv", "example.com")
                .with_optional("discovery-srv-name", self.srv_name),
            Source::V2 { is_behind_proxy, .. } => {
                flags.with("discovery", self.token()).with_optional(
                    "discovery-proxy",
                    is_behind_proxy.then_some("proxy.example.com:3128"),
                )
            }
            Source::V3 { endpoints } => flags
                .with("discovery-token", TOKEN)
                .with("discovery-endpoints", endpoints)
                .with_optional("discovery-user", has_login.then_some("member:password")),
        }
    }
}
