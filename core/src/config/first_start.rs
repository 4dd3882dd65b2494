//! The flags for the first start of a member.
//!
//! They are kept as they were given, and read only if the data directory is empty. A member with
//! data ignores them, even if they have become malformed.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::refusals::{advertised_twice, judge, verifying};
use super::settings::written;
use super::{Config, Given, Mode, Scope, Settings, flags, grammar};
use crate::base::error::Refusal;
use crate::base::http::Via;
use crate::base::place::Place;
use crate::base::secret::redact;
use crate::base::time::Duration;
use crate::base::url::{Scheme, Url};
use crate::discovery::Token;

/// How a new member gets into a cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Bootstrap {
    /// Where the list of members comes from.
    pub members: Members,
    /// `-initial-advertise-peer-urls`
    pub advertise_peer_urls: Vec<Url>,
    /// `-initial-cluster-token`
    pub token: String,
    /// `-initial-cluster-form`
    pub form: Form,
}

/// Where the member list comes from, and whether its members form a cluster or have one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Members {
    /// Form a cluster with the members of this list, which is not parsed yet.
    New(String),
    /// Join the cluster of these members if they have one, or form one with them.
    Auto(String),
    /// Join the cluster of these members.
    Existing(String),
    /// Ask a discovery service.
    Discovery(Discovery),
    /// Look up SRV records.
    Srv(Srv),
}

/// What to look up in DNS, and what to do with the members found.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Srv {
    /// `-discovery-srv`
    pub domain: String,
    /// `-discovery-srv-name`: which cluster of the domain to look for, if it has several.
    pub service: String,
    /// Whether the members found form a cluster or have one.
    pub state: State,
    /// `-discovery-srv-timeout`: how long to wait for an incomplete list to become complete.
    pub patience: Duration,
}

/// `-initial-cluster-state`
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum State {
    /// The members form a cluster.
    New,
    /// The members have a cluster. Join it.
    Existing,
    /// Join the cluster of the members if they have one, or form one.
    Auto,
}

/// `-discovery` and the flags that belong to it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Discovery {
    /// `-discovery`
    pub token: Token,
    /// `-discovery-proxy`
    pub via: Option<Via>,
    /// `-discovery-fallback`
    pub fallback: Fallback,
}

/// `-discovery-fallback`: what a member does if the cluster is full.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fallback {
    /// It becomes a proxy of the cluster.
    Proxy,
    /// It refuses to start.
    Exit,
}

/// `-initial-cluster-form`: which members a new member waits for before it forms the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Form {
    /// Every listed member.
    Unanimous,
    /// None: elections need a majority anyway. etcd's rule.
    Majority,
}

/// The flags that say where the member list comes from. At most one may be given.
const SOURCES: [&str; 3] = ["initial-cluster", "discovery", "discovery-srv"];

impl Config {
    /// Reads the flags for the first start. The member list itself is not parsed here.
    ///
    /// # Errors
    /// An invalid value, or flags that exclude each other. The refusal has the words of etcd.
    pub fn bootstrap(&self) -> Result<Bootstrap, Refusal> {
        let settings = &self.first_start;
        for (flag, given) in settings.iter() {
            let Some(known) = flags::find(flag) else { continue };
            judge(settings, known, given)?;
        }
        refuse_several(settings)?;
        if let Some(refusal) = advertised_twice(settings) {
            return Err(refusal);
        }
        let state = match settings.value("initial-cluster-state").as_str() {
            "existing" => State::Existing,
            "auto" => State::Auto,
            _ => State::New,
        };
        let given = |flag: &str| settings.text(flag).map(String::from);
        let list = settings.expose("initial-cluster");
        let patience = grammar::number(&settings.value("discovery-srv-timeout"));
        let patience = Duration::from_millis(patience.unwrap_or_default());
        let members = match (given("discovery"), given("discovery-srv")) {
            (Some(url), _) if state == State::Existing => return Err(discovery_of_existing(&url)),
            (Some(_), _) => Members::Discovery(discovery(settings)?),
            (None, Some(domain)) => {
                let service = settings.value("discovery-srv-name");
                Members::Srv(Srv { domain, service, state, patience })
            }
            (None, None) => match state {
                State::New => Members::New(list),
                State::Existing => Members::Existing(list),
                State::Auto => Members::Auto(list),
            },
        };
        let flag = "initial-advertise-peer-urls";
        let advertise_peer_urls = grammar::urls(&settings.expose(flag)).map_err(|cause| {
            verifying(&format!("-{flag}: {cause}"))
                .hint(format!("its value is {}", settings.value(flag)))
        })?;
        let form = match settings.value("initial-cluster-form").as_str() {
            "majority" => Form::Majority,
            _ => Form::Unanimous,
        };
        Ok(Bootstrap {
            members,
            advertise_peer_urls,
            token: settings.value("initial-cluster-token"),
            form,
        })
    }

