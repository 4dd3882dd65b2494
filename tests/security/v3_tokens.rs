//! Tests JWT authentication in the v3 API (`-auth-token jwt,…`).

use std::fs;
use std::io::Write as _;
use std::path::Path;
use std::process::{Command, Stdio};

use quorate_core::state::v3::auth::jwt::join_token;
use serde_json::{Value, json};

use crate::security::v3_users::{enable_auth, log_in};
use crate::support::cluster::{Cluster, clean_command, clear_etcd_env};
use crate::support::etcd;
use crate::support::refusal::run;
use crate::support::require;
use crate::support::wait::wait_until;

/// Runs one of openssl's commands.
fn openssl(dir: &Path, arguments: &str) {
    require::program("openssl");
    let output = Command::new("openssl").args(arguments.split(' ')).current_dir(dir).output();
    let output = output.expect("openssl is installed");
    assert!(output.status.success(), "openssl {arguments}: {output:?}");
}

/// Makes keys in a directory, and returns the flag that names them.
fn jwt_flag(dir: &Path, method: &str, keygen: &str) -> String {
    openssl(dir, &keygen.replace("KEY", "key"));
    let name = |file: &str| dir.join(file).to_string_lossy().into_owned();
    let flag = format!("-auth-token=jwt,sign-method={method},priv-key={}", name("key"));
    if method.starts_with("HS") {
        return flag;
    }
    openssl(dir, "pkey -in key -pubout -out pub");
    format!("{flag},pub-key={}", name("pub"))
}

/// etcd revokes all JWTs whenever any user changes.
#[test]
#[ignore = "needs openssl"]
fn jwt_is_revoked_only_when_its_user_changes_password() {
    let keys = tempfile::tempdir().expect("a directory for the keys");
    let flag = jwt_flag(keys.path(), "RS256", "genrsa -out KEY 2048");
    let mut cluster = Cluster::new(3).with_flags(&[&flag]).launch();
    enable_auth(&cluster);
    let root = log_in(&cluster, 0, "root");
    let user = log_in(&cluster, 1, "u1");
    assert_eq!(user.split('.').count(), 3, "{user}");
    let read = json!({"key": "aw=="});
    let reads = |cluster: &Cluster, token: &str| -> Vec<u16> {
        (0..3).map(|member| cluster.post_v3_as(member, token, "kv/range", &read).status).collect()
    };
    assert_eq!(reads(&cluster, &user), [200; 3]);
    assert_eq!(reads(&cluster, &format!("Bearer {user}")), [200; 3]);
    cluster.post_v3_as(2, &root, "auth/user/add", &json!({"name": "new", "password": "new"})).ok();
    cluster
        .post_v3_as(2, &root, "auth/user/changepw", &json!({"name": "u2", "password": "new"}))
        .ok();
    assert_eq!(reads(&cluster, &user), [200; 3]);
    cluster.kill_all();
    cluster.start_and_await_all();
    assert_eq!(reads(&cluster, &user), [200; 3]);
    let forged = format!("{}x", &user[..user.len() - 1]);
    assert_eq!(reads(&cluster, &forged), [401; 3]);
    cluster
        .post_v3_as(2, &root, "auth/user/changepw", &json!({"name": "u1", "password": "new"}))
        .ok();
    assert_eq!(cluster.post_v3_as(2, &user, "kv/range", &read).status, 401);
}

#[test]
#[ignore = "needs etcd 3.4, openssl"]
fn etcdctl_reads_with_a_jwt_from_any_member() {
    let mut get = Command::new(etcd::client());
    let keys = tempfile::tempdir().expect("a directory for the keys");
    let flag = jwt_flag(keys.path(), "RS256", "genrsa -out KEY 2048");
    let cluster = Cluster::new(3).with_flags(&[&flag]).launch();
    enable_auth(&cluster);
    clear_etcd_env(&mut get);
    get.env("ETCDCTL_API", "3").args(["--endpoints", &cluster.client_urls().join(",")]);
    let output = get.args(["--user", "u1:u1", "get", "k"]).output().expect("the command runs");
    assert!(output.status.success() && output.stdout.starts_with(b"k\n"), "{output:?}");
}

