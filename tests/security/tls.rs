//! Tests TLS on the client and peer ports: which certificates are accepted, and how rejections are
//! logged.

use std::io::Write as _;
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};
use std::{fs, thread};

use rcgen::DnValue;

use crate::support::certificates::{IssuedCert, TestCa, ValidityPeriod, replace_file};
use crate::support::client::Client;
use crate::support::cluster::{Cluster, clean_command};
use crate::support::process::Signal;
use crate::support::proxy::Proxy;
use crate::support::refusal::{is_absent, run};
use crate::support::require;
use crate::support::wait::wait_until;
use crate::support::{QUORATE, binary, etcd};

const SIZE: usize = 3;

/// A cluster whose clients and members present certificates from one CA. Member `N` presents
/// `infraN.pem`, and clients present `client.pem`.
struct TlsCluster {
    cluster: Cluster,
    ca: TestCa,
}

impl TlsCluster {
    /// Creates the certificates, but starts no member.
    fn new(size: usize) -> Self {
        let ca = TestCa::new("members and clients");
        let cert = ca.issue(&["client"]);
        let client = Client::with_tls(&ca, Some(&cert));
        let cluster = Cluster::new(size).with_https(client);
        ca.write(&cluster.dir().join("ca.pem"));
        cert.write(cluster.dir(), "client");
        let tls = Self { cluster, ca };
        for member in 0..size {
            tls.install_cert(member, &tls.certificate());
        }
        tls
    }

    /// Issues a certificate that is valid for any of the members.
    fn certificate(&self) -> IssuedCert {
        self.ca.issue(&[self.cluster.host()])
    }

    fn install_cert(&self, member: usize, issued: &IssuedCert) {
        issued.write(self.cluster.dir(), &format!("infra{member}"));
    }

    /// The whole command line of a member.
    fn command(&self, member: usize) -> Command {
        let file = |name: &str| self.cluster.dir().join(name);
        let mut command = self.cluster.command(member);
        for side in ["", "peer-"] {
            command
                .arg(format!("-{side}cert-file"))
                .arg(file(&format!("infra{member}.pem")))
                .arg(format!("-{side}key-file"))
                .arg(file(&format!("infra{member}.key")))
                .arg(format!("-{side}trusted-ca-file"))
                .arg(file("ca.pem"))
                .arg(format!("-{side}client-cert-auth"));
        }
        command.args(["-initial-cluster", &self.cluster.initial_cluster()]);
        command
    }

    fn start_all(&mut self) {
        for member in 0..self.cluster.size() {
            let command = self.command(member);
            self.cluster.start_with(member, command);
        }
    }

    fn await_log(&mut self, member: usize, message: &str) {
        let process = self.cluster.process(member);
        wait_until(&format!("member {member} logs {message:?}"), || {
            assert!(process.is_running(), "member {member} exited");
            process.log().contains(message)
        });
    }
}

#[test]
fn reported_expiry_is_the_earliest_of_the_chain() {
    let [expired, current] = [ValidityPeriod::Expired, ValidityPeriod::Current]
        .map(|it| TestCa::with_validity("root", it));
    // Both have the same name, and only the one that has signed counts.
    let trusted = format!("{}{}", expired.pem, current.pem);
    for (root, is_expired) in [(&expired, true), (&current, false)] {
        let mut cluster = Cluster::new(1).with_peer_https();
        let intermediate = root.intermediate("intermediate");
        let mut issued = intermediate.issue(&[cluster.host()]);
        issued.certificate += &intermediate.pem;
        issued.write(cluster.dir(), "own");
        replace_file(&cluster.dir().join("ca.pem"), &trusted);
        let mut command = cluster.command(0);
        command.current_dir(cluster.dir()).arg("-peer-trusted-ca-file=ca.pem");
        command.args(["-peer-cert-file=own.pem", "-peer-key-file=own.key"]);
        cluster.start_with(0, command);
        cluster.await_ready();
        let variables = cluster.get(0, "/debug/vars").body;
        for text in ["its CA CN=root", "2001-01-01T"] {
            assert_eq!(variables.contains(text), is_expired, "{variables}");
        }
    }
}

