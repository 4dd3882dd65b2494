//! Tests of handshakes over real sockets, and of the errors that both ends report.

use std::net::Ipv4Addr;
use std::path::Path;
use std::sync::Arc;

use quorate_core::Config;
use quorate_core::base::tls::{Certificate, HandshakeError, TlsRole};
use quorate_core::base::url::Scheme;
use quorate_core::config::Settings;
use quorate_shell::{ConnectInfo, Endpoint, Listener as _, PendingConnection as _};
use rustls::client::Resumption;
use rustls::{ClientConfig, HandshakeKind};
use tempfile::TempDir;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpListener;
use tokio_rustls::TlsConnector;

use super::super::listener::BoundListener;
use super::super::socket::Socket;
use super::{MaybeTlsStream, PortTls, TlsContext, TlsManager};

/// Shared with the black-box tests.
#[path = "../../../../../tests/support/certificates.rs"]
mod certificates;
use certificates::{IssuedCert, TestCa, ValidityPeriod};

const HELLO: &[u8] = b"hello";

/// The results at both ends of a connection.
struct HandshakeResults {
    accepted: Result<ConnectInfo, HandshakeError>,
    /// The bytes read, or the error.
    dialled: Result<Vec<u8>, String>,
}

/// The files and flags of one end.
struct TlsPeer {
    dir: TempDir,
    flags: Vec<(&'static str, String)>,
}

impl TlsPeer {
    fn new() -> Self {
        Self { dir: tempfile::tempdir().unwrap(), flags: Vec::new() }
    }

    fn with_cert(mut self, issued: &IssuedCert) -> Self {
        issued.write(self.dir.path(), "own");
        self.set("peer-cert-file", "own.pem");
        self.set("peer-key-file", "own.key");
        self
    }

    fn with_ca(mut self, ca: &TestCa) -> Self {
        ca.write(&self.dir.path().join("ca.pem"));
        self.set("peer-trusted-ca-file", "ca.pem");
        self
    }

    fn requiring_cert(mut self) -> Self {
        self.flags.push(("peer-client-cert-auth", "true".into()));
        self
    }

    fn set(&mut self, flag: &'static str, file: &str) {
        self.flags.push((flag, path(self.dir.path(), file)));
    }

    fn tls(&self) -> Arc<TlsManager> {
        let settings = self
            .flags
            .iter()
            .fold(Settings::new(), |settings, (flag, value)| settings.flag(flag, value.as_str()));
        Arc::new(TlsManager::new(&Config::validate(settings, [0; 32]).unwrap()))
    }