#[test]
#[ignore = "needs etcd 3.4, openssl"]
fn expired_token_opens_no_watch_on_its_stream() {
    let etcdctl = etcd::client();
    let keys = tempfile::tempdir().expect("a directory for the keys");
    let flag = jwt_flag(keys.path(), "HS256", "rand -hex -out KEY 64") + ",ttl=8s";
    let cluster = Cluster::new(1).with_flags(&[&flag]).launch();
    enable_auth(&cluster);
    let output = cluster.dir().join("watched");
    let file = fs::File::create(&output).expect("a file is created");
    let mut command = clean_command(etcdctl);
    command.env("ETCDCTL_API", "3").args(["--endpoints", &cluster.url(0, "")]);
    command.args(["--user", "u1:u1", "watch", "-i"]).stdin(Stdio::piped());
    command.stdout(file.try_clone().expect("a descriptor is duplicated")).stderr(file);
    // etcdctl exits at the end of its input.
    let mut client = command.spawn().expect("the command runs");
    let mut input = client.stdin.take().expect("stdin is piped");
    let printed = || fs::read_to_string(&output).expect("the output is text");
    writeln!(input, "watch --rev 1 k").expect("the data is sent");
    wait_until("the first watch gets the key", || printed().contains("PUT"));

    let later = log_in(&cluster, 0, "u1");
    wait_until("even a later token has expired", || {
        cluster.post_v3_as(0, &later, "kv/range", &json!({"key": "aw=="})).status == 401
    });
    let logins = || {
        let metrics = cluster.get(0, "/metrics").body;
        let counts = metrics.lines().filter(|line| line.starts_with("grpc_server_started_total"));
        counts.filter(|line| line.contains("Authenticate")).collect::<String>()
    };
    let before = logins();
    writeln!(input, "watch --rev 1 k").expect("the data is sent");
    wait_until("the second watch gets a response", || {
        printed().contains("invalid auth token") || printed().matches("PUT").count() > 1
    });
    // Some releases of etcdctl log in again when a watch is refused, and repeat it.
    assert!(printed().matches("PUT").count() == 1 || logins() != before, "{}", printed());
    drop(input);
    client.wait().expect("etcdctl exits");
}

#[test]
#[ignore = "needs openssl"]
fn eddsa_token_has_the_signature_that_openssl_computes() {
    let keys = tempfile::tempdir().expect("a directory for the keys");
    let flag = jwt_flag(keys.path(), "EdDSA", "genpkey -algorithm ed25519 -out KEY");
    let cluster = Cluster::new(1).with_flags(&[&flag]).launch();
    enable_auth(&cluster);
    let token = log_in(&cluster, 0, "root");
    let (signed, _) = token.rsplit_once('.').expect("a JWT");
    fs::write(keys.path().join("signed"), signed).expect("a file is written");
    openssl(keys.path(), "pkeyutl -sign -rawin -inkey key -in signed -out signature");
    let mut signature = fs::read(keys.path().join("signature")).expect("a signature");
    assert_eq!(token, join_token(signed, &signature));
    signature[0] ^= 1;
    let read =
        |token: &str| cluster.post_v3_as(0, token, "kv/range", &json!({"key": "aw=="})).status;
    assert_eq!([read(&token), read(&join_token(signed, &signature))], [200, 401]);
}

#[test]
#[ignore = "needs etcd 3.4, openssl"]
fn etcd_and_quorate_accept_each_others_jwts() {
    for (method, keygen) in [
        ("RS384", "genrsa -out KEY 2048"),
        ("PS256", "genrsa -out KEY 2048"),
        ("ES256", "ecparam -name prime256v1 -genkey -noout -out KEY"),
        ("HS256", "rand -hex -out KEY 64"),
    ] {
        let keys = tempfile::tempdir().expect("a directory for the keys");
        let flag = jwt_flag(keys.path(), method, keygen);
        let both = etcd::side_by_side(&[&flag], &[&flag]);
        let change = |path: &str, body: &Value| {
            for cluster in &both {
                wait_until(path, || cluster.post_v3(0, path, body).status == 200);
            }
        };
        change("auth/user/add", &json!({"name": "root", "password": "root"}));
        change("auth/user/grant", &json!({"user": "root", "role": "root"}));
        change("auth/enable", &json!({}));
        let [theirs, ours] = both.each_ref().map(|cluster| log_in(cluster, 0, "root"));
        for cluster in &both {
            for token in [&theirs, &ours] {
                let response = cluster.post_v3_as(0, token, "kv/range", &json!({"key": "aw=="}));
                assert_eq!(response.status, 200, "{method} {response:?}");
            }
        }
    }
}

