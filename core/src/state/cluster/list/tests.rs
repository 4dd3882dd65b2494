use std::vec;

use proptest::prelude::*;

use super::*;

fn list(text: &str) -> InitialCluster {
    InitialCluster::parse(text).unwrap()
}

fn urls(text: &str) -> Vec<Url> {
    Url::parse_list(text).unwrap()
}

/// The `-initial-cluster` example of etcd's Clustering Guide ("the guide" in the test names).
const EXAMPLE_CLUSTER: &str =
    "infra0=http://10.0.1.10:2380,infra1=http://10.0.1.11:2380,infra2=http://10.0.1.12:2380";

#[test]
fn initial_cluster_is_parsed_like_etcd() {
    let table = [
        (",a=http://h:1,,b=http://h:2,", "a=http://h:1,b=http://h:2"),
        ("b=http://h:2,a=http://h:3,b=http://h:1", "a=http://h:3,b=http://h:1,b=http://h:2"),
        ("a= http://h:1 ", "a=http://h:1"),
        ("a=http://h:1, b=http://h:2", " b=http://h:2,a=http://h:1"),
        ("a%62=http://h:1", "a%62=http://h:1"),
        ("=http://h:1", "=http://h:1"),
        ("", ""),
    ];
    for (text, printed) in table {
        assert_eq!(list(text).to_string(), printed, "{text}");
    }
}

#[test]
fn malformed_pairs_are_refused_with_etcd_messages() {
    let table = [
        ("a", "URL scheme must be http or https: "),
        ("a=", "URL scheme must be http or https: "),
        ("=", "URL scheme must be http or https: "),
        ("a=foo", "URL scheme must be http or https: foo"),
        ("a=http://h:1,http://h:2", "URL scheme must be http or https: "),
        ("a=http://h:1/", "URL must not contain a path: http://h:1/"),
        ("a=http://h", "URL address does not have the form \"host:port\": http://h"),
        ("a=1.2.3.4:5", "parse \"1.2.3.4:5\": first path segment in URL cannot contain colon"),
    ];
    for (text, cause) in table {
        let refusal = InitialCluster::parse(text).unwrap_err();
        assert_eq!(refusal.message, format!("error setting up initial cluster: {cause}"));
        assert!(!refusal.hints.is_empty(), "{text}");
    }
}

#[test]
fn unlisted_member_is_refused_with_the_guide_message() {
    let refusal =
        list("infra0=http://10.0.1.10:2380").check("infra1", "t").unwrap_err().into_refusal();
    assert_eq!(refusal.message, "infra1 not listed in the initial cluster config");
    assert!(refusal.hints[0].contains("infra1") && refusal.hints[0].contains("infra0"));
    let refusal = list("A=http://h:1").check("a", "t").unwrap_err().into_refusal();
    assert!(refusal.hints.iter().any(|hint| hint.contains("case or spaces")), "{refusal:?}");
}

#[test]
fn member_without_a_name_is_refused() {
    let refusal = list("a=http://h:1,=http://h:2").check("a", "t").unwrap_err().into_refusal();
    assert!(refusal.message.ends_with("a member has no name: =http://h:2"), "{refusal:?}");
}

#[test]
fn duplicate_urls_are_refused() {
    let refusal = list("a=http://h:1,b=http://h:1").check("a", "t").unwrap_err().into_refusal();
    assert_eq!(refusal.message, "initial cluster a=http://h:1,b=http://h:1 has duplicate url");
    assert!(refusal.hints[0].contains("a and b"), "{refusal:?}");
    let refusal = list("a=http://h:1,a=http://h:1").check("a", "t").unwrap_err().into_refusal();
    assert!(refusal.hints[0].contains("a is listed"), "{refusal:?}");
    let spelt = "a=http://[2001:db8::1]:1,b=http://[2001:DB8:0::1]:01";
    assert!(
        list(spelt)
            .check("a", "t")
            .unwrap_err()
            .into_refusal()
            .message
            .ends_with("has duplicate url")
    );
}

