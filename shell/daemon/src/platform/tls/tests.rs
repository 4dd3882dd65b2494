//! Handshakes over real sockets, and what both ends report if one fails.

use std::net::Ipv4Addr;
use std::path::Path;
use std::sync::Arc;

use quorate_core::Config;
use quorate_core::base::tls::{Certificate, Failure, Role};
use quorate_core::base::url::Scheme;
use quorate_core::config::Settings;
use quorate_shell::{Caller, Endpoint, Listener as _, Pending as _};
use rustls::client::Resumption;
use rustls::{ClientConfig, HandshakeKind};
use tempfile::TempDir;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpListener;
use tokio_rustls::TlsConnector;

use super::super::listener::Bound;
use super::{Context, Stream, Tls};

/// Shared with the black-box tests.
#[path = "../../../../../tests/support/certificates.rs"]
mod certificates;
use certificates::{Authority, Issued, Valid};

const HELLO: &[u8] = b"hello";

/// The results at both ends of a connection.
struct Met {
    accepted: Result<Caller, Failure>,
    /// The bytes read, or the error.
    dialled: Result<Vec<u8>, String>,
}

/// The files and flags of one end.
struct End {
    dir: TempDir,
    flags: Vec<(&'static str, String)>,
}

impl End {
    fn new() -> Self {
        Self { dir: tempfile::tempdir().unwrap(), flags: Vec::new() }
    }

    fn showing(mut self, issued: &Issued) -> Self {
        issued.write(self.dir.path(), "own");
        self.set("peer-cert-file", "own.pem");
        self.set("peer-key-file", "own.key");
        self
    }

    fn believing(mut self, authority: &Authority) -> Self {
        authority.write(&self.dir.path().join("ca.pem"));
        self.set("peer-trusted-ca-file", "ca.pem");
        self
    }

    fn demanding(mut self) -> Self {
        self.flags.push(("peer-client-cert-auth", "true".into()));
        self
    }

    fn set(&mut self, flag: &'static str, file: &str) {
        self.flags.push((flag, path(self.dir.path(), file)));
    }

    fn tls(&self) -> Arc<Tls> {
        let settings = self
            .flags
            .iter()
            .fold(Settings::new(), |settings, (flag, value)| settings.flag(flag, value.as_str()));
        Arc::new(Tls::new(&Config::validate(settings, [0; 32]).unwrap()))
    }

