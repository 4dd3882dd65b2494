//! Tests bootstrap through a discovery service, with the commands of etcd's Clustering Guide on
//! loopback addresses.

use std::io::{Read as _, Write as _};
use std::net::TcpListener;
use std::path::PathBuf;
use std::thread;

use crate::support::cluster::{Cluster, dir_contents, name};
use crate::support::etcd;
use crate::support::refusal::{ProcessExit, printed_command, run, shell_command, succeed};
use crate::support::token::{create_token, discovery_command, registrations};

/// Starts members one after the other; each waits for the rest.
fn join_all(cluster: &mut Cluster, url: &str) {
    for member in 0..cluster.size() {
        let command = discovery_command(cluster, member, url);
        cluster.start_with(member, command);
        let missing = cluster.size() - member - 1;
        if missing > 0 {
            let message = format!("found {} peer(s), waiting for {missing} more", member + 1);
            cluster.await_log(member, &message);
        }
    }
    cluster.await_ready();
}

fn member_names(cluster: &Cluster, member: usize) -> Vec<String> {
    let response = cluster.get(member, "/v2/members").ok();
    let members = response.at("/members");
    let mut names: Vec<_> = members
        .as_array()
        .expect("a list")
        .iter()
        .map(|m| m["name"].as_str().expect("a name").to_owned())
        .collect();
    names.sort();
    names
}

#[test]
fn cluster_forms_through_a_discovery_token() {
    let service = Cluster::started(1);
    let url = create_token(&service, "6c007a14875d53d9bf0ef5a6fc0257c817f0fb83", "3");
    let mut cluster = Cluster::new(3);
    join_all(&mut cluster, &url);
    assert_eq!(member_names(&cluster, 2), ["infra0", "infra1", "infra2"]);
    cluster.put(1, "/a", "1");
    assert_eq!(cluster.get_quorum(2, "/a").at("/node/value"), "1");
    assert_eq!(registrations(&service, &url).len(), 3);

    // With data, a member ignores the token. The service may even be gone.
    drop(service);
    cluster.kill(0);
    let command = discovery_command(&cluster, 0, &url);
    cluster.start_with(0, command);
    cluster.await_member(0);
    let warning = format!(
        "discovery token ignored since a cluster has already been initialized. Valid log found at \
         {}",
        cluster.data_dir(0).display()
    );
    assert_eq!(cluster.process(0).log().matches(&warning).count(), 1);
}

#[test]
#[ignore = "slow"]
fn different_discovery_urls_give_different_cluster_ids() {
    let service = Cluster::started(1);
    let ids: Vec<String> = ["/", ""]
        .map(|end| {
            let url = create_token(&service, &format!("t{}", end.len()), "1") + end;
            let mut cluster = Cluster::new(1);
            join_all(&mut cluster, &url);
            let response = cluster.get_local(0, "/");
            response.header("X-Etcd-Cluster-ID").unwrap().to_owned()
        })
        .into();
    assert_ne!(ids[0], ids[1]);
}

#[test]
#[ignore = "slow"]
fn member_killed_while_waiting_resumes_discovery() {
    let service = Cluster::started(1);
    let url = create_token(&service, "again", "2");
    let mut cluster = Cluster::new(2);
    for _ in 0..2 {
        let command = discovery_command(&cluster, 0, &url);
        cluster.start_with(0, command);
        cluster.await_log(0, "found 1 peer(s), waiting for 1 more");
        cluster.kill(0);
    }
    assert_eq!(registrations(&service, &url).len(), 1);
    let command = discovery_command(&cluster, 0, &url);
    cluster.start_with(0, command);
    let command = discovery_command(&cluster, 1, &url);
    cluster.start_with(1, command);
    cluster.await_ready();
    assert_eq!(registrations(&service, &url).len(), 2);
}

