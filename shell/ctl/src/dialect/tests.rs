//! Tests which command lines select the syntax and output of v3.

use super::*;

/// A leading `API=` sets `ETCDCTL_API`.
fn dialect(program: ProgramName, line: &str) -> Dialect {
    let (variables, line) = match line.strip_prefix("API=").and_then(|it| it.split_once(' ')) {
        Some((api, line)) => (vec![("ETCDCTL_API".to_owned(), api.to_owned())], line),
        None => (Vec::new(), line),
    };
    let args: Vec<String> = line.split_whitespace().map(str::to_owned).collect();
    Dialect::of(program, &args, &Environment::new(variables))
}

#[test]
fn lines_of_the_v2_syntax_keep_it() {
    for line in [
        "",
        "get /a",
        "put /a b --ttl 5",
        "--api 3 put /a b",
        "--api 3 get --quorum /a",
        "--api=3 del a b",
        "API=3 get a",
        "API=3 watch --forever a",
        "API=3 member list",
        "user list",
        "role grant r --path /a --read",
        "member help",
        "status -w",
        "help get",
        "nonsense",
        "ge a",
        "set /a --user",
        "set /a --hex --ttl 5",
        "put /a -w",
        "put /a -3",
        "put /a -- --hex",
        "set /a b --swap-with-value --hex",
        "exec-watch /a ls --hex",
        "--endpoints lease get /a",
        "--api 2 lease list",
        "API=2 get a --prefix",
        "API=4 lease list",
        "API=3 complete -- --hex",
    ] {
        assert_eq!(dialect(ProgramName::QuorateCtl, line), Dialect::V2, "{line}");
    }
}

#[test]
fn command_or_flag_of_v3_selects_v3() {
    for line in [
        "-3 get a",
        "API=2 -3 get a",
        "API=2 --api 3 lease list",
        "lease grant 5",
        "compact 5",
        "help txn",
        "member promote 1",
        "auth status",
        "user grant-role u r",
        "get a --prefix",
        "get --rev=3 a",
        "get a -wjson",
        "-w json member list",
        "put a -w json b",
        "put a --lease=1",
        "watch -i",
        "--user root:pw get a",
        "--cacert ca.pem status",
        "ls / --cacert=ca.pem",
        "member add two --peer-urls http://two:2380",
        "--api 3 user list",
        "API=3 auth enable",
        "API=3 ge a",
    ] {
        assert_eq!(dialect(ProgramName::QuorateCtl, line), Dialect::V3, "{line}");
    }
}

#[test]
fn etcdctl_link_selects_v3_unless_the_api_is_2() {
    assert_eq!(dialect(ProgramName::Etcdctl, "get a"), Dialect::V3);
    assert_eq!(dialect(ProgramName::Etcdctl, "API=3 get a"), Dialect::V3);
    assert_eq!(dialect(ProgramName::Etcdctl, "API=2 get a"), Dialect::V2);
}
