//! v3 discovery forms one cluster from a token, with Quorate or etcd as the service, and etcd 3.6
//! forms the same cluster with Quorate as the service.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::process::Command;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};

use crate::support::binary;
use crate::support::cluster::{Cluster, dir_contents};
use crate::support::etcd;
use crate::support::refusal::{exec_command, printed_command, run, run_explain};
use crate::support::wait::wait_for;

const TOKEN: &str = "6c007a14875d53d9";
const PASSWORD: &str = "hunter2";

/// Calls the JSON gateway of a member, until it succeeds.
fn call(cluster: &Cluster, member: usize, path: &str, request: &Value) -> Value {
    let url = cluster.url(member, &format!("/v3/{path}"));
    let post = || cluster.client.post_json(&url, &request.to_string()).ok();
    wait_for(&format!("{url} succeeds"), || post().filter(|reply| reply.status == 200)).json()
}

fn key(rest: &str) -> String {
    STANDARD.encode(format!("/_etcd/registry/{TOKEN}{rest}"))
}

/// Starts `program` as the only member of `service`, and creates the token there.
fn start_service(mut service: Cluster, program: &Path, size: &str) -> Cluster {
    launch_service(&mut service, program);
    let request = json!({ "key": key("/_config/size"), "value": STANDARD.encode(size) });
    call(&service, 0, "kv/put", &request);
    service
}

fn launch_service(service: &mut Cluster, program: &Path) {
    let mut command = service.command_for(program, 0);
    command.args(["-initial-cluster", &service.initial_cluster()]);
    service.start_with(0, command);
}

fn members_range() -> Value {
    json!({ "key": key("/members/"), "range_end": key("/members0") })
}

/// The keys and values of the registrations, in base64.
fn registrations(service: &Cluster) -> Vec<(Value, Value)> {
    let response = call(service, 0, "kv/range", &members_range());
    let kvs = response["kvs"].as_array().into_iter().flatten();
    kvs.map(|kv| (kv["key"].clone(), kv["value"].clone())).collect()
}

fn command(cluster: &Cluster, program: &Path, member: usize, endpoints: &str) -> Command {
    let mut command = cluster.command_for(program, member);
    command.args(["-discovery-token", TOKEN, "-discovery-endpoints", endpoints]);
    command
}

/// The cluster ID and the member IDs, once the cluster has a quorum.
fn ids(cluster: &Cluster) -> (Value, BTreeSet<String>) {
    call(cluster, 0, "kv/range", &json!({ "key": key("") }));
    let list = call(cluster, 0, "cluster/member/list", &json!({}));
    let members = list["members"].as_array().expect("a list of members").iter();
    (list["header"]["cluster_id"].clone(), members.map(|member| member["ID"].to_string()).collect())
}

/// Takes three members through failover, a restart, a lost directory and an outage of the service.
fn bootstrap_through(program: &Path) {
    let mut service = start_service(Cluster::new(1), program, "3");
    let mut cluster = Cluster::new(5);
    // The fifth member never starts, so its port refuses connections.
    let endpoints = format!("{},{}", cluster.peer_address(4), service.url(0, ""));
    let member = |cluster: &Cluster, member| command(cluster, &binary(), member, &endpoints);

    let explanation = run_explain(&member(&cluster, 0)).expect("the flags are valid");
    assert_eq!(explanation["decision"], "register", "{explanation:#}");
    assert_eq!((registrations(&service), dir_contents(&cluster.data_dir(0))), (vec![], vec![]));

    cluster.start_with(0, member(&cluster, 0));
    cluster.await_log(0, "found 1 peer(s), waiting for 2 more");
    cluster.kill(0);
    let moved = cluster.dir().join("moved");
    fs::rename(cluster.data_dir(0), &moved).expect("the directory exists");
    let lost = format!(
        "member \"infra0\" has previously registered with discovery service token ({TOKEN})."
    );
    run(member(&cluster, 0)).assert_refused(1, &lost);
    fs::rename(&moved, cluster.data_dir(0)).expect("a refused start creates no directory");
    cluster.start_with(0, member(&cluster, 0));
    cluster.await_log(0, "found 1 peer(s), waiting for 2 more");

    service.kill(0);
    cluster.await_log(0, &format!("waiting for the service {}", service.url(0, "")));
    launch_service(&mut service, program);
    assert_eq!(registrations(&service).len(), 1);
    for next in [1, 2] {
        cluster.start_with(next, member(&cluster, next));
    }
    cluster.await_ready();
    assert_eq!(ids(&cluster).1.len(), 3);

    run(member(&cluster, 3)).assert_refused(1, "discovery: cluster is full");
    let mut unknown = member(&cluster, 3);
    unknown.args(["-discovery-token", "other"]);
    run(unknown).assert_refused(1, "discovery: size key not found");
    let mut proxy = member(&cluster, 3);
    proxy.args(["-discovery-fallback", "proxy"]);
    cluster.start_with(3, proxy);
    cluster.await_member(3);
    assert_eq!(registrations(&service).len(), 3);

    service.kill(0);
    cluster.kill(0);
    cluster.start_with(0, member(&cluster, 0));
    cluster.await_member(0);
    cluster.await_log(0, "discovery token ignored since a cluster has already been");
}