#[test]
fn member_waits_for_an_unavailable_discovery_service() {
    let mut service = Cluster::started(1);
    let url = create_token(&service, "away", "1");
    service.kill(0);
    let mut cluster = Cluster::new(1);
    let command = discovery_command(&cluster, 0, &url);
    cluster.start_with(0, command);
    cluster.await_log(0, "discovery: waiting for the service");
    assert_eq!(dir_contents(&cluster.data_dir(0)), [], "no file is written while waiting");
    service.start(0);
    cluster.await_ready();
}

#[test]
fn extra_member_is_refused_when_the_cluster_is_full() {
    let service = Cluster::started(1);
    let url = create_token(&service, "full", "1");
    let mut cluster = Cluster::new(2);
    let command = discovery_command(&cluster, 0, &url);
    cluster.start_with(0, command);
    cluster.await_ready();
    let mut command = discovery_command(&cluster, 1, &url);
    command.args(["-discovery-fallback", "exit"]);
    let exit = run(command);
    exit.assert_refused(1, "discovery: cluster is full");
    assert!(exit.hints()[0].contains(&format!("infra0={}", cluster.peer_url(0))), "{exit:?}");
    assert_eq!(dir_contents(&cluster.data_dir(1)), []);
    assert_eq!(registrations(&service, &url).len(), 1);
}

/// Runs a member that must be refused.
fn run_refused(cluster: &Cluster, member: usize, url: &str) -> ProcessExit {
    run(discovery_command(cluster, member, url))
}

#[test]
#[ignore = "slow"]
fn token_without_a_valid_size_is_refused() {
    let service = Cluster::started(1);
    let cluster = Cluster::new(1);
    for size in ["0", "-1", "abc", "", "3.5", " 3"] {
        let url = create_token(&service, "size", size);
        run_refused(&cluster, 0, &url).assert_refused(1, "discovery: size key is bad");
    }
    let never = service.url(0, "/v2/keys/discovery/never");
    let line =
        |url: &str| format!("the cluster doesn't have a size configuration value in {url}/_config");
    let exit = run_refused(&cluster, 0, &never);
    exit.assert_refused(1, &line(&never));
    assert!(exit.hints()[0].contains("does not know this token"), "{exit:?}");
    let nosize = service.url(0, "/v2/keys/discovery/nosize");
    service.client.put(&nosize, "dir=true").expect("the server responds").ok();
    let exit = run_refused(&cluster, 0, &nosize);
    exit.assert_refused(1, &line(&nosize));
    assert!(exit.hints()[1].contains("/_config/size -d value=3"), "{exit:?}");
    for path in ["", "/", "/version", "/v2/members"] {
        run_refused(&cluster, 0, &service.url(0, path))
            .assert_refused(1, "discovery: bad discovery endpoint");
    }
    assert_eq!(dir_contents(&cluster.data_dir(0)), []);
}

#[test]
fn conflicting_or_invalid_registrations_are_refused() {
    let service = Cluster::started(1);
    let cluster = Cluster::new(2);
    let own = format!("infra0={}", cluster.peer_url(0));
    let register = |url: &str, key: &str, value: &str| {
        service
            .client
            .put(&format!("{url}/{key}"), &format!("value={value}"))
            .expect("the server responds")
            .ok();
    };
    // The same name with another URL, the same URL under another key, and a malformed value.
    let url = create_token(&service, "dupname", "3");
    register(&url, "1234", "infra0=http://other:2380");
    let exit = run_refused(&cluster, 0, &url);
    exit.assert_refused(
        1,
        &format!("member with duplicated name has registered with discovery service token({url})."),
    );
    let url = create_token(&service, "dupurl", "3");
    register(&url, "1234", &format!("other={}", cluster.peer_url(0)));
    let exit = run_refused(&cluster, 0, &url);
    exit.assert_refused(
        1,
        &format!("discovery cluster other={},{own} has duplicate url", cluster.peer_url(0)),
    );
    let url = create_token(&service, "junk", "3");
    register(&url, "1234", "foo");
    run_refused(&cluster, 0, &url).assert_refused(1, "discovery: invalid URL");
    assert_eq!(dir_contents(&cluster.data_dir(0)), [], "a refused start writes no file");
    for url in ["dupname", "dupurl", "junk"] {
        let url = service.url(0, &format!("/v2/keys/discovery/{url}"));
        assert_eq!(registrations(&service, &url).len(), 1, "nothing was registered");
    }
}

