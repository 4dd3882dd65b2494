//! Maps the recorded etcd scenarios that need a discovery service or a proxy to the tests that
//! cover them. "The guide" is etcd's Clustering Guide.

/// The scenario's title, the covering test, and the reason if Quorate differs from etcd.
type Coverage = (&'static str, &'static str, Option<&'static str>);

const GUIDE_WORDING: Option<&str> = Some("the words are the guide's");
const NO_PANIC: Option<&str> = Some("an invalid size gets a clear error; etcd panics");
const INVALID_URL: Option<&str> = Some(
    "an unusable URL is refused at once with its cause; etcd retries forever, or omits the cause",
);
const REFUSED_BEFORE_REGISTERING: Option<&str> = Some(
    "it is told before this member registers, so that the first one of that name is not harmed",
);

/// The coverage of each scenario.
pub(crate) const DISCOVERY: &[Coverage] = &[
    ("first of three: waits", "cluster_forms_through_a_discovery_token", None),
    ("infra0 complete log", "cluster_forms_through_a_discovery_token", None),
    ("infra2 (third) log", "cluster_forms_through_a_discovery_token", None),
    (
        "guide: -discovery-fallback exit",
        "extra_member_is_refused_when_the_cluster_is_full",
        GUIDE_WORDING,
    ),
    (
        "guide: fallback proxy (default)",
        "extra_discovery_member_falls_back_to_proxy_permanently",
        None,
    ),
    (
        "proxy restarted with the same flags",
        "extra_discovery_member_falls_back_to_proxy_permanently",
        None,
    ),
    (
        "restart on the proxy data dir with -proxy off and -initial-cluster",
        "proxy_data_dir_overrides_the_bootstrap_flags",
        None,
    ),
    ("-proxy on with -discovery", "proxy_uses_a_discovery_token_without_registering", None),
    (
        "wiped member re-runs with the same token (same URLs; cluster is up)",
        "registered_member_is_refused_after_losing_its_data_dir",
        None,
    ),
    ("same, all members down", "registered_member_is_refused_after_losing_its_data_dir", None),
    (
        "duplicate ID: registered, data lost, not yet full",
        "registered_member_is_refused_after_losing_its_data_dir",
        None,
    ),
    ("duplicate name: second", "conflicting_or_invalid_registrations_are_refused", None),
    (
        "duplicate name: first",
        "conflicting_or_invalid_registrations_are_refused",
        REFUSED_BEFORE_REGISTERING,
    ),
    (
        "another registration has the same URL",
        "conflicting_or_invalid_registrations_are_refused",
        None,
    ),
    (
        "another registration has a junk value",
        "conflicting_or_invalid_registrations_are_refused",
        Some("the words are etcd's without what it puts around them; the hints show the value"),
    ),
    (
        "guide: missing size key (token dir exists)",
        "token_without_a_valid_size_is_refused",
        GUIDE_WORDING,
    ),
    ("token does not exist", "token_without_a_valid_size_is_refused", GUIDE_WORDING),
    ("size 'abc'", "token_without_a_valid_size_is_refused", None),
    ("size ''", "token_without_a_valid_size_is_refused", None),
    ("size '0'", "token_without_a_valid_size_is_refused", NO_PANIC),
    ("size '-1'", "token_without_a_valid_size_is_refused", NO_PANIC),
    ("size '3.5'", "token_without_a_valid_size_is_refused", None),
    ("size ' 3'", "token_without_a_valid_size_is_refused", None),
    ("size '1'", "different_discovery_urls_give_different_cluster_ids", None),
    ("discovery endpoint is HTML", "token_without_a_valid_size_is_refused", None),
    ("discovery endpoint always 503", "member_waits_for_an_unavailable_discovery_service", None),
    (
        "discovery endpoint refuses connections (7.5 s)",
        "member_waits_for_an_unavailable_discovery_service",
        None,
    ),
    ("discovery host does not resolve", "member_waits_for_an_unavailable_discovery_service", None),
    (
        "discovery endpoint accepts but never answers (8 s)",
        "failures_are_reported_and_retried_with_backoff",
        Some("silence is waited out as every other failure; etcd ends"),
    ),
    ("discovery URL 'foo'", "discovery_urls_have_a_host_and_may_have_a_path", INVALID_URL),
    ("discovery URL 'http://'", "discovery_urls_have_a_host_and_may_have_a_path", INVALID_URL),
    ("discovery URL 'http://%zz'", "invalid_server_url_error_names_the_cause", INVALID_URL),
    (
        "discovery URL 'ftp://127.0.2.1:21501/v2/keys/discovery/x'",
        "invalid_server_url_error_names_the_cause",
        INVALID_URL,
    ),
    (
        "discovery URL '127.0.2.1:21501/v2/keys/discovery/x'",
        "invalid_server_url_error_names_the_cause",
        INVALID_URL,
    ),
    ("discovery URL 'http://127.0.2.1:21501'", "token_without_a_valid_size_is_refused", None),
    ("discovery URL 'http://127.0.2.1:21501/'", "token_without_a_valid_size_is_refused", None),
    ("discovery URL ':'", "invalid_server_url_error_names_the_cause", INVALID_URL),
    (
        "discovery URL 'http://127.0.2.1:21501/v2/keys/discovery/dup/'",
        "different_discovery_urls_give_different_cluster_ids",
        None,
    ),
    (
        "discovery URL 'https://127.0.2.1:21501/v2/keys/discovery/x'",
        "member_waits_for_an_unavailable_discovery_service",
        None,
    ),
    ("ETCD_DISCOVERY and ETCD_DISCOVERY_PROXY", "discovery_works_through_an_http_proxy", None),
    ("-discovery-proxy without scheme", "discovery_works_through_an_http_proxy", None),
    ("-discovery-proxy down", "failures_are_reported_and_retried_with_backoff", None),
    (
        "-discovery-proxy malformed",
        "discovery_works_through_an_http_proxy",
        Some("the words are etcd's without what it puts around them"),
    ),
    ("http_proxy environment is used?", "cluster_forms_through_a_discovery_token", None),
    (
        "full by foreign registrations",
        "extra_member_is_refused_when_the_cluster_is_full",
        GUIDE_WORDING,
    ),
    ("same with -discovery (may fall back)", "discovery_works_through_an_http_proxy", None),
    ("same with -proxy on", "proxy_without_endpoints_returns_503_and_retries", None),
];