#[test]
fn duplicate_ids_are_refused_with_both_names() {
    // URLs are hashed without a separator, so a's two URLs hash like b's one URL with a query.
    let text = "a=http://h:1?,a=http://h:2,b=http://h:1?http://h:2";
    let refusal = list(text).check("a", "t").unwrap_err().into_refusal();
    assert!(refusal.message.contains("member exists with identical ID"), "{refusal:?}");
    assert!(refusal.hints[0].contains("a and b"), "{refusal:?}");
}

#[test]
fn unspecified_address_is_refused_with_several_members() {
    for text in ["http://0.0.0.0:1", "http://[::]:1", "http://:1"] {
        list(&format!("a={text}")).check("a", "t").unwrap();
        let refusal =
            list(&format!("a=http://h:1,b={text}")).check("a", "t").unwrap_err().into_refusal();
        assert!(refusal.message.contains(&format!("b is listed at {text}")), "{refusal:?}");
        assert!(refusal.hints[0].contains("-listen-peer-urls"));
    }
}

#[test]
fn guide_list_is_valid_for_each_member() {
    for name in ["infra0", "infra1", "infra2"] {
        list(EXAMPLE_CLUSTER).check(name, "etcd-cluster").unwrap();
    }
}

#[test]
fn equal_url_sets_need_no_dns_lookup() {
    let two = list("a=http://X.example:2,a=http://[::1]:01,b=http://h:3");
    let advertised = urls("http://[0::1]:1,http://x.EXAMPLE:2");
    assert!(two.hosts_to_resolve("a", &advertised).is_empty());
    two.advertised_matches("a", &advertised, &ResolvedHosts::new()).unwrap();
}

#[test]
fn advertised_url_mismatch_is_refused_with_the_guide_message() {
    let refusal = list(EXAMPLE_CLUSTER)
        .advertised_matches("infra0", &urls("http://127.0.0.1:2380"), &ResolvedHosts::new())
        .unwrap_err();
    assert_eq!(
        refusal.message,
        "error setting up initial cluster: infra0 has different advertised URLs in the cluster \
         and advertised peer URLs list"
    );
    assert_eq!(refusal.hints[0], "-initial-cluster lists infra0 at http://10.0.1.10:2380");
    assert_eq!(refusal.hints[1], "-initial-advertise-peer-urls is http://127.0.0.1:2380");
    assert_eq!(
        refusal.hints[2],
        "only in -initial-cluster: http://10.0.1.10:2380; only in -initial-advertise-peer-urls: \
         http://127.0.0.1:2380"
    );
    assert!(
        list(EXAMPLE_CLUSTER).hosts_to_resolve("infra0", &urls("http://127.0.0.1:2380")).is_empty()
    );
}

#[test]
fn hosts_are_resolved_only_if_urls_could_match() {
    let named = list("a=http://Infra0.example.com:2380");
    let hosts = |advertised: &str| {
        named.hosts_to_resolve("a", &urls(advertised)).into_iter().collect::<Vec<_>>()
    };
    assert_eq!(hosts("http://10.0.1.10:2380"), ["infra0.example.com"]);
    assert_eq!(hosts("http://other.com:2380"), ["infra0.example.com", "other.com"]);
    for never_matching in [
        "http://10.0.1.10:2381",
        "https://10.0.1.10:2380",
        "http://localhost:2380",
        "http://:2380",
        "http://10.0.1.10:2380,http://10.0.1.11:2380",
        "http://10.0.1.10:2380?x",
    ] {
        assert!(hosts(never_matching).is_empty(), "{never_matching}");
    }
}

