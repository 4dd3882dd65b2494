//! Tests certificates made with the commands of popular tutorials. Each works for peers and
//! clients, or is refused with the openssl option that fixes it.

use std::fmt::Write as _;
use std::io::Write as _;
use std::path::Path;
use std::process::{Command, Stdio};
use std::thread;

use crate::support::QUORATE;
use crate::support::cluster::Cluster;
use crate::support::generated::assert_generated;
use crate::support::refusal::{is_absent, run};
use crate::support::require;
use crate::support::wait::wait_until;

/// How many recipes are tried at the same time. Each needs two members.
const CONCURRENCY: usize = 4;

/// Whether a certificate works for a purpose. If not, the text that the refusal must contain.
type Expected = Result<(), &'static str>;

/// Commands that create the certificate `own.pem`, its key `own.key`, and its CA `ca.pem`.
struct Recipe {
    /// The recipe's name in the generated table.
    name: &'static str,
    /// A script for the shell. `$HOST` is the address of the members.
    script: &'static str,
    /// Whether a member starts with the certificate.
    startup: Expected,
    /// Whether members accept the certificate from each other.
    members: Expected,
    /// Whether the client port accepts the certificate from a client.
    clients: Expected,
}

const fn works(name: &'static str, script: &'static str) -> Recipe {
    Recipe { name, script, startup: Ok(()), members: Ok(()), clients: Ok(()) }
}

const fn refused(name: &'static str, script: &'static str, option: &'static str) -> Recipe {
    Recipe { startup: Err(option), ..works(name, script) }
}

/// A certificate that works for clients, but not among members.
const fn clients_only(name: &'static str, script: &'static str, option: &'static str) -> Recipe {
    Recipe { members: Err(option), ..works(name, script) }
}

/// Shell functions for the scripts: `authority` creates a CA, `request` creates the signing request
/// `own.csr`, and `sign` signs it with `ca.pem`. `extended` signs it with extensions, and `itself`
/// creates a self-signed certificate.
const SCRIPT_PRELUDE: &str = r#"
    authority() { openssl req -x509 -newkey rsa:2048 -nodes -days 365 -subj "/CN=$1 authority" \
        -keyout "$1.key" -out "$1.pem"; }
    request() { openssl req -newkey rsa:2048 -nodes -subj /CN=infra -keyout own.key -out own.csr; }
    sign() { openssl x509 -req -in own.csr -CA ca.pem -CAkey ca.key -CAcreateserial -days 365 \
        -out own.pem "$@"; }
    extended() { printf '%s\n' "$@" > own.ext; sign -extfile own.ext; }
    itself() { openssl req -x509 -nodes -days 365 -subj "/CN=$HOST" -keyout own.key -out own.pem "$@"
        cp own.pem ca.pem; }
    names="-addext subjectAltName=IP:$HOST"
    # Saves a copy for the client: openssl would not accept the files after the next changes.
    only_here() { mkdir client; cp own.pem own.key ca.pem client; }
"#;

