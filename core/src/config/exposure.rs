//! The settings that control which APIs the client port serves, and to which clients.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::grammar::{self, Grammar};
use super::refusals::flag_error;
use super::{Flag, Settings};
use crate::base::error::Refusal;
use crate::base::http::gate::OriginPolicy;
use crate::base::url::Url;

pub(super) const FLAGS: &[Flag] = &[
    Flag::new(
        "cors",
        "ORIGINS",
        Grammar::Origins,
        "",
        "List of origins whose web pages may read and write (CORS), separated by commas, or '*' \
         for all. By default, writes from web pages are refused.",
    ),
    Flag::new(
        "host-whitelist",
        "NAMES",
        Grammar::Text,
        "",
        "List of host names that requests without TLS may use, separated by commas, or '*' for \
         all. By default, a browser on this machine must use an address, localhost or a host of \
         this member's client URLs.",
    ),
    Flag::switch_on(
        "status-page",
        "Show browsers the state of the cluster at / of the client port.",
    ),
    Flag::switch_on(
        "enable-v2",
        "Serve /v2/keys. Unless this flag is given, they are served only to root while only the \
         v3 API has authentication on.",
    ),
    Flag::new(
        "v2-deprecation",
        "STAGE",
        Grammar::OneOf(&[
            "not-yet",
            "write-only",
            "write-only-skip-check",
            "write-only-drop-data",
            "gone",
        ]),
        "not-yet",
        "Any stage but 'not-yet', such as 'write-only', means -enable-v2=false. No stage deletes v2 keys.",
    ),
    Flag::switch_on(
        "enable-grpc-gateway",
        "Serve the v3 API as JSON. 'quorate ctl --api 3' needs it.",
    ),
];

/// The APIs that the client port serves, and to which clients.
/// [`api::exposure`](crate::api::exposure) enforces it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Exposure {
    pub(crate) v2_keys: V2Keys,
    pub(crate) gateway: bool,
    /// `-status-page`: whether browsers get the status page.
    pub status_page: bool,
    /// The address that a proxy lists in place of the members.
    pub(crate) proxy_address: Option<String>,
    certificates_name_users: bool,
    http_urls: Vec<Url>,
}

/// Whether `/v2/keys` is served.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum V2Keys {
    Off,
    /// No flag is set. While only v3 has auth on, the keys are served only to root.
    Default,
    On,
}

impl Exposure {
    /// Whether a client certificate's common name identifies a user. As in etcd, this needs
    /// `-client-cert-auth`. Under the other flags that require a certificate, it names no user.
    pub const fn certificates_name_users(&self) -> bool {
        self.certificates_name_users
    }

    /// `-listen-client-http-urls`. If there are any, they serve all HTTP requests, and the client
    /// URLs serve only gRPC.
    pub fn http_urls(&self) -> &[Url] {
        &self.http_urls
    }

    pub(super) fn read(settings: &Settings) -> Self {
        let v2_keys = match settings.given("enable-v2") {
            _ if is_v2_deprecated(settings) || !settings.is_on("enable-v2") => V2Keys::Off,
            Some(_) => V2Keys::On,
            None => V2Keys::Default,
        };
        Self {
            v2_keys,
            gateway: settings.is_on("enable-grpc-gateway"),
            status_page: settings.is_on("status-page"),
            proxy_address: None,
            http_urls: settings.urls("listen-client-http-urls"),
            certificates_name_users: settings.is_on("client-cert-auth")
                || !settings.value("ca-file").is_empty(),
        }
    }
}

impl Default for Exposure {
    fn default() -> Self {
        Self::read(&Settings::new())
    }
}

/// The flags with the URLs under which clients know this member.
const OWN_URL_FLAGS: [&str; 4] = [
    "advertise-client-urls",
    "listen-client-urls",
    "listen-client-http-urls",
    "listen-metrics-urls",
];

/// Reads `-cors` and `-host-whitelist`.
pub(super) fn origin_policy(settings: &Settings) -> OriginPolicy {
    let items = |flag| grammar::list(&settings.value(flag)).map(String::from).collect();
    let own_urls = OWN_URL_FLAGS.iter().flat_map(|flag| settings.urls(flag));
    OriginPolicy {
        origins: items("cors"),
        hosts: items("host-whitelist"),
        own_hosts: own_urls.map(|url| url.host().into()).collect(),
    }
}

fn is_v2_deprecated(settings: &Settings) -> bool {
    settings.value("v2-deprecation") != "not-yet"
}

/// Refuses settings that both enable and disable the v2 keys, with etcd's message.
pub(super) fn check(settings: &Settings) -> Result<(), Refusal> {
    let is_requested = settings.given("enable-v2").is_some() && settings.is_on("enable-v2");
    if !(is_requested && is_v2_deprecated(settings)) {
        return Ok(());
    }
    let stage = settings.value("v2-deprecation");
    Err(flag_error(&format!("--enable-v2 and --v2-deprecation={stage} are mutually exclusive"))
        .hint("remove -v2-deprecation to serve the v2 keys, or -enable-v2 to turn them off"))
}