#[test]
fn cluster_forms_and_serves_with_mutual_tls() {
    let mut tls = TlsCluster::new(SIZE);
    tls.start_all();
    let TlsCluster { cluster, .. } = &mut tls;
    cluster.await_ready();
    cluster.put(0, "/message", "secret");
    assert_eq!(cluster.get_quorum(2, "/message").at("/node/value"), "secret");

    // A member that was down catches up over TLS as well.
    cluster.kill(1);
    cluster.put(0, "/message", "newer");
    let command = tls.command(1);
    tls.cluster.start_with(1, command);
    tls.cluster.await_ready();
    assert_eq!(tls.cluster.get_quorum(1, "/message").at("/node/value"), "newer");
}

/// With auth enabled, a client without a password is the user that its certificate names.
#[test]
fn client_certificate_authenticates_its_common_name() {
    let root = "Basic cm9vdDpwdw==";
    let mut tls = TlsCluster::new(1);
    tls.start_all();
    let TlsCluster { cluster, .. } = &mut tls;
    cluster.await_ready();
    let send = |method: &str, path: &str, auth: Option<&str>, body: &str| {
        let auth = auth.map(|auth| ("Authorization".to_owned(), auth.to_owned()));
        let headers = auth.into_iter().collect();
        let body = (!body.is_empty()).then_some(body);
        let response = cluster.client.request(method, &cluster.url(0, path), &headers, body);
        response.expect("the server responds").status
    };
    wait_until("the version of the cluster is decided", || {
        send("PUT", "/v2/auth/users/root", None, r#"{"user":"root","password":"pw"}"#) == 201
    });
    let role = r#"{"role":"r","permissions":{"kv":{"read":["/own*"],"write":["/own*"]}}}"#;
    // All certificates of these tests have this common name.
    let user = r#"{"user":"infra","password":"pw","roles":["r"]}"#;
    assert_eq!(send("PUT", "/v2/auth/roles/r", None, role), 201);
    assert_eq!(send("PUT", "/v2/auth/users/infra", None, user), 200);
    assert_eq!(send("PUT", "/v2/auth/enable", None, ""), 200);
    assert_eq!(send("DELETE", "/v2/auth/roles/guest", Some(root), ""), 200);
    assert_eq!(send("PUT", "/v2/keys/own", None, ""), 201);
    assert_eq!(send("PUT", "/v2/keys/other", None, ""), 401);
    assert_eq!(
        send("GET", "/v2/keys/own", Some("Basic cm9vdDpubw=="), ""),
        401,
        "wrong credentials override the certificate"
    );
    assert_eq!(send("GET", "/v2/auth/users", None, ""), 401, "the user infra is not root");
    assert_eq!(send("PUT", "/v2/keys/other", Some(root), ""), 201);
}

#[test]
fn last_common_name_counts_in_any_string_type() {
    let mut tls = TlsCluster::new(1);
    let mut command = tls.command(0);
    command.arg("-client-cert-allowed-cn=infra");
    tls.cluster.start_with(0, command);
    tls.cluster.await_ready();
    for (first, last, is_allowed) in [
        ("infra", "alice".into(), false),
        ("infra", DnValue::UniversalString("alice".try_into().unwrap()), false),
        ("Users", "infra".into(), true),
        ("Users", DnValue::PrintableString("infra".try_into().unwrap()), true),
        ("Users", DnValue::TeletexString("infra".try_into().unwrap()), true),
        ("Users", DnValue::BmpString("infra".try_into().unwrap()), true),
    ] {
        let client = Client::with_tls(&tls.ca, Some(&tls.ca.issue_for_path(first, last.clone())));
        assert_eq!(client.get(&tls.cluster.url(0, "/version")).is_ok(), is_allowed, "{last:?}");
    }
}

#[test]
#[ignore = "slow"]
fn proxy_certificate_names_no_user() {
    let v2_auth = [
        ("PUT", "/v2/auth/users/root", r#"{"user":"root","password":"pw"}"#),
        ("PUT", "/v2/auth/enable", ""),
        ("DELETE", "/v2/auth/roles/guest", ""),
    ];
    let v3_auth = [
        ("POST", "/v3/auth/user/add", r#"{"name":"root","password":"pw"}"#),
        ("POST", "/v3/auth/user/grant", r#"{"user":"root","role":"root"}"#),
        ("POST", "/v3/auth/enable", "{}"),
    ];
    for setup in [v2_auth, v3_auth] {
        let mut tls = TlsCluster::new(1);
        let mut command = tls.command(0);
        // The proxy's certificate names no host.
        command.arg("-peer-skip-client-san-verification");
        tls.cluster.start_with(0, command);
        let TlsCluster { cluster, ca } = &mut tls;
        cluster.await_ready();
        let certificate = ca.issue_for_user("root");
        certificate.write(cluster.dir(), "proxy");
        let root = Client::with_tls(ca, Some(&certificate));
        let send = |client: &Client, method, url: String, body: &str| {
            // This header asks a proxy to drop its own mark.
            let headers = [("Connection".to_owned(), "grpcgateway-accept".to_owned())].into();
            let response =
                client.request(method, &url, &headers, (!body.is_empty()).then_some(body));
            response.expect("the server responds").status
        };
        for (method, path, body) in setup {
            wait_until(path, || send(&root, method, cluster.url(0, path), body) < 300);
        }
        let dir = cluster.dir().display();
        let proxy = Proxy::started(&[
            "-proxy=on",
            "-proxy-dial-timeout=30000",
            &format!("-initial-cluster={}", cluster.initial_cluster()),
            &format!("-peer-cert-file={dir}/proxy.pem"),
            &format!("-peer-key-file={dir}/proxy.key"),
            &format!("-peer-trusted-ca-file={dir}/ca.pem"),
        ]);
        let anonymous = |method, path, body| send(&Client::new(), method, proxy.url(path), body);
        for (method, path) in [
            ("GET", "/v2/keys/"),
            ("GET", "/v2/auth/users"),
            ("GET", "/quorate/usage"),
            ("DELETE", "/v2/members/7"),
        ] {
            assert_ne!(send(&root, method, cluster.url(0, path), ""), 401, "{path}");
            assert_eq!(anonymous(method, path, ""), 401, "{path}");
        }
        assert_eq!(anonymous("GET", "/quorate/backup", ""), 401);
        assert_eq!(anonymous("POST", "/v3/kv/range", r#"{"key":"aw=="}"#) / 100, 4);
    }
}

/// Root can read any file, so a repair in place stands in for `chmod`: size and time stay the same.
#[test]
fn failed_reload_is_retried() {
    let mut tls = TlsCluster::new(1);
    tls.start_all();
    tls.cluster.await_ready();
    let path = tls.cluster.dir().join("infra0.key");
    let key = fs::read_to_string(&path).expect("the key is text");
    replace_file(&path, &" ".repeat(key.len()));
    tls.await_log(0, "cannot reload TLS files");
    let mut file = fs::File::options().write(true).open(&path).expect("the key is writable");
    let modified = file.metadata().and_then(|it| it.modified()).expect("the file has a time");
    file.write_all(key.as_bytes()).expect("the key is written");
    file.set_modified(modified).expect("the time is set");
    tls.await_log(0, "reloaded the TLS files");
}

#[test]
#[ignore = "needs curl"]
fn curl_is_accepted_only_with_a_client_certificate() {
    require::program("curl");
    let mut tls = TlsCluster::new(1);
    tls.start_all();
    tls.cluster.await_ready();
    let dir = tls.cluster.dir().to_owned();
    let version = tls.cluster.url(0, "/version");
    let curl = |args: &[&str], url: &str| {
        let mut command = Command::new("curl");
        command.args(["-sS", "--cacert"]).arg(dir.join("ca.pem")).args(args).arg(url);
        let output = command.output().expect("curl runs");
        (output.status.success(), String::from_utf8_lossy(&output.stdout).into_owned())
    };
    let certificate = dir.join("client.pem").to_string_lossy().into_owned();
    let key = dir.join("client.key").to_string_lossy().into_owned();
    let (succeeded, stdout) = curl(&["--cert", &certificate, "--key", &key], &version);
    assert!(succeeded && stdout.contains("etcdserver"), "{stdout}");

    let (succeeded, stdout) = curl(&[], &version);
    assert!(!succeeded && stdout.is_empty(), "{stdout}");
    tls.await_log(0, "the client sent no certificate, but -client-cert-auth");

    let (succeeded, stdout) = curl(&[], &version.replace("https", "http"));
    assert!(succeeded);
    assert_eq!(stdout, "Client sent an HTTP request to an HTTPS server.\n");
    tls.await_log(0, "the client sent a plain HTTP request to a port with TLS");
}

/// Starts two members. The second presents the certificate from `issue` instead of a valid one.
fn start_with_bad_cert(issue: impl FnOnce(&TlsCluster) -> IssuedCert) -> TlsCluster {
    let mut tls = TlsCluster::new(2);
    let cert = issue(&tls);
    tls.install_cert(1, &cert);
    tls.start_all();
    tls
}

#[test]
fn certificate_from_an_unknown_ca_is_logged_by_both_peers() {
    let mut tls = start_with_bad_cert(|tls| TestCa::new("other").issue(&[tls.cluster.host()]));
    let local = "its certificate was refused here: it is signed by an unknown CA";
    let remote =
        "it refused the handshake: the certificate sent to it is signed by a CA that it does not";
    tls.await_log(0, local);
    tls.await_log(1, remote);
}

#[test]
fn expired_certificate_is_logged_by_both_peers() {
    let mut tls = start_with_bad_cert(|tls| {
        tls.ca.issue_with(&[tls.cluster.host()], ValidityPeriod::Expired)
    });
    tls.await_log(0, "its certificate was refused here: it expired at 2001-01-01T00:00:00Z");
    tls.await_log(1, "it refused the handshake: the certificate sent to it has expired");
    tls.await_log(1, "will be refused: it expired at 2001-01-01T00:00:00Z");
}

#[test]
fn certificate_for_another_host_is_logged_by_both_peers() {
    let mut tls = start_with_bad_cert(|tls| tls.ca.issue(&["elsewhere"]));
    let host = tls.cluster.host().to_owned();
    tls.await_log(0, &format!("it is not valid for {host}, only for"));
    tls.await_log(0, "elsewhere");
    tls.await_log(1, "it refused the handshake: it rejected the certificate sent to it");
}

/// Two machines are set up again with another naming policy, while the third has the data.
#[test]
#[ignore = "slow"]
fn member_with_a_refused_certificate_prevents_a_second_cluster() {
    let mut tls = TlsCluster::new(SIZE);
    tls.start_all();
    tls.cluster.await_ready();
    tls.cluster.put(2, "/message", "kept");
    let reinstalled = [0, 1];
    for member in reinstalled {
        tls.cluster.kill(member);
        fs::remove_dir_all(tls.cluster.data_dir(member)).expect("the data can be deleted");
        tls.install_cert(member, &tls.ca.issue(&[tls.cluster.host(), "new.example.com"]));
    }
    for member in reinstalled {
        let mut command = tls.command(member);
        command.arg("-peer-cert-allowed-hostname=new.example.com");
        tls.cluster.start_with(member, command);
    }
    for member in reinstalled {
        let process = tls.cluster.process(member);
        let names_only_the_survivor = |line: &str| {
            line.contains("waiting to form the cluster")
                && line.contains("only certificates for new.example.com")
                && !line.contains(&format!("infra{}", 1 - member))
        };
        wait_until("the member waits only for the survivor", || {
            process.log().lines().any(names_only_the_survivor)
        });
    }
    assert_eq!(tls.cluster.get_local(2, "/message").at("/node/value"), "kept");
}

#[test]
fn missing_peer_certificate_is_logged_by_both_peers() {
    let mut tls = TlsCluster::new(2);
    let command = tls.command(0);
    tls.cluster.start_with(0, command);
    // This member has no certificate and listens without TLS, but trusts the right CA.
    let mut command = tls.cluster.command(1);
    command.arg("-peer-trusted-ca-file").arg(tls.cluster.dir().join("ca.pem"));
    command.args(["-listen-peer-urls", &tls.cluster.peer_url(1).replace("https", "http")]);
    let client_url = tls.cluster.url(1, "").replace("https", "http");
    command.args(["-listen-client-urls", &client_url, "-advertise-client-urls", &client_url]);
    command.args(["-initial-cluster", &tls.cluster.initial_cluster()]);
    tls.cluster.start_with(1, command);
    tls.await_log(
        0,
        "the client sent no certificate, but -client-cert-auth or -peer-client-cert-auth",
    );
    tls.await_log(1, "it requires a certificate, and none was sent");
    // The other way round: one side uses TLS, and the other does not.
    tls.await_log(0, "the server does not speak TLS");
    tls.await_log(1, "the client began a TLS handshake on a port without TLS");
}

#[test]
#[ignore = "slow"]
fn certificates_are_replaced_under_load_without_a_failed_request() {
    let mut tls = TlsCluster::new(SIZE);
    tls.start_all();
    tls.cluster.await_ready();
    let stop = AtomicBool::new(false);
    let urls: Vec<String> =
        (0..SIZE).map(|member| tls.cluster.url(member, "/v2/keys/load")).collect();
    let client = &tls.cluster.client.clone();
    thread::scope(|scope| {
        let load: Vec<_> = urls
            .iter()
            .map(|url| {
                let stop = &stop;
                scope.spawn(move || {
                    let mut done = 0;
                    while !stop.load(Ordering::Relaxed) {
                        client
                            .put(url, &format!("value={done}"))
                            .expect("the server responds")
                            .ok();
                        done += 1;
                    }
                    done
                })
            })
            .collect();
        for member in 0..SIZE {
            let reloaded = "reloaded the TLS files";
            let renewed = tls.certificate();
            tls.install_cert(member, &renewed);
            tls.await_log(member, reloaded);
            let reloads =
                |tls: &mut TlsCluster| tls.cluster.process(member).log().matches(reloaded).count();
            let before = reloads(&mut tls);
            tls.cluster.process(member).signal(Signal::HUP);
            wait_until("SIGHUP reloads the files", || reloads(&mut tls) > before);
        }
        stop.store(true, Ordering::Relaxed);
        let done: Vec<i32> =
            load.into_iter().map(|load| load.join().expect("no failure")).collect();
        assert!(done.iter().all(|done| *done > 0), "a client sent no request: {done:?}");
    });
}

/// `-client-crl-file` is a flag of etcd 3.4, and may be set in the environment.
#[test]
fn client_is_refused_once_the_crl_lists_its_certificate() {
    let mut tls = TlsCluster::new(1);
    let crl = tls.cluster.dir().join("crl.pem");
    let cert = tls.ca.issue(&["client"]);
    replace_file(&crl, &tls.ca.crl(&[]));
    let mut command = tls.command(0);
    command.env("ETCD_CLIENT_CRL_FILE", &crl);
    tls.cluster.start_with(0, command);
    tls.cluster.await_ready();
    let version = tls.cluster.url(0, "/version");
    let client = Client::with_tls(&tls.ca, Some(&cert));
    assert_eq!(client.get(&version).expect("the server responds").status, 200);

    replace_file(&crl, &tls.ca.crl(&[&cert]));
    // The first failure may be the existing connection, which is cut. The next one is refused.
    wait_until("the CRL is reloaded, and the client is refused", || {
        let process = tls.cluster.process(0);
        client.get(&version).is_err()
            && process.log().contains("its certificate was refused here: it was revoked")
    });
    assert_eq!(tls.cluster.client.get(&version).expect("the server responds").status, 200);
}

#[test]
fn cluster_forms_with_peer_auto_tls() {
    let mut cluster = Cluster::new(2).with_flags(&["-peer-auto-tls"]);
    let list = cluster.initial_cluster().replace("http:", "https:");
    for member in 0..2 {
        let peer_url = cluster.peer_url(member).replace("http:", "https:");
        cluster.start_with_args(
            member,
            &[
                "-listen-peer-urls",
                &peer_url,
                "-initial-advertise-peer-urls",
                &peer_url,
                "-initial-cluster",
                &list,
            ],
        );
    }
    cluster.await_ready();
    cluster.put(0, "/a", "1");
    assert_eq!(cluster.get_quorum(1, "/a").at("/node/value"), "1");
}

/// etcd creates a key on the curve P-521.
#[test]
#[ignore = "needs etcd 3.4"]
fn cluster_forms_with_etcd_members_under_peer_auto_tls() {
    let etcd = etcd::server();
    let mut cluster = Cluster::new(3).with_flags(&["-peer-auto-tls"]);
    let list = cluster.initial_cluster().replace("http:", "https:");
    for member in 0..3 {
        let peer_url = cluster.peer_url(member).replace("http:", "https:");
        let mut command = match member {
            0 => cluster.command(member),
            _ => cluster.command_for(&etcd, member),
        };
        if member > 0 {
            command.args(etcd::v2_flags(&etcd));
        }
        command.args(["-listen-peer-urls", &peer_url, "-initial-advertise-peer-urls", &peer_url]);
        command.args(["-initial-cluster", &list]);
        cluster.start_with(member, command);
    }
    cluster.await_ready();
    cluster.put(0, "/a", "1");
    assert_eq!(cluster.get_quorum(2, "/a").at("/node/value"), "1");
}

#[test]
fn incomplete_tls_flags_are_refused_before_creating_files() {
    let dir = tempfile::tempdir().expect("a directory");
    let data = dir.path().join("data");
    let ca = TestCa::new("one");
    ca.issue(&["a"]).write(dir.path(), "one");
    let refused = |flags: &[&str], text: &str| {
        let mut command = Command::new(QUORATE);
        command.arg("-data-dir").arg(&data).current_dir(dir.path());
        command.args(["-listen-client-urls", "https://127.0.0.1:0"]);
        command.args(["-advertise-client-urls", "https://127.0.0.1:2379"]).args(flags);
        let exit = run(command);
        exit.assert_refused(1, text);
        assert!(is_absent(&data), "the data directory was created for {flags:?}");
    };
    refused(
        &[],
        "cannot listen on TLS for https://127.0.0.1:0: KeyFile and CertFile are not presented",
    );
    let file = |name: &str| dir.path().join(name).to_string_lossy().into_owned();
    let certificate = file("one.pem");
    let key = file("one.key");
    let absent = file("absent");
    refused(
        &["-cert-file", &certificate],
        "error verifying flags, -cert-file and -key-file must be set together",
    );
    refused(
        &["-cert-file", &certificate, "-key-file", &absent],
        &format!("cannot read {absent}: No such file or directory (os error 2)"),
    );
    refused(
        &["-cert-file", &certificate, "-key-file", &key, "-client-cert-auth"],
        "error verifying flags, -client-cert-auth needs -trusted-ca-file",
    );
}

#[test]
#[ignore = "slow"]
fn follower_fetches_a_large_v2_store_with_its_certificate() {
    let mut tls = TlsCluster::new(SIZE);
    tls.start_all();
    tls.cluster.await_ready();
    let leader = tls.cluster.leader();
    let follower = (leader + 1) % SIZE;
    tls.cluster.terminate(follower);
    // More than the leader keeps in memory for followers that lag.
    let value = "v".repeat(1_000_000);
    for key in 0..45 {
        tls.cluster.put(leader, &format!("/large/{}", key % 3), &value);
    }
    let command = tls.command(follower);
    tls.cluster.start_with(follower, command);
    tls.await_log(follower, "fetching a snapshot from");
    tls.await_log(follower, "installed a snapshot");
    tls.cluster.await_converged("/large");
}

#[test]
fn wildcard_before_a_single_label_matches_one_label() {
    let ca = TestCa::new("headless service");
    let mut cluster = Cluster::new(1).with_tls_by(&ca, "infra");
    ca.issue(&["*.etcd", cluster.host()]).write(cluster.dir(), "member");
    // The name of a socket is its host name for TLS, and needs no DNS.
    let sockets = ["m0.etcd", "a.m0.etcd"]
        .map(|name| format!("unixs://{}/{name}:0", cluster.dir().display()));
    let urls = format!("{},{}", cluster.url(0, ""), sockets.join(","));
    cluster.start_with_args(0, &["-listen-client-urls", &urls]);
    cluster.await_ready();
    for (socket, matches) in sockets.iter().zip([true, false]) {
        let mut backup = clean_command(binary());
        backup.current_dir(cluster.dir()).args(["backup", "-to-dir=saved", "--endpoints", socket]);
        backup.args(["--cacert=ca.pem", "--cert=member.pem", "--key=member.key"]);
        let output = backup.output().expect("it runs");
        assert_eq!(output.status.success(), matches, "{output:?}");
    }
}