/// Enables authentication, with a user that may use only the token, and one without permissions.
fn enable_auth(service: &Cluster) {
    let perm = json!({ "permType": "READWRITE", "key": key("/"), "range_end": key("0") });
    for name in ["root", "joiner", "guest"] {
        call(service, 0, "auth/user/add", &json!({ "name": name, "password": PASSWORD }));
        call(service, 0, "auth/role/add", &json!({ "name": name }));
        call(service, 0, "auth/user/grant", &json!({ "user": name, "role": name }));
    }
    call(service, 0, "auth/role/grant", &json!({ "name": "joiner", "perm": perm }));
    call(service, 0, "auth/enable", &json!({}));
}

/// Forms a cluster through a service with mutual TLS and users, whose logins expire.
fn bootstrap_securely_through(program: &Path) {
    let flags = ["-bcrypt-cost=4", "-auth-token-ttl=2"];
    let service = start_service(Cluster::new(1).with_flags(&flags).with_tls(), program, "2");
    enable_auth(&service);
    let mut cluster = Cluster::new(2);
    let url = service.url(0, "");
    let address = url.trim_start_matches("https://");
    let [ca, cert, key] =
        ["ca.pem", "member.pem", "member.key"].map(|name| service.dir().join(name));
    let first = |cluster: &Cluster, flags: &[&str]| {
        let mut command = command(cluster, &binary(), 0, address);
        command.arg("-discovery-cert").arg(&cert).arg("-discovery-key").arg(&key);
        command.arg("-discovery-cacert").arg(&ca).args(flags);
        command
    };

    let refused = format!("discovery: the service {url} has refused access: etcdserver:");
    for (user, cause) in [
        (format!("joiner:{PASSWORD}3"), "authentication failed, invalid user ID or password"),
        (format!("guest:{PASSWORD}"), "permission denied"),
    ] {
        let exit = run(first(&cluster, &["-discovery-user", &user]));
        exit.assert_refused(1, &format!("{refused} {cause}"));
        assert!(!exit.output.contains(PASSWORD), "{exit:?}");
    }

    let login = ["-discovery-user", "joiner", "-discovery-password", PASSWORD];
    let mut other_name = first(&cluster, &login);
    other_name.args(["-discovery-server-name", "other.example"]);
    cluster.start_with(0, other_name);
    cluster.await_log(0, "its certificate was refused here");
    cluster.kill(0);

    let explanation = run_explain(&first(&cluster, &login)).expect("the flags are valid");
    assert_eq!(explanation["decision"], "register", "{explanation:#}");
    cluster.start_with(0, first(&cluster, &login));
    cluster.await_log(0, "found 1 peer(s), waiting for 1 more");

    let config = json!({
        "name": "infra1",
        "data-dir": cluster.data_dir(1),
        "listen-peer-urls": cluster.peer_url(1),
        "initial-advertise-peer-urls": cluster.peer_url(1),
        "listen-client-urls": cluster.url(1, ""),
        "advertise-client-urls": cluster.url(1, ""),
        "discovery-config": { "token": TOKEN, "client": {
            "endpoints": [address],
            "secure": { "cert": cert, "key": key, "server-name": "x", "insecure-skip-tls-verify": true },
            "auth": { "username": "joiner", "password": PASSWORD },
        } },
    });
    let file = cluster.dir().join("config.json");
    fs::write(&file, config.to_string()).expect("the directory is writable");
    let mut second = cluster.command(1);
    second.arg("-config-file").arg(&file);
    cluster.start_with(1, second);
    cluster.await_ready();

    let variables = cluster.get(0, "/debug/vars").ok().body;
    assert!(variables.contains("-discovery-password=***"), "{variables}");
    let logs = [0, 1].map(|member| cluster.process(member).log()).concat();
    for text in [explanation.to_string(), variables, logs] {
        assert!(!text.contains(PASSWORD) && !text.contains(TOKEN), "{text}");
    }
}