#[test]
fn registered_member_is_refused_after_losing_its_data_dir() {
    let service = Cluster::started(1);
    let url = create_token(&service, "lost", "2");
    let mut cluster = Cluster::new(2);
    let command = discovery_command(&cluster, 0, &url);
    cluster.start_with(0, command);
    cluster.await_log(0, "found 1 peer(s), waiting for 1 more");
    cluster.kill(0);
    std::fs::remove_dir_all(cluster.data_dir(0)).unwrap();
    let line = format!(
        "member \"infra0\" has previously registered with discovery service token ({url})."
    );
    for _ in 0..2 {
        run_refused(&cluster, 0, &url).assert_refused(1, &line);
    }
    // Under another name, the member gets the same ID, which its old registration still holds.
    let mut command = discovery_command(&cluster, 0, &url);
    command.args(["-name", "renamed"]);
    let exit = run(command);
    assert!(exit.output.contains("is registered by another member with"), "{exit:?}");
    assert_eq!(exit.status, Some(1));
    assert!(exit.hints()[0].contains(&name(0)), "{exit:?}");
}

#[test]
#[ignore = "slow"]
fn member_cannot_change_its_peer_urls_after_registering() {
    let service = Cluster::started(1);
    let url = create_token(&service, "changed", "2");
    let mut cluster = Cluster::new(2);
    let command = discovery_command(&cluster, 0, &url);
    cluster.start_with(0, command);
    cluster.await_log(0, "found 1 peer(s), waiting for 1 more");
    cluster.kill(0);
    let mut command = discovery_command(&cluster, 0, &url);
    command.args(["-initial-advertise-peer-urls", &cluster.peer_url(1)]);
    let exit = run(command);
    assert!(exit.output.contains("this data directory has registered another member"), "{exit:?}");
    // With a new token, the flags may change.
    let url = create_token(&service, "fresh", "1");
    let command = discovery_command(&cluster, 0, &url);
    cluster.start_with(0, command);
    cluster.await_ready();
}

#[test]
fn discovery_works_through_an_http_proxy() {
    let service = Cluster::started(1);
    let url = create_token(&service, "viaproxy", "1");
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let proxy = listener.local_addr().unwrap();
    let target = service.url(0, "");
    let requests = thread::spawn(move || {
        let mut requests = Vec::new();
        for stream in listener.incoming().take(5) {
            requests.push(forward_request(stream.unwrap(), &target));
        }
        requests
    });
    let mut cluster = Cluster::new(1);
    let mut command = cluster.command(0);
    command.env("ETCD_DISCOVERY", &url).env("ETCD_DISCOVERY_PROXY", format!("u:p@{proxy}"));
    cluster.start_with(0, command);
    cluster.await_ready();
    let requests = requests.join().unwrap();
    let lines: Vec<&str> = requests.iter().map(|head| head.lines().next().unwrap()).collect();
    let key = registrations(&service, &url);
    assert_eq!(key.len(), 1);
    let size = format!("GET {url}/_config/size?quorum=true HTTP/1.1");
    let list = format!("GET {url}?quorum=true&recursive=false&sorted=true HTTP/1.1");
    assert_eq!([lines[0], lines[1], lines[3], lines[4]], [&size, &list, &size, &list]);
    assert!(lines[2].starts_with(&format!("PUT {url}/")), "{lines:?}");
    assert!(lines[2].ends_with("?prevExist=false HTTP/1.1"), "{lines:?}");
    for head in requests {
        assert!(head.contains("proxy-authorization: Basic dTpw\r\n"), "{head}");
    }
    let mut command = cluster.command(0);
    let elsewhere = tempfile::tempdir().unwrap();
    command.arg("-data-dir").arg(elsewhere.path());
    command.args(["-discovery", &url, "-discovery-proxy", ":%zz"]);
    let exit = run(command);
    exit.assert_refused(1, "invalid proxy address \":%zz\": URL has no host: http://:%zz");
}