const RECIPES: &[Recipe] = &[
    works("`openssl req -x509`, used as its own authority", "itself -newkey rsa:2048 $names"),
    works(
        "own authority, `openssl x509 -req -extfile`",
        "authority ca; request; extended subjectAltName=IP:$HOST",
    ),
    clients_only(
        "own authority, `openssl x509 -req` without `-extfile` (version 1)",
        "authority ca; request; sign",
        "-addext subjectAltName=IP:",
    ),
    works(
        "`openssl x509 -req -extensions v3_ca` (CA:TRUE for a member)",
        "authority ca; request; extended subjectAltName=IP:$HOST basicConstraints=CA:TRUE",
    ),
    works(
        "an intermediate CA with a key usage",
        r#"authority ca; request; mv own.key middle.key
           extended basicConstraints=critical,CA:TRUE,pathlen:0 keyUsage=critical,keyCertSign,cRLSign
           mv own.pem middle.pem; mv ca.pem root.pem; mv middle.pem ca.pem; mv middle.key ca.key
           openssl req -newkey rsa:2048 -nodes -subj /CN=infra0 -keyout own.key -out own.csr
           extended subjectAltName=IP:$HOST
           cat ca.pem >> own.pem; mv root.pem ca.pem"#,
    ),
    works("EC keys on P-256", "itself -newkey ec -pkeyopt ec_paramgen_curve:P-256 $names"),
    works("EC keys on P-521", "itself -newkey ec -pkeyopt ec_paramgen_curve:P-521 $names"),
    refused(
        "EC keys on other curves",
        "itself -newkey ec -pkeyopt ec_paramgen_curve:secp256k1 $names",
        "-pkeyopt ec_paramgen_curve:P-256",
    ),
    refused("RSA with 1024 bits", "itself -newkey rsa:1024 $names", "-newkey rsa:2048"),
    works(
        "cfssl, profile `peer`",
        r#"authority ca; request
           extended subjectAltName=IP:$HOST basicConstraints=critical,CA:FALSE \
               keyUsage=critical,digitalSignature,keyEncipherment \
               extendedKeyUsage=serverAuth,clientAuth subjectKeyIdentifier=hash"#,
    ),
    Recipe {
        clients: Err("extendedKeyUsage=serverAuth,clientAuth"),
        ..clients_only(
            "cfssl, profile `server`; easy-rsa, `build-server-full`",
            r#"authority ca; request
               extended subjectAltName=IP:$HOST extendedKeyUsage=serverAuth"#,
            "extendedKeyUsage=serverAuth,clientAuth",
        )
    },
    works(
        "easy-rsa, `build-serverClient-full`",
        r#"authority ca; request
           extended subjectAltName=IP:$HOST basicConstraints=CA:FALSE subjectKeyIdentifier=hash \
               authorityKeyIdentifier=keyid,issuer extendedKeyUsage=serverAuth,clientAuth
           openssl x509 -in own.pem -text > own.crt; mv own.crt own.pem"#,
    ),
    refused(
        "a key with a password",
        "itself -newkey rsa:2048 $names; openssl pkcs8 -topk8 -in own.key -passout pass:x -out x
         mv x own.key",
        "openssl pkey -in",
    ),
    refused(
        "a key with a password, as older programs write it",
        "itself -newkey rsa:2048 $names
         openssl rsa -traditional -aes128 -passout pass:x -in own.key -out x; mv x own.key",
        "openssl pkey -in",
    ),
    refused(
        "PKCS#12 (`.p12`, `.pfx`)",
        "itself -newkey rsa:2048 $names
         openssl pkcs12 -export -in own.pem -inkey own.key -passout pass:x -out x; mv x own.pem",
        "openssl pkcs12 -in",
    ),
    refused(
        "DER (`.der`, `.cer`)",
        "itself -newkey rsa:2048 $names; openssl x509 -in own.pem -outform DER -out x; mv x own.pem",
        "openssl x509 -inform DER -in",
    ),
    refused(
        "a request (`.csr`) for the certificate",
        "authority ca; request; cp own.csr own.pem",
        "openssl x509 -req -in",
    ),
    clients_only(
        "a common name without subjectAltName",
        "itself -newkey rsa:2048",
        "-addext subjectAltName=IP:",
    ),
    clients_only(
        "an address as a DNS name",
        "itself -newkey rsa:2048 -addext subjectAltName=DNS:$HOST",
        "-addext subjectAltName=IP:",
    ),
    Recipe {
        clients: Err("openssl x509 -req -sha256"),
        ..clients_only(
            "signed with SHA-1",
            r#"authority ca; request; echo subjectAltName=IP:$HOST > own.ext
               sign -extfile own.ext -sha1"#,
            "openssl x509 -req -sha256",
        )
    },
    works(
        "the chain in another order",
        "authority ca; request; extended subjectAltName=IP:$HOST; only_here
         cat ca.pem own.pem > x; mv x own.pem",
    ),
    works(
        "files with line ends and marks of Windows",
        r#"itself -newkey rsa:2048 $names; only_here
           for file in own.pem own.key ca.pem; do
               { printf '\357\273\277'; sed 's/$/\r/' $file; } > x; mv x $file
           done"#,
    ),
    works(
        "certificate and key in one file",
        "itself -newkey rsa:2048 $names; cat own.key own.pem > x; cp x own.pem; mv x own.key",
    ),
    refused(
        "certificate and key swapped",
        "itself -newkey rsa:2048 $names; mv own.key x; mv own.pem own.key; mv x own.pem",
        "swapped",
    ),
];

#[test]
#[ignore = "needs openssl"]
fn common_certificate_recipes_work_or_are_refused_with_a_fix() {
    require::program("openssl");
    for recipes in RECIPES.chunks(CONCURRENCY) {
        thread::scope(|scope| {
            for recipe in recipes {
                scope.spawn(|| check_recipe(recipe));
            }
        });
    }
}

#[test]
fn generated_certificate_table_is_up_to_date() {
    let mut text = String::from("| made with | members | clients | remedy |\n|---|---|---|---|\n");
    for Recipe { name, startup: starts, members, clients, .. } in RECIPES {
        let cells = match (starts, members, clients) {
            (Err(remedy), ..) => format!("refused at the start | | `{remedy}`"),
            (_, Err(remedy), Err(_)) => format!("no | no | `{remedy}`"),
            (_, Err(remedy), Ok(())) => format!("no | yes | `{remedy}`"),
            (_, Ok(()), _) => "yes | yes |".to_owned(),
        };
        let _ = writeln!(text, "| {name} | {cells} |");
    }
    assert_generated("generated/certificates.md", "certificates", &text);
}

