//! Tests `quorate gateway start`: it relays bytes to an endpoint that it can reach.

use std::fs;
use std::io::{self, Read as _, Write as _};
use std::net::{Shutdown, TcpStream};
use std::path::Path;
use std::process::Command;
use std::thread;
use std::time::Duration;

use rustix::net::sockopt::set_socket_linger;

use crate::support::QUORATE;
use crate::support::address::unique_address;
use crate::support::certificates::TestCa;
use crate::support::client::Client;
use crate::support::cluster::{Cluster, clean_command};
use crate::support::dns::MockDnsServer;
use crate::support::process::{Process, Signal};
use crate::support::proxy::listener;
use crate::support::refusal::run;
use crate::support::wait::wait_until;

fn command(listen: &str, flags: &[&str]) -> Command {
    let mut command = clean_command(QUORATE);
    command.args(["gateway", "start", "--listen-addr", listen]).args(flags);
    command
}

#[test]
fn gateway_skips_a_dead_endpoint_until_it_returns() {
    let mut cluster = Cluster::started(1);
    let (listen, dead) = (format!("{}:23790", unique_address()), unique_address());
    let endpoints = format!("--endpoints={dead}:2379,{}", cluster.url(0, ""));
    let command = command(&listen, &[&endpoints, "--retry-delay=100ms"]);
    let mut gateway = Process::start(command, &cluster.dir().join("gateway.log"));
    gateway.await_log("ready to proxy client requests");
    let url = format!("http://{listen}/v2/keys/a");
    for _ in 0..4 {
        Client::new().put(&url, "value=1").expect("the live member responds").ok();
    }
    gateway.await_log(&format!("deactivated endpoint {dead}:2379"));

    cluster.kill(0);
    assert!(Client::new().get(&url).is_err(), "without a member, the connection is closed");
    cluster.start(0);
    gateway.await_log(&format!(" activated endpoint {}", cluster.host()));
    cluster.await_ready();
    assert_eq!(Client::new().get(&url).expect("a response").at("/node/value"), "1");
    gateway.signal(Signal::TERM);
    assert!(gateway.wait().success());
}

/// There are more transfers than the gateway has pipes, so some may be copied.
#[test]
fn gateway_relays_bulk_data_and_the_end_of_each_direction() {
    let (echo, url) = listener();
    thread::spawn(move || {
        for stream in echo.incoming() {
            let stream = stream.expect("a connection");
            thread::spawn(move || io::copy(&mut &stream, &mut &stream));
        }
    });
    let (dir, listen) = (tempfile::tempdir().unwrap(), format!("{}:23790", unique_address()));
    let command = command(&listen, &["--endpoints", &url]);
    let mut gateway = Process::start(command, &dir.path().join("gateway.log"));
    gateway.await_log("ready to proxy client requests");
    let data: Vec<u8> = (0..1_u32 << 20).flat_map(u32::to_le_bytes).collect();
    thread::scope(|scope| {
        for client in 0..24 {
            let (sent, mut stream) = (&data[client..], TcpStream::connect(&listen).unwrap());
            let mut writer = stream.try_clone().unwrap();
            scope.spawn(move || {
                writer.write_all(sent).unwrap();
                writer.shutdown(Shutdown::Write).unwrap();
            });
            scope.spawn(move || {
                let mut received = Vec::new();
                stream.read_to_end(&mut received).unwrap();
                assert!(received == sent, "{} of {} bytes", received.len(), sent.len());
            });
        }
    });
}

#[test]
fn gateway_passes_on_a_reset_that_follows_bulk_data() {
    let (server, url) = listener();
    let (dir, listen) = (tempfile::tempdir().unwrap(), format!("{}:23790", unique_address()));
    let command = command(&listen, &["--endpoints", &url]);
    let mut gateway = Process::start(command, &dir.path().join("gateway.log"));
    gateway.await_log("ready to proxy client requests");
    let descriptors = format!("/proc/{}/fd", gateway.id());
    let is_socket = |link: &Path| link.to_string_lossy().starts_with("socket:");
    let count_sockets = || {
        let links = fs::read_dir(&descriptors).unwrap().flatten();
        links.filter(|it| fs::read_link(it.path()).is_ok_and(|link| is_socket(&link))).count()
    };
    let (idle, mut data) = (count_sockets(), [0; 16 << 10]);
    let mut client = TcpStream::connect(&listen).unwrap();
    client.write_all(&data).unwrap();
    let (mut member, _) = server.accept().unwrap();
    member.read_exact(&mut data).unwrap();
    set_socket_linger(&client, Some(Duration::ZERO)).unwrap();
    drop(client);
    wait_until("the gateway has closed both connections", || count_sockets() == idle);
}

#[test]
fn gateway_verifies_endpoints_from_dns_and_passes_tls_through() {
    let (ca, own) = (TestCa::new("members"), unique_address().to_string());
    let mut cluster = Cluster::new(1).with_https(Client::with_tls(&ca, None));
    ca.write(&cluster.dir().join("ca.pem"));
    ca.issue(&[cluster.host(), &own, "good.test"]).write(cluster.dir(), "member");
    let mut member = cluster.command(0);
    member.current_dir(cluster.dir());
    member.args(["-cert-file=member.pem", "-key-file=member.key", "-peer-auto-tls"]);
    cluster.start_with(0, member);
    cluster.await_ready();

    let dns = MockDnsServer::start();
    let port = cluster.url(0, "").rsplit(':').next().and_then(|port| port.parse().ok());
    dns.set_host("member.test", &[cluster.host()]);
    let listen = format!("{own}:23790");
    let gateway_for = |domain: &str| {
        dns.set_srv(
            &format!("_etcd-client-ssl._tcp.{domain}"),
            &[("member.test", port.expect("a port"))],
        );
        let flags = ["--discovery-srv", domain, "--discovery-srv-resolver", &dns.address()];
        let mut command = command(&listen, &flags);
        command.arg("--trusted-ca-file").arg(cluster.dir().join("ca.pem"));
        command
    };
    run(gateway_for("other.test")).assert_refused(1, "no endpoints found");
    let mut gateway = Process::start(gateway_for("good.test"), &cluster.dir().join("gateway.log"));
    gateway.await_log("ready to proxy client requests");
    cluster.client.get(&format!("https://{listen}/version")).expect("a response").ok();
}

#[test]
fn gateway_refuses_to_relay_to_itself() {
    let host = unique_address();
    let listen = format!("{host}:23790");
    run(command(&listen, &["--endpoints", &listen])).assert_refused(
        1,
        &format!(
            "SRV or endpoint ({listen}->{host}) should not resolve to the gateway listen addr \
             ({listen})"
        ),
    );
}
