//! Tests that v3 `etcdctl` has the same output and exit status with Quorate as with etcd 3.4.

use std::path::Path;
use std::process::{Command, Stdio};

use serde_json::Value;

use crate::support::cluster::{Cluster, clean_command, name};
use crate::support::etcd;
use crate::support::process::Process;
use crate::support::wait::{wait_for, wait_until};

/// The commands for one member, in this order. What follows `<` is the input, with `;` for line
/// breaks. `LEASE` is the lease that was granted last.
const SINGLE_MEMBER_SESSION: &str = r#"
put foo bar
put foo bar2 --prev-kv
put foo --ignore-lease x
put foo --ignore-value
put foo1 bar1 -w json
put foo2 bar2 -w fields
put foo3 < from the input
put a b --lease=123
get foo
get foo -w fields
get foo --hex
get foo --print-value-only
get foo --prefix --keys-only
get foo --prefix --limit 2
get foo --prefix --count-only -w json
get foo --prefix --order DESCEND --sort-by MODIFY -w json
get foo --prefix --order ASCEND --sort-by VALUE
get foo foo2
get foo1 --from-key
get foo --rev 3
get foo --rev 999
get foo --consistency s
txn < value("foo") = "bar2";;put foo x;get foo;del foo1;;get foo;;
txn -w json < mod("foo") > "0";ver("foo") > "99";;put foo y;;get foo --prefix;;
txn -i < create("foo") > "0";;put foo x;;;
txn < create("foo") > "0";;put foo x;put foo y;;;
txn < nonsense;;
del foo
del nothing
del foo --prefix --prev-kv
compaction 5
compaction 5
compaction 999
compaction --physical 8
get foo --rev 3
watch foo --rev 2
lease grant 600
put l1 x --lease=LEASE
lease timetolive LEASE --keys
lease list
lease keep-alive --once LEASE
lease keep-alive --once LEASE -w json
put l1 y --ignore-lease
lease revoke LEASE
lease revoke LEASE
lease timetolive LEASE
lease keep-alive LEASE
get l1
lease grant 9999999999
lock l1 echo held
lock l1 false
member list
member list -w table
endpoint health
endpoint health --cluster
alarm list
alarm disarm
defrag
member remove 1234
member promote 1234
role add r
role add r
role grant-permission r readwrite foo
role grant-permission r read pre --prefix
role grant-permission r write k --from-key
role get r
role revoke-permission r foo
role revoke-permission r foo
role list
user add u:pw
user add u:pw
user add nopw --no-password
user grant-role u r
user grant-role u none
user get u --detail
user list
user passwd u --interactive=false < pw2
auth enable
user add root:root
role add root
user grant-role root root
put pre1 v
auth enable
get pre1
--user u:bad get pre1
--user u:pw2 get pre1
--user u:pw2 put pre1 x
--user u:pw2 watch foo
--user u:pw2 user list
--user u:pw2 member list
--user u:pw2 defrag
--user root:root user delete root
--user root:root user revoke-role u r
--user root:root auth disable
user delete u
role delete r
"#;

/// The commands for three members.
const CLUSTER_SESSION: &str = "
put a 1
move-leader ID0
move-leader ID1
move-leader ID1
move-leader 1234
endpoint health --cluster
endpoint hashkv --cluster
defrag --cluster
member list
member update ID0 --peer-urls=PEER0
member add x --peer-urls=PEER1
member update ID0 --peer-urls=x
member promote ID0
member remove 1234
get a
member remove ID2
";

/// A cluster, with the values that the placeholders in commands stand for.
struct CtlTarget {
    cluster: Cluster,
    /// The IDs of the members.
    ids: Vec<String>,
    lease: String,
}