#[test]
fn urls_match_if_they_resolve_to_the_same_address() {
    let named = list("a=http://Infra0.example.com:2380");
    let advertised = urls("http://10.0.1.10:2380");
    let mut resolved = ResolvedHosts::new();
    resolved.insert("infra0.EXAMPLE.com", Ok(vec!["10.9.9.9".into(), "10.0.1.10".into()]));
    named.advertised_matches("a", &advertised, &resolved).unwrap();

    resolved.insert("infra0.example.com", Ok(vec!["10.9.9.9".into()]));
    let refusal = named.advertised_matches("a", &advertised, &resolved).unwrap_err();
    assert!(refusal.hints[0].contains("infra0.example.com:2380 (resolved: 10.9.9.9)"));

    resolved.insert("infra0.example.com", Err("no such host".into()));
    let refusal = named.advertised_matches("a", &advertised, &resolved).unwrap_err();
    assert!(refusal.hints[0].contains("not resolved: no such host"), "{refusal:?}");
}

#[test]
fn ip_literals_are_compared_by_value_and_zone() {
    let matches = |listed: &str, advertised: &str| {
        list(&format!("a={listed}"))
            .advertised_matches("a", &urls(advertised), &ResolvedHosts::new())
            .is_ok()
    };
    assert!(matches("http://[::ffff:10.0.1.10]:1", "http://10.0.1.10:1"));
    assert!(!matches("http://[fe80::1%25eth0]:1", "http://[fe80::1%25eth1]:1"));
    assert!(!matches("http://[fe80::1%25eth0]:1", "http://[fe80::1]:1"));
    assert!(!matches("http://localhost:1", "http://127.0.0.1:1"));
}

#[test]
fn bootstrap_log_has_one_addition_per_member() {
    let entries = list(EXAMPLE_CLUSTER).bootstrap_entries("etcd-cluster");
    let ids = [0x794a_ea3b_a77a_1d64_u64, 0x9d48_0e1d_b4dd_ec45, 0xe259_3837_7bdd_2340];
    let rest = [
        "10.0.1.10:2380\"],\"name\":\"infra0",
        "10.0.1.12:2380\"],\"name\":\"infra2",
        "10.0.1.11:2380\"],\"name\":\"infra1",
    ];
    assert_eq!(entries.len(), 3);
    for (i, entry) in entries.iter().enumerate() {
        assert_eq!((entry.term, entry.index), (1, i as u64 + 1));
        assert_eq!(entry.kind, crate::raft::EntryKind::ConfChange);
        let change =
            crate::state::entry::conf_change::ConfChange::decode(entry.data.clone()).unwrap();
        assert_eq!(change.node, MemberId(ids[i]));
        let text = format!("{{\"id\":{},\"peerURLs\":[\"http://{}\"}}", ids[i], rest[i]);
        assert_eq!(change.context, text.as_bytes());
    }
    // id 0, type 0, node_id, context
    assert_eq!(entries[0].data[..5], [0x08, 0x00, 0x10, 0x00, 0x18]);
}

proptest! {
    #[test]
    fn parser_never_panics(text in "[ab=,:/ http\\[\\]0-9.é]{0,60}") {
        if let Ok(list) = InitialCluster::parse(&text) {
            let _ = list.check("a", "t");
            let _ = list.hosts_to_resolve("a", &[]);
            let _ = list.bootstrap_entries("t");
        }
    }

    #[test]
    fn order_of_pairs_does_not_matter(
        mut pairs in proptest::collection::vec(("[a-d]", 1u16..9), 1..8),
    ) {
        let text = |pairs: &[(String, u16)]| {
            let pieces: Vec<String> =
                pairs.iter().map(|(name, port)| format!("{name}=http://h:{port}")).collect();
            pieces.join(",")
        };
        let one = list(&text(&pairs));
        pairs.reverse();
        let other = list(&text(&pairs));
        prop_assert_eq!(&one, &other);
        prop_assert_eq!(list(&one.to_string()), one);
    }
}

#[test]
fn advertised_url_of_another_member_names_that_member() {
    let list = InitialCluster::parse("a=http://a:1,b=http://b:1").unwrap();
    let advertised = [Url::parse("http://B:1").unwrap()];
    let refusal = list.advertised_matches("a", &advertised, &ResolvedHosts::new()).unwrap_err();
    let remedy = refusal.hints.last().unwrap();
    assert!(
        remedy.contains("start it with -name b.") && !remedy.contains("list it as"),
        "{remedy}"
    );
}