/// Not a unit test, because it runs openssl. Between fork and exec, a child keeps open the sockets and
/// locks that other unit tests have closed.
#[test]
#[ignore = "needs openssl"]
fn every_sign_method_works_with_keys_from_its_hint() {
    let mut cluster = Cluster::started(1);
    enable_auth(&cluster);
    let read = |cluster: &Cluster, token: &str| {
        cluster.post_v3_as(0, token, "kv/range", &json!({"key": "aw=="})).status
    };
    let methods = ["RS", "PS", "ES", "HS"]
        .into_iter()
        .flat_map(|family| [256, 384, 512].map(|bits| format!("{family}{bits}")));
    for method in methods {
        let keys = tempfile::tempdir().expect("a directory for the keys");
        let command = |cluster: &Cluster, options: &str| {
            let mut command = cluster.command(0);
            command.arg(format!("-auth-token=jwt,sign-method={method},{options}"));
            command.current_dir(keys.path());
            command
        };
        let restart = |cluster: &mut Cluster, options: &str| {
            cluster.kill(0);
            cluster.start_with(0, command(cluster, options));
            cluster.await_ready();
        };

        let refusal = run(command(&Cluster::new(1), "priv-key=PRIV-KEY"));
        for arguments in refusal.hints()[0].split(" openssl ").skip(1) {
            openssl(keys.path(), arguments.trim_end_matches(" and"));
        }
        restart(&mut cluster, "priv-key=PRIV-KEY");
        let token = log_in(&cluster, 0, "u1");
        assert_eq!(read(&cluster, &token), 200, "{method}");
        let root = log_in(&cluster, 0, "root");
        let [claims, signature] = [root.rsplit_once('.'), token.rsplit_once('.')];
        let forged = format!("{}.{}", claims.expect("a JWT").0, signature.expect("a JWT").1);
        assert_eq!(read(&cluster, &forged), 401, "{method}");
        if method.starts_with("HS") {
            continue;
        }

        restart(&mut cluster, "priv-key=PRIV-KEY,pub-key=PUB-KEY");
        let token = log_in(&cluster, 0, "u1");
        assert_eq!(read(&cluster, &token), 200, "{method}");

        restart(&mut cluster, "pub-key=PUB-KEY");
        assert_eq!([read(&cluster, &token), read(&cluster, &forged)], [200, 401], "{method}");
        let login = json!({"name": "u1", "password": "u1"});
        assert_ne!(cluster.post_v3(0, "auth/authenticate", &login).status, 200, "{method}");
    }
}

#[test]
#[ignore = "needs openssl"]
fn unusable_jwt_keys_are_refused_with_the_file_name() {
    let dir = tempfile::tempdir().expect("a directory for the keys");
    let path = |name: &str| dir.path().join(name).to_string_lossy().into_owned();
    openssl(dir.path(), "genrsa -out rsa 2048");
    openssl(dir.path(), "genrsa -out other 2048");
    openssl(dir.path(), "pkey -in other -pubout -out other.pub");
    openssl(dir.path(), "ecparam -name secp384r1 -genkey -noout -out ec");
    fs::write(path("empty"), "").expect("a file is written");
    let rsa = path("rsa");
    let other = path("other.pub");
    let ec = path("ec");
    let empty = path("empty");
    for (options, cause) in [
        ("RS256,priv-key=/none".to_owned(), "cannot read /none: No such file".to_owned()),
        (format!("ES256,priv-key={rsa}"), format!("{rsa} does not match sign-method ES256")),
        (format!("ES256,priv-key={ec}"), format!("{ec} does not match sign-method ES256")),
        (format!("RS256,pub-key={rsa}"), format!("{rsa} holds no public key in PEM")),
        (
            format!("RS256,priv-key={rsa},pub-key={other}"),
            format!("private key {rsa} does not match public key {other}"),
        ),
        (format!("HS256,priv-key={empty}"), format!("{empty} is empty")),
    ] {
        let mut command = Cluster::new(1).command(0);
        command.arg(format!("-auth-token=jwt,sign-method={options}"));
        let exit = run(command);
        let line = exit.output.lines().find(|line| line.starts_with("quorate: "));
        let line = line.unwrap_or_else(|| panic!("{exit:#?}"));
        assert!(line.contains("the keys of -auth-token") && line.contains(&cause), "{line}");
        assert!(exit.status == Some(1) && !exit.hints().is_empty(), "{exit:#?}");
    }
    let mut command = Cluster::new(1).command(0);
    command.arg("-auth-token=jwt,sign-method=RS256,key=/none");
    let value = "jwt,sign-method=RS256,key=/none";
    run(command).assert_refused(
        2,
        &format!("invalid value {value:?} for flag -auth-token: jwt has no option \"key\""),
    );
}