impl CtlTarget {
    fn new(mut cluster: Cluster) -> Self {
        cluster.await_ready();
        let listed = cluster.get(0, "/v2/members").json();
        let id = |member: usize| {
            let members = listed["members"].as_array().expect("a list");
            let found = members.iter().find(|listed| listed["name"] == name(member).as_str());
            found.and_then(|found| found["id"].as_str()).expect("an ID").to_owned()
        };
        let ids = (0..cluster.size()).map(id).collect();
        let target = Self { cluster, ids, lease: String::new() };
        wait_until("the cluster serves the v3 API", || {
            let put = target.cluster.url(0, "/v3/kv/put");
            let response = target.cluster.client.post_json(&put, r#"{"key":"eA=="}"#);
            response.is_ok_and(|response| response.status == 200)
        });
        target
    }

    /// Names in commands and outputs, with what they stand for here.
    fn placeholders(&self) -> Vec<(String, String)> {
        let mut names = Vec::new();
        for (member, id) in self.ids.iter().enumerate() {
            let number = u64::from_str_radix(id, 16).expect("an ID is a number");
            names.push((format!("ID{member}"), id.clone()));
            names.push((format!("NUMBER{member}"), number.to_string()));
            names.push((format!("PEER{member}"), self.cluster.peer_url(member)));
            names.push((format!("CLIENT{member}"), self.cluster.url(member, "")));
        }
        if let Ok(number) = i64::from_str_radix(&self.lease, 16) {
            names.push(("LEASE".to_owned(), self.lease.clone()));
            names.push(("GRANTED".to_owned(), number.to_string()));
        }
        names
    }

    fn etcdctl(&self, program: &Path, line: &str) -> Command {
        let mut command = clean_command(program);
        command.env("ETCDCTL_API", "3");
        command.args(["--endpoints", &self.cluster.client_urls().join(",")]);
        // A busy machine may exceed the default timeouts.
        command.args(["--dial-timeout=30s", "--command-timeout=30s"]);
        let line = self
            .placeholders()
            .into_iter()
            .fold(line.to_owned(), |line, (name, value)| line.replace(&name, &value));
        command.args(line.split(' '));
        command
    }

    /// The output and exit status of a command, without the values that only this cluster has.
    fn outcome(&mut self, program: &Path, line: &str) -> String {
        let (args, input) = line.split_once(" < ").unwrap_or((line, ""));
        let input_file = self.cluster.dir().join("input");
        std::fs::write(&input_file, input.replace(';', "\n")).expect("a file is written");
        let input = std::fs::File::open(&input_file).expect("a file is read");
        let output = self
            .etcdctl(program, args)
            .stdin(Stdio::from(input))
            .output()
            .expect("the command runs");
        let [stdout, stderr] = [output.stdout, output.stderr]
            .map(|bytes| String::from_utf8_lossy(&bytes).into_owned());
        if let Some(lease) = stdout.strip_prefix("lease ").filter(|_| stdout.contains(" granted "))
        {
            self.lease = lease.split(' ').next().unwrap_or_default().to_owned();
        }
        // Members are listed in the order of their IDs, which are random.
        let mut lines: Vec<String> =
            stdout.lines().chain(stderr.lines()).map(|line| self.mask(line)).collect();
        if self.cluster.size() > 1 {
            lines.sort();
        }
        format!("{line}: {:?}\n{}", output.status.code(), lines.join("\n"))
    }

    fn mask(&self, line: &str) -> String {
        // The client's log lines about retries contain times and random names.
        if let Ok(Value::Object(entry)) = serde_json::from_str(line)
            && let Some(error) = entry.get("error")
        {
            return format!("retried after {error}");
        }
        let line = self
            .placeholders()
            .into_iter()
            .fold(line.to_owned(), |line, (name, value)| line.replace(&value, &name));
        // The width of columns depends on the address.
        let line = line.split_whitespace().collect::<Vec<_>>().join(" ");
        if line.starts_with("+-") {
            return String::new();
        }
        let untimed = line.split(" took = ").next().unwrap_or_default();
        let (before, after) = untimed.split_once("\"cluster_id\":").unwrap_or((untimed, ""));
        let after = after.trim_start_matches(|digit: char| digit.is_ascii_digit());
        let end = before.find("\"ClusterID\" :").or_else(|| before.find(" cluster "));
        format!("{}{after}", &before[..end.unwrap_or(before.len())])
    }
}

/// Output for errors that etcd 3.4 does not translate, and the output with 3.6 and Quorate.
const FIXED_IN_3_6: [(&str, &str); 2] = [
    (
        "(rpc error: code = Unknown desc = auth: permission denied)",
        "(etcdserver: permission denied)",
    ),
    (
        "Unknown desc = auth: permission denied",
        "PermissionDenied desc = etcdserver: permission denied",
    ),
];

fn compare(session: &str, members: usize) {
    let server = etcd::server();
    let program = etcd::client();
    let all: Vec<usize> = (0..members).collect();
    let mut theirs = Cluster::new(members).with_etcd(&server, &all);
    theirs.start_all();
    let mut ours = Cluster::new(members);
    ours.start_all();
    let mut theirs = CtlTarget::new(theirs);
    let mut ours = CtlTarget::new(ours);
    for line in session.lines().filter(|line| !line.is_empty()) {
        // etcd allows membership changes only a few seconds after the last member has connected.
        let [expected, actual] = [&mut theirs, &mut ours].map(|target| {
            wait_for(line, || {
                let outcome = target.outcome(&program, line);
                (!outcome.contains("unhealthy cluster")).then_some(outcome)
            })
        });
        let expected =
            FIXED_IN_3_6.iter().fold(expected, |text, (old, new)| text.replace(old, new));
        // Any member may have been the leader. A removed etcd member may exit before it responds.
        if line != "move-leader ID0" && !expected.contains("server stopped") {
            assert_eq!(actual, expected);
        }
    }
}

#[test]
#[ignore = "needs etcd 3.4"]
fn etcdctl_v3_output_matches_etcd_with_one_member() {
    compare(SINGLE_MEMBER_SESSION, 1);
}

#[test]
#[ignore = "needs etcd 3.4"]
fn etcdctl_v3_output_matches_etcd_with_three_members() {
    compare(CLUSTER_SESSION, 3);
}

#[test]
#[ignore = "needs etcd 3.4"]
fn etcdctl_long_running_commands_stream_output() {
    let program = etcd::client();
    let mut target = CtlTarget::new(Cluster::started(3));
    let copy = CtlTarget::new(Cluster::started(1));
    for line in ["put w/a 1", "put w/a 2", "del w/a", "lease grant 60"] {
        target.outcome(&program, line);
    }
    let mirror_url = copy.cluster.url(0, "");
    let lease = format!("lease {} keepalived with TTL(60)", target.lease);
    for (number, (line, expected)) in [
        ("watch w/ --prefix --rev 1", "PUT\nw/a\n1\nPUT\nw/a\n2\nDELETE\nw/a\n\n"),
        ("watch w/a --rev 1 --prev-kv", "DELETE\nw/a\n2\nw/a\n\n"),
        ("watch w/a --rev 1 -- printenv ETCD_WATCH_EVENT_TYPE", "\"PUT\"\n\"PUT\"\n\"DELETE\"\n"),
        ("lease keep-alive LEASE", &lease),
        ("elect e me", "\nme\n"),
        ("lock l", "l/"),
    ]
    .into_iter()
    .enumerate()
    {
        let log = target.cluster.dir().join(format!("etcdctl-{number}"));
        let process = Process::start(target.etcdctl(&program, line), &log);
        wait_until(line, || process.log().contains(expected));
    }
    let mirror = format!("make-mirror --prefix w --dest-prefix copy {mirror_url}");
    let log = target.cluster.dir().join("mirror");
    let mut process = Process::start(target.etcdctl(&program, &mirror), &log);
    wait_for("new keys are copied", || {
        assert!(process.is_running(), "{}", process.log());
        target.outcome(&program, "put w/b x");
        let read = copy.etcdctl(&program, "get copy/b").output().expect("the command runs");
        (read.stdout == b"copy/b\nx\n").then_some(())
    });
}

#[test]
#[ignore = "needs etcd 3.4"]
fn etcdctl_connects_with_mutual_tls() {
    let program = etcd::client();
    let mut cluster = Cluster::new(3).with_tls();
    cluster.start_all();
    let target = CtlTarget::new(cluster);
    let file = |name: &str| target.cluster.dir().join(name).display().to_string();
    let ca = file("ca.pem");
    let certificate = file("member.pem");
    let key = file("member.key");
    let tls_flags = format!("--cacert={ca} --cert={certificate} --key={key}");
    for (line, expected) in [
        ("put a 1", "OK\n"),
        ("get a", "a\n1\n"),
        ("endpoint hashkv --cluster", "https://"),
        ("lock l echo held", "held\n"),
    ] {
        let output = target
            .etcdctl(&program, &format!("{tls_flags} {line}"))
            .output()
            .expect("the command runs");
        let stdout = String::from_utf8_lossy(&output.stdout);
        assert!(output.status.success() && stdout.contains(expected), "{line}: {output:?}");
    }
    let without = format!("--cacert={ca} get a --dial-timeout=1s");
    let refused = target.etcdctl(&program, &without).output().expect("the command runs");
    assert!(!refused.status.success(), "no certificate was presented: {refused:?}");
}