fn check_recipe(recipe: &Recipe) {
    let name = recipe.name;
    let mut cluster = Cluster::new(2);
    run_recipe(recipe, cluster.dir(), cluster.host());
    if let Err(option) = recipe.startup {
        let data = cluster.dir().join("refused");
        let mut command = Command::new(QUORATE);
        command.arg("-data-dir").arg(&data).args(["-listen-client-urls", "https://127.0.0.1:0"]);
        command.args(["-advertise-client-urls", "https://127.0.0.1:2379"]);
        command.args(tls_flags(cluster.dir(), ""));
        let exit = run(command);
        assert_eq!(exit.status, Some(1), "{name}: {exit:?}");
        assert_suggests(name, &exit.output, option);
        assert!(is_absent(&data), "{name}: the data directory was created");
        return;
    }
    let secure = cluster.url(0, "").replace("http:", "https:").replace("2379", "4001");
    let list = cluster.initial_cluster().replace("http:", "https:");
    for member in 0..2 {
        let peer_url = cluster.peer_url(member).replace("http:", "https:");
        let mut command = cluster.command(member);
        command.args(["-listen-peer-urls", &peer_url, "-initial-advertise-peer-urls", &peer_url]);
        command.args(tls_flags(cluster.dir(), "peer-"));
        command.args(["-initial-cluster", &list]);
        if member == 0 {
            command.args(tls_flags(cluster.dir(), ""));
            let urls = format!("{},{secure}", cluster.url(0, ""));
            command.args(["-listen-client-urls", &urls]);
        }
        cluster.start_with(member, command);
    }
    let addr = secure.trim_start_matches("https://");
    match recipe.clients {
        Ok(()) => wait_until(&format!("{name}: a client is served"), || {
            get_version(cluster.dir(), addr).contains("etcdserver")
        }),
        Err(option) => {
            wait_until(&format!("{name}: a client is refused"), || {
                assert!(!get_version(cluster.dir(), addr).contains("etcdserver"), "{name}");
                cluster.process(0).log().contains("refused here")
            });
            assert_suggests(name, &cluster.process(0).log(), option);
        }
    }
    match recipe.members {
        Ok(()) => {
            cluster.await_ready();
            cluster.put(0, "/a", "1");
            assert_eq!(cluster.get_quorum(1, "/a").at("/node/value"), "1", "{name}");
        }
        Err(option) => {
            wait_until(&format!("{name}: a member is refused"), || {
                cluster.process(0).log().contains("refused here")
            });
            assert_suggests(name, &cluster.process(0).log(), option);
        }
    }
}

/// Runs the commands of a recipe.
fn run_recipe(recipe: &Recipe, dir: &Path, host: &str) {
    let mut command = Command::new("sh");
    command.args(["-e", "-c", &format!("{SCRIPT_PRELUDE}{}", recipe.script)]);
    let output = command.current_dir(dir).env("HOST", host).output().expect("a shell");
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{}: {stderr}", recipe.name);
}

/// The flags of one port that requires client certificates.
fn tls_flags(dir: &Path, side: &str) -> [String; 4] {
    let file = |name: &str| dir.join(name).to_string_lossy().into_owned();
    [
        format!("-{side}cert-file={}", file("own.pem")),
        format!("-{side}key-file={}", file("own.key")),
        format!("-{side}trusted-ca-file={}", file("ca.pem")),
        format!("-{side}client-cert-auth"),
    ]
}

/// Requests `/version` with the client certificate. Uses openssl, which sends even invalid ones.
fn get_version(dir: &Path, addr: &str) -> String {
    let mut client = Command::new("openssl");
    client.args(["s_client", "-quiet", "-connect", addr, "-CAfile", "ca.pem"]);
    client.args(["-cert", "own.pem", "-cert_chain", "own.pem", "-key", "own.key"]);
    let client_dir = dir.join("client");
    client.current_dir(if client_dir.is_dir() { &client_dir } else { dir });
    client.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null());
    let mut client = client.spawn().expect("openssl runs");
    let request = b"GET /version HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n";
    // After a refusal, openssl may have exited already.
    let _ = client.stdin.take().expect("stdin is piped").write_all(request);
    let output = client.wait_with_output().expect("openssl exits");
    String::from_utf8_lossy(&output.stdout).into_owned()
}

#[track_caller]
fn assert_suggests(name: &str, text: &str, option: &str) {
    assert!(text.contains(option), "{name}: {text:?} does not say {option:?}");
    for word in ["UnsupportedCert", "DnsName(", "BadEncoding", "InvalidCert", "UnknownIssuer"] {
        assert!(!text.contains(word), "{name}: {text:?} leaks the TLS library's error name {word}");
    }
}