/// Acts as an HTTP proxy for one request. Returns that request.
fn forward_request(mut client: std::net::TcpStream, target: &str) -> String {
    let mut request = vec![0; 8192];
    let len = client.read(&mut request).expect("the request is forwarded");
    let request = String::from_utf8(request[..len].to_vec()).expect("the request is forwarded");
    let address = target.strip_prefix("http://").expect("the request is forwarded");
    let mut server = std::net::TcpStream::connect(address).expect("the request is forwarded");
    server.write_all(request.replacen(target, "", 1).as_bytes()).expect("the request is forwarded");
    std::io::copy(&mut server, &mut client).expect("the request is forwarded");
    request
}

#[test]
#[ignore = "needs etcd 3.4"]
fn etcd_cluster_forms_through_a_token_stored_in_quorate() {
    let etcd = etcd::server();
    let service = Cluster::started(1);
    let url = create_token(&service, "theirs", "3");
    let mut cluster = Cluster::new(4);
    for member in 0..3 {
        let mut command = cluster.command_for(&etcd, member);
        command.args(["-enable-v2", "-discovery", &url]);
        cluster.start_with(member, command);
    }
    cluster.await_ready();
    assert_eq!(registrations(&service, &url).len(), 3);
    for (program, message) in [
        (&etcd, "discovery: cluster is full"),
        (&PathBuf::from(crate::support::QUORATE), "quorate: discovery: cluster is full"),
    ] {
        let mut command = cluster.command_for(program, 3);
        command.args(["-discovery", &url, "-discovery-fallback", "exit"]);
        let exit = run(command);
        assert_eq!(exit.status, Some(1), "{exit:?}");
        assert!(exit.output.contains(message), "{exit:?}");
        let _ = std::fs::remove_dir_all(cluster.data_dir(3));
    }
}

#[test]
#[ignore = "needs etcd 3.4"]
fn cluster_forms_through_a_token_stored_in_etcd() {
    let etcd = etcd::server();
    let service = Cluster::new(1).with_etcd(&etcd, &[0]).launch();
    let url = create_token(&service, "ours", "3");
    let mut cluster = Cluster::new(3);
    join_all(&mut cluster, &url);
    assert_eq!(member_names(&cluster, 0), ["infra0", "infra1", "infra2"]);
}

#[test]
#[ignore = "needs curl"]
fn printed_commands_set_the_size_and_list_the_registrations() {
    let service = Cluster::started(1);
    let follow =
        |exit: ProcessExit| succeed(&mut shell_command(printed_command(&exit.output, "curl")));
    let missing = service.url(0, "/v2/keys/discovery/nosize");
    service.client.put(&missing, "dir=true").expect("the server responds").ok();
    for url in [missing, create_token(&service, "bad", "abc")] {
        let mut cluster = Cluster::new(3);
        follow(run_refused(&cluster, 0, &url));
        join_all(&mut cluster, &url);
    }
    let url = create_token(&service, "taken", "3");
    let (namesake, cluster) = (Cluster::new(1), Cluster::new(1));
    let value = format!("value=infra0={}", namesake.peer_url(0));
    service.client.put(&format!("{url}/1234"), &value).expect("the server responds").ok();
    assert!(follow(run_refused(&cluster, 0, &url)).contains(&namesake.peer_url(0)));
}