    fn loaded(&self) -> Arc<TlsManager> {
        let tls = self.tls();
        tls.ensure_loaded().unwrap();
        tls
    }
}

fn port_tls(manager: Arc<TlsManager>) -> PortTls {
    PortTls { manager, role: TlsRole::Peer, allows_plaintext: false }
}

fn path(dir: &Path, file: &str) -> String {
    dir.join(file).to_str().unwrap().to_owned()
}

/// Connects over loopback with `host` as server name. The server sends `HELLO` if it accepts.
async fn handshake(server: &TlsPeer, client: &TlsPeer, host: &str) -> HandshakeResults {
    let (server, client) = (server.loaded(), client.loaded());
    connect(Some(server), &client, Scheme::Https, host).await
}

async fn connect(
    server: Option<Arc<TlsManager>>,
    client: &Arc<TlsManager>,
    scheme: Scheme,
    host: &str,
) -> HandshakeResults {
    let socket = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = socket.local_addr().unwrap();
    let mut listener = BoundListener::new(socket, server.map(port_tls));
    let accepting = async {
        let (mut stream, connect_info) = listener.accept().await.unwrap().establish().await?;
        stream.write_all(HELLO).await.unwrap();
        stream.flush().await.unwrap();
        Ok(connect_info)
    };
    let dialling = async {
        let stream = Socket::Tcp(tokio::net::TcpStream::connect(address).await.unwrap());
        let to = Endpoint { role: TlsRole::Peer, scheme, host: host.into(), port: address.port() };
        let mut stream = match to.scheme {
            Scheme::Http => MaybeTlsStream::plain(stream),
            Scheme::Https => client.connect(to.role, &to.host, stream, &[]).await?,
        };
        stream.write_all(b"GET / HTTP/1.1\r\n\r\n").await?;
        stream.flush().await?;
        let mut received = Vec::with_capacity(4096);
        stream.read_buf(&mut received).await?;
        Ok(received)
    };
    let (accepted, dialled) = tokio::join!(accepting, dialling);
    HandshakeResults {
        accepted,
        dialled: dialled.map_err(|error: std::io::Error| error.to_string()),
    }
}

/// The errors of the server and of the client, when one refuses the other.
async fn handshake_errors(server: &TlsPeer, client: &TlsPeer, host: &str) -> (String, String) {
    let results = handshake(server, client, host).await;
    (results.accepted.unwrap_err().to_string(), results.dialled.unwrap_err())
}

#[track_caller]
fn assert_contains(text: &str, part: &str) {
    assert!(text.contains(part), "{text:?} does not say {part:?}");
}

#[tokio::test]
async fn valid_client_certificate_is_accepted_and_identified() {
    let ca = TestCa::new("one");
    let server = TlsPeer::new().with_cert(&ca.issue(&["127.0.0.1"])).with_ca(&ca);
    let presented = ca.issue(&["infra1.example.com", "10.0.0.1", "::1"]);
    let client = TlsPeer::new().with_cert(&presented).with_ca(&ca);
    let results = handshake(&server.requiring_cert(), &client, "127.0.0.1").await;
    assert_eq!(results.dialled.unwrap(), HELLO);
    let certificate = Certificate {
        common_name: Some("infra".into()),
        dns_names: vec!["infra1.example.com".into()],
        addresses: vec!["10.0.0.1".parse().unwrap(), "::1".parse().unwrap()],
    };
    let accepted = results.accepted.unwrap();
    assert_eq!((accepted.secure, accepted.certificate), (true, Some(certificate)));
    assert!(accepted.address.is_some_and(|address| address.is_loopback()));
}

#[tokio::test]
async fn client_certificate_is_optional_only_without_a_trusted_ca() {
    let ca = TestCa::new("one");
    let server = TlsPeer::new().with_cert(&ca.issue(&["localhost"]));
    let client = TlsPeer::new().with_ca(&ca);
    let results = handshake(&server, &client, "localhost").await;
    assert_eq!(results.dialled.unwrap(), HELLO);
    let accepted = results.accepted.unwrap();
    assert_eq!((accepted.secure, accepted.certificate), (true, None));
    let (_, error) = handshake_errors(&server.with_ca(&ca), &client, "localhost").await;
    assert_contains(&error, "it requires a certificate");
}

#[tokio::test]
async fn invalid_server_certificate_is_reported_at_both_ends() {
    let (one, other) = (TestCa::new("one"), TestCa::new("other"));
    let client = TlsPeer::new().with_ca(&one);
    let server = |issued: &IssuedCert| TlsPeer::new().with_cert(issued);

    let (presenter_error, verifier_error) =
        handshake_errors(&server(&other.issue(&["a"])), &client, "a").await;
    assert_contains(&verifier_error, "it is signed by an unknown CA");
    assert_contains(&verifier_error, "(subject CN=infra, issuer CN=other)");
    assert_contains(&presenter_error, "signed by a CA that it does not trust");

    let expired = one.issue_with(&["a"], ValidityPeriod::Expired);
    let (presenter_error, verifier_error) = handshake_errors(&server(&expired), &client, "a").await;
    assert_contains(
        &verifier_error,
        "it expired at 2001-01-01T00:00:00Z, and the current time is 20",
    );
    assert_contains(&presenter_error, "has expired or is not valid yet");

    let early = one.issue_with(&["a"], ValidityPeriod::NotYetValid);
    let (presenter_error, verifier_error) = handshake_errors(&server(&early), &client, "a").await;
    assert_contains(&verifier_error, "it is not valid before 2200-01-01T00:00:00Z");
    assert_contains(&presenter_error, "it refused the handshake");

    let (presenter_error, verifier_error) =
        handshake_errors(&server(&one.issue(&["b", "10.0.0.1"])), &client, "a").await;
    assert_contains(&verifier_error, "it is not valid for a, only for ");
    assert_contains(&verifier_error, "10.0.0.1");
    assert_contains(&presenter_error, "it rejected the certificate sent to it");
}

#[tokio::test]
async fn invalid_client_certificate_is_reported_at_both_ends() {
    let (one, other) = (TestCa::new("one"), TestCa::new("other"));
    let server = TlsPeer::new().with_cert(&one.issue(&["a"])).with_ca(&one).requiring_cert();
    let client = || TlsPeer::new().with_ca(&one);

    let (verifier_error, presenter_error) = handshake_errors(&server, &client(), "a").await;
    assert_contains(&verifier_error, "the client sent no certificate");
    assert_contains(&presenter_error, "it requires a certificate, and none was sent");

    let (verifier_error, presenter_error) =
        handshake_errors(&server, &client().with_cert(&other.issue(&["a"])), "a").await;
    assert_contains(&verifier_error, "it is signed by an unknown CA");
    assert_contains(&presenter_error, "signed by a CA that it does not trust");

    let expired = client().with_cert(&one.issue_with(&["a"], ValidityPeriod::Expired));
    let (verifier_error, presenter_error) = handshake_errors(&server, &expired, "a").await;
    assert_contains(&verifier_error, "it expired at 2001-01-01T00:00:00Z");
    assert_contains(&presenter_error, "has expired or is not valid yet");
}

#[tokio::test]
async fn http_https_mismatch_is_reported_at_both_ends() {
    let ca = TestCa::new("one");
    let server = TlsPeer::new().with_cert(&ca.issue(&["a"]));
    let client = TlsPeer::new().with_ca(&ca);
    let (server, client) = (server.loaded(), client.loaded());

    let plain_to_tls = connect(Some(server), &client, Scheme::Http, "a").await;
    assert_eq!(plain_to_tls.accepted, Err(HandshakeError::PlainRequest));
    let response = String::from_utf8(plain_to_tls.dialled.unwrap()).unwrap();
    assert!(response.starts_with("HTTP/1.1 400 Bad Request\r\n"), "{response}");
    assert_contains(&response, "Client sent an HTTP request to an HTTPS server.");

    let tls_to_plain = connect(None, &client, Scheme::Https, "a").await;
    assert_eq!(tls_to_plain.accepted, Err(HandshakeError::TlsHello));
    assert_eq!(tls_to_plain.dialled, Err(HandshakeError::NotTls.to_string()));

    let plain = connect(None, &client, Scheme::Http, "a").await;
    let connect_info =
        ConnectInfo { address: Some(Ipv4Addr::LOCALHOST.into()), ..ConnectInfo::default() };
    assert_eq!((plain.accepted, plain.dialled), (Ok(connect_info), Ok(HELLO.to_vec())));
}

#[tokio::test]
async fn auto_tls_certificate_is_accepted_only_by_auto_tls_peers() {
    let mut auto = TlsPeer::new();
    auto.flags.push(("peer-auto-tls", "true".into()));
    assert_eq!(handshake(&auto, &auto, "anywhere").await.dialled.unwrap(), HELLO);
    let strict = TlsPeer::new().with_ca(&TestCa::new("one"));
    assert!(handshake(&auto, &strict, "localhost").await.dialled.is_err());
}

#[tokio::test]
async fn unusable_file_is_named_in_the_error() {
    let ca = TestCa::new("one");
    let (one, two) = (ca.issue(&["a"]), ca.issue(&["a"]));
    let cause = |end: &TlsPeer| end.tls().ensure_loaded().unwrap_err();
    let error_with = |file: &str, text: &str| {
        let end = TlsPeer::new().with_cert(&one).with_ca(&ca);
        std::fs::write(end.dir.path().join(file), text).unwrap();
        cause(&end)
    };
    assert_contains(&error_with("own.pem", ""), "own.pem holds no certificate in PEM");
    assert_contains(&error_with("own.key", "x"), "own.key holds no private key in PEM");
    assert_contains(&error_with("ca.pem", &one.key), "ca.pem holds no certificate in PEM");
    assert_contains(&error_with("own.key", &two.key), "own.key does not match the certificate in ");

    assert_contains(&error_with("own.pem", &one.key), "are the certificate and key files swapped?");
    let truncated = one.certificate.replace("-----END", "----END");
    assert_contains(&error_with("own.pem", &truncated), "own.pem is damaged");

    let mut absent = TlsPeer::new();
    absent.set("peer-trusted-ca-file", "absent");
    assert_contains(&cause(&absent), "absent: No such file");
}

#[tokio::test]
async fn reloaded_file_applies_to_new_connections_unless_invalid() {
    let ca = TestCa::new("one");
    let server = TlsPeer::new().with_cert(&ca.issue(&["a"]));
    let client = TlsPeer::new().with_ca(&ca);
    let tls = server.loaded();
    let client = client.loaded();
    let connect_to_b = async || connect(Some(Arc::clone(&tls)), &client, Scheme::Https, "b").await;
    assert!(connect_to_b().await.dialled.is_err());

    std::fs::write(server.dir.path().join("own.pem"), "spoilt").unwrap();
    assert!(tls.load().is_err());
    assert!(connect(Some(Arc::clone(&tls)), &client, Scheme::Https, "a").await.dialled.is_ok());

    ca.issue(&["b"]).write(server.dir.path(), "own");
    tls.load().unwrap();
    assert_eq!(connect_to_b().await.dialled.unwrap(), HELLO);
}

#[tokio::test]
async fn revoked_certificate_fails_new_and_open_connections() {
    let ca = TestCa::new("one");
    let (good, bad) = (ca.issue(&["a"]), ca.issue(&["a"]));
    let end = |issued: &IssuedCert, revoked: &[&IssuedCert]| {
        let mut end = TlsPeer::new().with_cert(issued).with_ca(&ca).requiring_cert();
        certificates::replace_file(&end.dir.path().join("crl.pem"), &ca.crl(revoked));
        end.set("peer-crl-file", "crl.pem");
        end
    };
    assert_eq!(
        handshake(&end(&good, &[&bad]), &end(&good, &[&bad]), "a").await.dialled.unwrap(),
        HELLO
    );
    let (verifier_error, presenter_error) =
        handshake_errors(&end(&good, &[&bad]), &end(&bad, &[]), "a").await;
    assert_contains(&verifier_error, "it was revoked");
    assert_contains(&presenter_error, "the certificate sent to it was revoked");
    let (presenter_error, verifier_error) =
        handshake_errors(&end(&bad, &[]), &end(&good, &[&bad]), "a").await;
    assert_contains(&verifier_error, "it was revoked");
    assert_contains(&presenter_error, "the certificate sent to it was revoked");

    // Another CA uses the same serial numbers.
    let other = TestCa::new("other");
    let server = end(&good, &[]);
    certificates::replace_file(&server.dir.path().join("crl.pem"), &other.crl(&[&bad]));
    let tls = server.loaded();
    let socket = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = socket.local_addr().unwrap();
    let mut listener = BoundListener::new(socket, Some(port_tls(Arc::clone(&tls))));
    let client = end(&bad, &[]).loaded();
    let dialling = async {
        let stream = Socket::Tcp(tokio::net::TcpStream::connect(address).await.unwrap());
        client.connect(TlsRole::Peer, "a", stream, &[]).await.unwrap()
    };
    let accepting = async { listener.accept().await.unwrap().establish().await.unwrap() };
    let ((mut accepted, _), mut dialled) = tokio::join!(accepting, dialling);
    let mut byte = [0];
    dialled.write_all(b"1").await.unwrap();
    dialled.flush().await.unwrap();
    accepted.read_exact(&mut byte).await.unwrap();

    certificates::replace_file(&server.dir.path().join("crl.pem"), &ca.crl(&[&bad]));
    tls.load().unwrap();
    dialled.write_all(b"2").await.unwrap();
    dialled.flush().await.unwrap();
    let error = accepted.read_exact(&mut byte).await.unwrap_err();
    assert_contains(&error.to_string(), "it was revoked while the connection was open");
    assert!(accepted.write_all(b"3").await.is_err());
}

/// A resumed session does not present the certificate again, which may have expired since.
#[tokio::test]
async fn client_cert_auth_disables_session_resumption() {
    let ca = TestCa::new("one");
    let own = ca.issue(&["a"]);
    let open = TlsPeer::new().with_cert(&own);
    let closed = TlsPeer::new().with_cert(&own).with_ca(&ca).requiring_cert();
    let client = closed.loaded();
    for (server, expected) in [(open, HandshakeKind::Resumed), (closed, HandshakeKind::Full)] {
        let tls = server.loaded();
        // Unlike a member, other clients cache sessions.
        let mut config = ClientConfig::clone(
            &client.with_context(TlsRole::Peer, TlsContext::client_config).unwrap().unwrap(),
        );
        config.resumption = Resumption::in_memory_sessions(8);
        let config = Arc::new(config);
        let mut kind = HandshakeKind::Full;
        for _ in 0..2 {
            let socket = TcpListener::bind("127.0.0.1:0").await.unwrap();
            let address = socket.local_addr().unwrap();
            let mut listener = BoundListener::new(socket, Some(port_tls(Arc::clone(&tls))));
            let accepting = async {
                let (mut stream, _) = listener.accept().await.unwrap().establish().await.unwrap();
                stream.write_all(HELLO).await.unwrap();
                stream.shutdown().await.unwrap();
            };
            let dialling = async {
                let stream = Socket::Tcp(tokio::net::TcpStream::connect(address).await.unwrap());
                let name = "a".try_into().unwrap();
                let connector = TlsConnector::from(Arc::clone(&config));
                let mut stream = connector.connect(name, stream).await.unwrap();
                stream.read_to_end(&mut Vec::new()).await.unwrap();
                stream.get_ref().1.handshake_kind().unwrap()
            };
            ((), kind) = tokio::join!(accepting, dialling);
        }
        assert_eq!(kind, expected);
    }
}

#[tokio::test]
async fn certificate_without_allowed_name_is_rejected() {
    let ca = TestCa::new("one");
    let own = ca.issue(&["a", "members.example.com"]);
    let end = |flag: &'static str, value: &str| {
        let mut end = TlsPeer::new().with_cert(&own).with_ca(&ca);
        end.flags.push((flag, value.into()));
        end
    };
    let any = end("peer-client-cert-auth", "true");
    for (flag, allowed, other) in [
        ("peer-cert-allowed-cn", "infra", "other"),
        ("peer-cert-allowed-hostname", "members.example.com", "b"),
    ] {
        let results = handshake(&end(flag, allowed), &end(flag, allowed), "a").await;
        assert_eq!(results.dialled.unwrap(), HELLO, "{flag}");
        let (verifier_error, presenter_error) =
            handshake_errors(&end(flag, other), &any, "a").await;
        assert_contains(&verifier_error, other);
        assert_contains(&presenter_error, "it does not allow the certificate sent to it");
        assert_contains(&verifier_error, "client certificate authentication failed");
        let (presenter_error, verifier_error) =
            handshake_errors(&any, &end(flag, other), "a").await;
        assert_contains(&verifier_error, other);
        assert_contains(&presenter_error, "it does not allow the certificate sent to it");
        assert_contains(&presenter_error, "remote error: tls: bad certificate");
    }
}