    fn prepared(&self) -> Arc<Tls> {
        let tls = self.tls();
        tls.prepare().unwrap();
        tls
    }
}

fn path(dir: &Path, file: &str) -> String {
    dir.join(file).to_str().unwrap().to_owned()
}

/// Connects to `host` at an address of this machine. The server greets clients that it accepts.
async fn meet(server: &End, client: &End, host: &str) -> Met {
    let (server, client) = (server.prepared(), client.prepared());
    met(Some(server), &client, Scheme::Https, host).await
}

async fn met(server: Option<Arc<Tls>>, client: &Arc<Tls>, scheme: Scheme, host: &str) -> Met {
    let socket = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = socket.local_addr().unwrap();
    let mut listener = Bound::new(socket, server.map(|tls| (tls, Role::Peer)));
    let accepting = async {
        let (mut stream, caller) = listener.accept().await.unwrap().establish().await?;
        stream.write_all(HELLO).await.unwrap();
        stream.flush().await.unwrap();
        Ok(caller)
    };
    let dialling = async {
        let stream = tokio::net::TcpStream::connect(address).await.unwrap();
        let to = Endpoint { role: Role::Peer, scheme, host: host.into(), port: address.port() };
        let mut stream = match to.scheme {
            Scheme::Http => Stream::plain(stream),
            Scheme::Https => client.connect(to.role, &to.host, stream).await?,
        };
        stream.write_all(b"GET / HTTP/1.1\r\n\r\n").await?;
        stream.flush().await?;
        let mut said = Vec::with_capacity(4096);
        stream.read_buf(&mut said).await?;
        Ok(said)
    };
    let (accepted, dialled) = tokio::join!(accepting, dialling);
    Met { accepted, dialled: dialled.map_err(|error: std::io::Error| error.to_string()) }
}

/// The errors of the server and of the client, when one refuses the other.
async fn refused(server: &End, client: &End, host: &str) -> (String, String) {
    let met = meet(server, client, host).await;
    (met.accepted.unwrap_err().to_string(), met.dialled.unwrap_err())
}

#[track_caller]
fn assert_says(text: &str, part: &str) {
    assert!(text.contains(part), "{text:?} does not say {part:?}");
}

#[tokio::test]
async fn the_holder_of_a_good_certificate_gets_through_and_is_known() {
    let authority = Authority::new("one");
    let server = End::new().showing(&authority.issue(&["127.0.0.1"])).believing(&authority);
    let shown = authority.issue(&["infra1.example.com", "10.0.0.1", "::1"]);
    let client = End::new().showing(&shown).believing(&authority);
    let met = meet(&server.demanding(), &client, "127.0.0.1").await;
    assert_eq!(met.dialled.unwrap(), HELLO);
    let certificate = Certificate {
        common_name: Some("infra".into()),
        dns_names: vec!["infra1.example.com".into()],
        addresses: vec!["10.0.0.1".parse().unwrap(), "::1".parse().unwrap()],
    };
    let accepted = met.accepted.unwrap();
    assert_eq!((accepted.secure, accepted.certificate), (true, Some(certificate)));
    assert!(accepted.address.is_some_and(|address| address.is_loopback()));
}

#[tokio::test]
async fn nobody_is_asked_for_a_certificate_unless_it_is_demanded() {
    let authority = Authority::new("one");
    let server = End::new().showing(&authority.issue(&["localhost"])).believing(&authority);
    let client = End::new().believing(&authority);
    let met = meet(&server, &client, "localhost").await;
    assert_eq!(met.dialled.unwrap(), HELLO);
    let accepted = met.accepted.unwrap();
    assert_eq!((accepted.secure, accepted.certificate), (true, None));
}

#[tokio::test]
async fn a_certificate_of_a_server_that_fails_a_check_is_named_at_both_ends() {
    let (one, other) = (Authority::new("one"), Authority::new("other"));
    let client = End::new().believing(&one);
    let server = |issued: &Issued| End::new().showing(issued);

    let (there, here) = refused(&server(&other.issue(&["a"])), &client, "a").await;
    assert_says(&here, "it is not signed by an authority that is trusted here");
    assert_says(&here, "(subject CN=infra, issuer CN=other)");
    assert_says(&there, "not signed by an authority that it trusts");

    let expired = one.issue_for(&["a"], Valid::Once);
    let (there, here) = refused(&server(&expired), &client, "a").await;
    assert_says(&here, "it expired at 2001-01-01T00:00:00Z, and the time here is 20");
    assert_says(&there, "has expired or is not valid yet");

    let early = one.issue_for(&["a"], Valid::Later);
    let (there, here) = refused(&server(&early), &client, "a").await;
    assert_says(&here, "it is not valid before 2200-01-01T00:00:00Z");
    assert_says(&there, "it refused the handshake");

    let (there, here) = refused(&server(&one.issue(&["b", "10.0.0.1"])), &client, "a").await;
    assert_says(&here, "it is not valid for a, only for ");
    assert_says(&here, "10.0.0.1");
    assert_says(&there, "it rejected the certificate sent to it");
}

#[tokio::test]
async fn a_certificate_of_a_client_that_fails_a_check_is_named_at_both_ends() {
    let (one, other) = (Authority::new("one"), Authority::new("other"));
    let server = End::new().showing(&one.issue(&["a"])).believing(&one).demanding();
    let client = || End::new().believing(&one);

    let (here, there) = refused(&server, &client(), "a").await;
    assert_says(&here, "it sent no certificate");
    assert_says(&there, "it requires a certificate, and none was sent");

    let (here, there) = refused(&server, &client().showing(&other.issue(&["a"])), "a").await;
    assert_says(&here, "it is not signed by an authority that is trusted here");
    assert_says(&there, "not signed by an authority that it trusts");

    let expired = client().showing(&one.issue_for(&["a"], Valid::Once));
    let (here, there) = refused(&server, &expired, "a").await;
    assert_says(&here, "it expired at 2001-01-01T00:00:00Z");
    assert_says(&there, "has expired or is not valid yet");
}

#[tokio::test]
async fn sides_that_differ_about_tls_are_told() {
    let authority = Authority::new("one");
    let server = End::new().showing(&authority.issue(&["a"]));
    let client = End::new().believing(&authority);
    let (server, client) = (server.prepared(), client.prepared());

    let plain_to_tls = met(Some(server), &client, Scheme::Http, "a").await;
    assert_eq!(plain_to_tls.accepted, Err(Failure::PlainRequest));
    let answer = String::from_utf8(plain_to_tls.dialled.unwrap()).unwrap();
    assert!(answer.starts_with("HTTP/1.1 400 Bad Request\r\n"), "{answer}");
    assert_says(&answer, "Client sent an HTTP request to an HTTPS server.");

    let tls_to_plain = met(None, &client, Scheme::Https, "a").await;
    assert_eq!(tls_to_plain.accepted, Err(Failure::TlsHello));
    assert_eq!(tls_to_plain.dialled, Err(Failure::NotTls.to_string()));

    let plain = met(None, &client, Scheme::Http, "a").await;
    let caller = Caller { address: Some(Ipv4Addr::LOCALHOST.into()), ..Caller::default() };
    assert_eq!((plain.accepted, plain.dialled), (Ok(caller), Ok(HELLO.to_vec())));
}

#[tokio::test]
async fn members_that_make_their_certificates_meet_and_nobody_else_believes_them() {
    let mut auto = End::new();
    auto.flags.push(("peer-auto-tls", "true".into()));
    assert_eq!(meet(&auto, &auto, "anywhere").await.dialled.unwrap(), HELLO);
    let strict = End::new().believing(&Authority::new("one"));
    assert!(meet(&auto, &strict, "localhost").await.dialled.is_err());
}

#[tokio::test]
async fn files_that_cannot_be_used_are_named() {
    let authority = Authority::new("one");
    let (one, two) = (authority.issue(&["a"]), authority.issue(&["a"]));
    let cause = |end: &End| end.tls().prepare().unwrap_err();
    let spoilt = |file: &str, text: &str| {
        let end = End::new().showing(&one).believing(&authority);
        std::fs::write(end.dir.path().join(file), text).unwrap();
        cause(&end)
    };
    assert_says(&spoilt("own.pem", ""), "own.pem holds no certificate in PEM");
    assert_says(&spoilt("own.key", "x"), "own.key holds no private key in PEM");
    assert_says(&spoilt("ca.pem", &one.key), "ca.pem holds no certificate in PEM");
    assert_says(&spoilt("own.key", &two.key), "own.key does not belong to the certificate in ");

    assert_says(&spoilt("own.pem", &one.key), "are the certificate and key files swapped?");
    let halved = one.certificate.replace("-----END", "----END");
    assert_says(&spoilt("own.pem", &halved), "own.pem is damaged");

    let mut absent = End::new();
    absent.set("peer-trusted-ca-file", "absent");
    assert_says(&cause(&absent), "absent: No such file");
}

#[tokio::test]
async fn a_file_that_changes_counts_for_the_next_connection_unless_it_is_spoilt() {
    let authority = Authority::new("one");
    let server = End::new().showing(&authority.issue(&["a"]));
    let client = End::new().believing(&authority);
    let (tls, client) = (server.prepared(), client.prepared());
    let asked_for_b = async || met(Some(Arc::clone(&tls)), &client, Scheme::Https, "b").await;
    assert!(asked_for_b().await.dialled.is_err());

    std::fs::write(server.dir.path().join("own.pem"), "spoilt").unwrap();
    assert!(tls.load().is_err());
    assert!(met(Some(Arc::clone(&tls)), &client, Scheme::Https, "a").await.dialled.is_ok());

    authority.issue(&["b"]).write(server.dir.path(), "own");
    tls.load().unwrap();
    assert_eq!(asked_for_b().await.dialled.unwrap(), HELLO);
}

#[tokio::test]
async fn revoked_certificates_are_refused_at_both_ends_and_cut_off_where_they_stand() {
    let authority = Authority::new("one");
    let (good, bad) = (authority.issue(&["a"]), authority.issue(&["a"]));
    let end = |issued: &Issued, revoked: &[&Issued]| {
        let mut end = End::new().showing(issued).believing(&authority).demanding();
        certificates::replace(&end.dir.path().join("crl.pem"), &authority.revoke(revoked));
        end.set("peer-crl-file", "crl.pem");
        end
    };
    assert_eq!(meet(&end(&good, &[&bad]), &end(&good, &[&bad]), "a").await.dialled.unwrap(), HELLO);
    let (here, there) = refused(&end(&good, &[&bad]), &end(&bad, &[]), "a").await;
    assert_says(&here, "it was revoked");
    assert_says(&there, "the certificate sent to it was revoked");
    let (there, here) = refused(&end(&bad, &[]), &end(&good, &[&bad]), "a").await;
    assert_says(&here, "it was revoked");
    assert_says(&there, "the certificate sent to it was revoked");

    // Another authority uses the same serial numbers.
    let other = Authority::new("other");
    let server = end(&good, &[]);
    certificates::replace(&server.dir.path().join("crl.pem"), &other.revoke(&[&bad]));
    let tls = server.prepared();
    let socket = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = socket.local_addr().unwrap();
    let mut listener = Bound::new(socket, Some((Arc::clone(&tls), Role::Peer)));
    let client = end(&bad, &[]).prepared();
    let dialling = async {
        let stream = tokio::net::TcpStream::connect(address).await.unwrap();
        client.connect(Role::Peer, "a", stream).await.unwrap()
    };
    let accepting = async { listener.accept().await.unwrap().establish().await.unwrap() };
    let ((mut accepted, _), mut dialled) = tokio::join!(accepting, dialling);
    let mut byte = [0];
    dialled.write_all(b"1").await.unwrap();
    dialled.flush().await.unwrap();
    accepted.read_exact(&mut byte).await.unwrap();

    certificates::replace(&server.dir.path().join("crl.pem"), &authority.revoke(&[&bad]));
    tls.load().unwrap();
    dialled.write_all(b"2").await.unwrap();
    dialled.flush().await.unwrap();
    let error = accepted.read_exact(&mut byte).await.unwrap_err();
    assert_says(&error.to_string(), "it was revoked while the connection was open");
    assert!(accepted.write_all(b"3").await.is_err());
}

/// A resumed session does not show the certificate again, and it may have expired since.
#[tokio::test]
async fn a_client_certificate_is_required_for_each_connection() {
    let authority = Authority::new("one");
    let own = authority.issue(&["a"]);
    let open = End::new().showing(&own).believing(&authority);
    let closed = End::new().showing(&own).believing(&authority).demanding();
    for (server, expected) in [(open, HandshakeKind::Resumed), (closed, HandshakeKind::Full)] {
        let tls = server.prepared();
        // Other clients keep sessions. This member's own client keeps none.
        let mut config =
            ClientConfig::clone(&tls.with(Role::Peer, Context::dialler).unwrap().unwrap());
        config.resumption = Resumption::in_memory_sessions(8);
        let config = Arc::new(config);
        let mut kind = HandshakeKind::Full;
        for _ in 0..2 {
            let socket = TcpListener::bind("127.0.0.1:0").await.unwrap();
            let address = socket.local_addr().unwrap();
            let mut listener = Bound::new(socket, Some((Arc::clone(&tls), Role::Peer)));
            let accepting = async {
                let (mut stream, _) = listener.accept().await.unwrap().establish().await.unwrap();
                stream.write_all(HELLO).await.unwrap();
                stream.shutdown().await.unwrap();
            };
            let dialling = async {
                let stream = tokio::net::TcpStream::connect(address).await.unwrap();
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
async fn only_certificates_with_an_allowed_name_count() {
    let authority = Authority::new("one");
    let own = authority.issue(&["a", "members.example.com"]);
    let end = |flag: &'static str, value: &str| {
        let mut end = End::new().showing(&own).believing(&authority);
        end.flags.push((flag, value.into()));
        end
    };
    let any = end("peer-client-cert-auth", "true");
    for (flag, allowed, other) in [
        ("peer-cert-allowed-cn", "infra", "other"),
        ("peer-cert-allowed-hostname", "members.example.com", "b"),
    ] {
        let met = meet(&end(flag, allowed), &end(flag, allowed), "a").await;
        assert_eq!(met.dialled.unwrap(), HELLO, "{flag}");
        let (here, there) = refused(&end(flag, other), &any, "a").await;
        assert_says(&here, other);
        assert_says(&there, "it does not allow the certificate sent to it");
        let (there, here) = refused(&any, &end(flag, other), "a").await;
        assert_says(&here, other);
        assert_says(&there, "it does not allow the certificate sent to it");
    }
}

#[tokio::test]
async fn an_authority_vouches_for_nobody_after_its_end_or_without_the_right_to() {
    let old = Authority::valid("old", Valid::Once);
    let client = End::new().believing(&old);
    let (_, here) = refused(&End::new().showing(&old.issue(&["a"])), &client, "a").await;
    assert_says(&here, "the authority CN=old in its chain expired at 2001-01-01T00:00:00Z");

    // A certificate that is listed for itself, like that of another member, must not sign others.
    let (holder, itself) = certificates::alone(&["a"]);
    let client = End::new().believing(&holder);
    assert_eq!(meet(&End::new().showing(&itself), &client, "a").await.dialled.unwrap(), HELLO);
    let (_, here) = refused(&End::new().showing(&holder.issue(&["a"])), &client, "a").await;
    assert_says(&here, "may not sign other certificates");
}

#[tokio::test]
async fn a_wildcard_stands_for_one_label() {
    let authority = Authority::new("one");
    let server = End::new().showing(&authority.issue(&["*.example.com"]));
    let client = End::new().believing(&authority);
    assert_eq!(meet(&server, &client, "a.example.com").await.dialled.unwrap(), HELLO);
    let (_, here) = refused(&server, &client, "a.b.example.com").await;
    assert_says(&here, "it is not valid for a.b.example.com, only for *.example.com (subject");
}

#[tokio::test]
async fn only_the_cipher_suites_that_were_chosen_are_spoken_with_tls_1_2() {
    let authority = Authority::new("one");
    let mut server = End::new().showing(&authority.issue(&["a"]));
    let suite = "TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384";
    server.flags.push(("cipher-suites", suite.into()));
    let provider = server.prepared().shared.algorithms();
    let suites = &provider.cipher_suites;
    let old = suites.iter().filter(|suite| suite.tls13().is_none());
    assert_eq!(old.map(|old| format!("{:?}", old.suite())).collect::<Vec<_>>(), [suite]);
    assert_eq!(suites.iter().filter(|suite| suite.tls13().is_some()).count(), 3);
    let client = End::new().believing(&authority);
    assert_eq!(meet(&server, &client, "a").await.dialled.unwrap(), HELLO);
}

#[tokio::test]
async fn ends_without_a_common_tls_version_do_not_connect() {
    let authority = Authority::new("ours");
    let end = |flag, version: &str| {
        let mut end = End::new().showing(&authority.issue(&["a.test"])).believing(&authority);
        end.flags.push((flag, version.into()));
        end
    };
    let (old, new) = (end("tls-max-version", "TLS1.2"), end("tls-min-version", "TLS1.3"));
    let any = end("tls-min-version", "TLS1.2");
    for (server, client, connects) in
        [(&new, &old, false), (&old, &new, false), (&new, &any, true), (&old, &any, true)]
    {
        assert_eq!(meet(server, client, "a.test").await.dialled.is_ok(), connects);
    }
}