    /// The same configuration, for a member that adds itself to a running cluster. `endpoints` has
    /// client URLs of that cluster, separated by commas. A member with data continues from it. With
    /// `replaces`, a member without data replaces the listed member that has lost its data.
    ///
    /// # Errors
    /// There is no endpoint, or one is not a URL.
    pub fn joining(mut self, endpoints: &str, replaces: bool) -> Result<Self, Refusal> {
        let remedy = "give client URLs of running members: -endpoints http://10.0.1.10:2379";
        self.endpoints = grammar::urls(endpoints)
            .map_err(|cause| verifying(&format!("-endpoints: {cause}")).hint(remedy))?;
        if self.endpoints.is_empty() {
            return Err(verifying("-endpoints is missing").hint(remedy));
        }
        self.first_start = self.first_start.flag("initial-cluster-state", "existing");
        self.replaces = replaces;
        Ok(self)
    }

    /// The given flags that are ignored because the data directory already holds a member.
    pub fn ignored_with_data(&self) -> impl Iterator<Item = &'static str> {
        let first_start = |flag: &str| {
            let flag = flags::find(flag).filter(|flag| flag.scope == Scope::FirstStart)?;
            let ignored = flag.is_ignored_with_data() || self.resolver.is_none();
            ignored.then_some(flag.name)
        };
        let proxy = (self.proxying.mode != Mode::Off).then_some("proxy");
        self.first_start.iter().filter_map(move |(flag, _)| first_start(flag)).chain(proxy)
    }
}

fn discovery(settings: &Settings) -> Result<Discovery, Refusal> {
    // Like every value, it was checked before.
    let token = Token::parse(&settings.expose("discovery"))
        .map_err(|cause| verifying(&format!("-discovery: {cause}")))?;
    let proxy = settings.expose("discovery-proxy");
    let via = if proxy.is_empty() { None } else { Some(via(&proxy)?) };
    let fallback = match settings.value("discovery-fallback").as_str() {
        "exit" => Fallback::Exit,
        _ => Fallback::Proxy,
    };
    Ok(Discovery { token, via, fallback })
}

/// Parses `-discovery-proxy`. As in etcd, the default scheme is http.
fn via(text: &str) -> Result<Via, Refusal> {
    let url = if text.contains("://") { text.into() } else { format!("http://{text}") };
    let invalid = |cause: &str| {
        Refusal::new(format!("invalid proxy address {:?}: {cause}", redact(text)))
            .hint("-discovery-proxy takes an HTTP proxy: [http://][USER:PASSWORD@]HOST:PORT")
    };
    let (place, _) = Place::parse(&url).map_err(|cause| invalid(&cause))?;
    if place.scheme == Scheme::Https {
        return Err(invalid("only proxies with plain HTTP are supported"));
    }
    let Place { host, port, credentials, .. } = place;
    Ok(Via { host, port, credentials })
}

fn refuse_several(settings: &Settings) -> Result<(), Refusal> {
    let given: Vec<(&str, &Given)> =
        SOURCES.iter().filter_map(|flag| Some((*flag, settings.given(flag)?))).collect();
    if given.len() < 2 {
        return Ok(());
    }
    let refusal = verifying(
        "multiple discovery or bootstrap flags are set. Choose one of \"initial-cluster\", \
         \"discovery\" or \"discovery-srv\"",
    );
    let both = given
        .iter()
        .map(|(flag, given)| format!("{} is {}", written(flag, given.source), given.text));
    Err(refusal
        .hint(both.collect::<Vec<_>>().join("; "))
        .hint("keep the setting that this cluster should use, and remove the others"))
}

fn discovery_of_existing(url: &str) -> Refusal {
    Refusal::new("discovery URL should not be set when joining existing initial cluster")
        .hint(format!("-discovery is {url}; -initial-cluster-state is existing"))
        .hint(
            "a discovery token only forms new clusters; to join a running cluster, list its \
             members in -initial-cluster and remove -discovery",
        )
}