#[tokio::test]
async fn certificate_from_expired_ca_or_non_ca_is_rejected() {
    let old = TestCa::with_validity("old", ValidityPeriod::Expired);
    let client = TlsPeer::new().with_ca(&old);
    let (_, verifier_error) =
        handshake_errors(&TlsPeer::new().with_cert(&old.issue(&["a"])), &client, "a").await;
    assert_contains(&verifier_error, "the CA CN=old in its chain expired at 2001-01-01T00:00:00Z");

    // A directly trusted leaf certificate, such as another member's, must not act as a CA.
    let (holder, itself) = certificates::self_signed_leaf(&["a"]);
    let client = TlsPeer::new().with_ca(&holder);
    assert_eq!(
        handshake(&TlsPeer::new().with_cert(&itself), &client, "a").await.dialled.unwrap(),
        HELLO
    );
    let (_, verifier_error) =
        handshake_errors(&TlsPeer::new().with_cert(&holder.issue(&["a"])), &client, "a").await;
    assert_contains(&verifier_error, "may not sign other certificates");
}

#[tokio::test]
async fn wildcard_matches_only_one_label() {
    let ca = TestCa::new("one");
    let server = TlsPeer::new().with_cert(&ca.issue(&["*.example.com"]));
    let client = TlsPeer::new().with_ca(&ca);
    assert_eq!(handshake(&server, &client, "a.example.com").await.dialled.unwrap(), HELLO);
    let (_, verifier_error) = handshake_errors(&server, &client, "a.b.example.com").await;
    assert_contains(
        &verifier_error,
        "it is not valid for a.b.example.com, only for *.example.com (subject",
    );
}