#[test]
#[ignore = "slow"]
fn cluster_forms_through_quorate_despite_restarts() {
    bootstrap_through(&binary());
}

#[test]
#[ignore = "slow"]
fn cluster_forms_through_quorate_with_tls_and_auth() {
    bootstrap_securely_through(&binary());
}

#[test]
#[ignore = "needs etcd 3.5"]
fn cluster_forms_through_etcd() {
    let etcd = etcd::server_3(5);
    bootstrap_through(&etcd);
    bootstrap_securely_through(&etcd);
}

#[test]
#[ignore = "needs etcd 3.6"]
fn cluster_forms_through_etcd_3_6() {
    let etcd = etcd::server_3(6);
    bootstrap_through(&etcd);
    bootstrap_securely_through(&etcd);
}

#[test]
#[ignore = "needs etcd 3.6"]
fn etcd_forms_the_same_cluster_through_quorate() {
    let etcd = etcd::server_3(6);
    let service = start_service(Cluster::new(1), &binary(), "3");
    let mut cluster = Cluster::new(3);
    let [of_etcd, of_quorate] = [etcd, binary()].map(|program| {
        for member in 0..3 {
            cluster.start_with(member, command(&cluster, &program, member, &service.url(0, "")));
        }
        let formed = (ids(&cluster), registrations(&service));
        cluster.kill_all();
        for member in 0..3 {
            fs::remove_dir_all(cluster.data_dir(member)).expect("the member has data");
        }
        call(&service, 0, "kv/deleterange", &members_range());
        formed
    });
    assert_eq!(of_etcd.1.len(), 3);
    assert_eq!(of_quorate, of_etcd);
}

#[test]
#[ignore = "needs etcd 3.4"]
fn printed_commands_grant_access_create_the_token_and_list_it() {
    let service = Cluster::new(1).with_flags(&["-bcrypt-cost=4"]).launch();
    enable_auth(&service);
    let (url, mut cluster) = (service.url(0, ""), Cluster::new(3));
    let member = |cluster: &Cluster, member| {
        let mut command = command(cluster, &binary(), member, &url);
        command.arg(format!("-discovery-user=guest:{PASSWORD}"));
        command
    };
    let follow = |refused, words| {
        let line = printed_command(&run(refused).output, words).replace("ROLE", "guest");
        let mut command = exec_command(&line);
        command.args(["--endpoints", &url, &format!("--user=root:{PASSWORD}")]);
        let output = wait_for(&line, || command.output().ok().filter(|it| it.status.success()));
        String::from_utf8_lossy(&output.stdout).into_owned()
    };
    follow(member(&cluster, 0), "grant-permission");
    follow(member(&cluster, 0), " put ");
    cluster.start_with(0, member(&cluster, 0));
    cluster.await_log(0, "found 1 peer(s)");
    let namesake = Cluster::new(1);
    assert!(follow(member(&namesake, 0), " get ").contains(&cluster.peer_url(0)));
    for next in [1, 2] {
        cluster.start_with(next, member(&cluster, next));
    }
    cluster.await_ready();
}