#[tokio::test]
async fn cipher_suites_flag_restricts_only_tls_1_2() {
    let ca = TestCa::new("one");
    let mut server = TlsPeer::new().with_cert(&ca.issue(&["a"]));
    let suite = "TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384";
    server.flags.push(("cipher-suites", suite.into()));
    let provider = server.loaded().shared.crypto_provider();
    let suites = &provider.cipher_suites;
    let old = suites.iter().filter(|suite| suite.tls13().is_none());
    assert_eq!(old.map(|old| format!("{:?}", old.suite())).collect::<Vec<_>>(), [suite]);
    assert_eq!(suites.iter().filter(|suite| suite.tls13().is_some()).count(), 3);
    let client = TlsPeer::new().with_ca(&ca);
    assert_eq!(handshake(&server, &client, "a").await.dialled.unwrap(), HELLO);
}

#[tokio::test]
async fn handshake_fails_without_common_tls_version() {
    let ca = TestCa::new("ours");
    let end = |flag, version: &str| {
        let mut end = TlsPeer::new().with_cert(&ca.issue(&["a.test"])).with_ca(&ca);
        end.flags.push((flag, version.into()));
        end
    };
    let old = end("tls-max-version", "TLS1.2");
    let new = end("tls-min-version", "TLS1.3");
    let any = end("tls-min-version", "TLS1.2");
    for (server, client, connects) in
        [(&new, &old, false), (&old, &new, false), (&new, &any, true), (&old, &any, true)]
    {
        assert_eq!(handshake(server, client, "a.test").await.dialled.is_ok(), connects);
    }
}

#[tokio::test]
async fn shared_ca_is_found_in_bundles_and_chains() {
    let (root, namesake) = (TestCa::new("ca"), TestCa::new("ca"));
    let [first, second] = ["first", "second"].map(|name| root.intermediate(name));
    for (peer, client, expected) in [
        (&root, &[&namesake, &root][..], true),
        (&first, &[&first], true),
        (&root, &[&first], true),
        (&first, &[&root], true),
        (&first, &[&second], false),
        (&root, &[&namesake], false),
    ] {
        let mut member = TlsPeer::new().with_ca(peer);
        let bundle: String = client.iter().map(|ca| ca.pem.as_str()).collect();
        std::fs::write(member.dir.path().join("clients.pem"), bundle).unwrap();
        member.set("trusted-ca-file", "clients.pem");
        assert_eq!(member.loaded().has_shared_ca(), expected);
    }
}
