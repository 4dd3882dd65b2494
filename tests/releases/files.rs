//! The files that `packaging/release` has written work as a user gets them, on both architectures.
//!
//! `.ci/release packages` builds them, and runs these tests.

use std::env::consts::ARCH;
use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::{Value, json};

use crate::operations::packaging::{dpkg, enter_overlay_root, run_readme_example};
use crate::support::certificates::TestCa;
use crate::support::client::Client;
use crate::support::cluster::{Cluster, clean_command};
use crate::support::dns::MockDnsServer;
use crate::support::podman::{IMAGE, Podman, stdout_of};
use crate::support::process::Process;
use crate::support::v3_client::base64;
use crate::support::wait::{wait_for, wait_until};
use crate::support::{require, sandbox};

const VERSION: &str = env!("CARGO_PKG_VERSION");

/// The names of each architecture: Rust's and Debian's.
const ARCHITECTURES: [(&str, &str); 2] = [("x86_64", "amd64"), ("aarch64", "arm64")];

/// Those that were built: all, unless `QUORATE_ARCHITECTURES` lists Debian's names of some.
fn architectures() -> impl Iterator<Item = (&'static str, &'static str)> {
    let built = std::env::var("QUORATE_ARCHITECTURES").ok();
    ARCHITECTURES
        .into_iter()
        .filter(move |(_, arch)| built.as_ref().is_none_or(|it| it.contains(arch)))
}

fn release_file(name: &str) -> PathBuf {
    require::path_in("QUORATE_RELEASE_FILES", "the release files").join(name)
}

fn archive_name(cpu: &str) -> String {
    format!("quorate-{VERSION}-{cpu}-unknown-linux-gnu")
}

fn package(arch: &str) -> PathBuf {
    release_file(&format!("quorate_{VERSION}-1_{arch}.deb"))
}

/// Unpacks the archive for `cpu` into `dir`, and returns its binary.
fn unpack(cpu: &str, dir: &Path) -> PathBuf {
    let archive = release_file(&format!("{}.tar.gz", archive_name(cpu)));
    stdout_of(Command::new("tar").arg("-xf").arg(archive).arg("-C").arg(dir));
    dir.join(archive_name(cpu)).join("quorate")
}

/// Returns a program that runs `binary`, under an emulator if this machine has another CPU.
fn runnable(binary: &Path, cpu: &str) -> PathBuf {
    if cpu == ARCH {
        return binary.to_owned();
    }
    require::program(&format!("qemu-{cpu}"));
    let script = binary.with_extension("emulated");
    let text = format!("#!/bin/sh\nexec qemu-{cpu} '{}' \"$@\"\n", binary.display());
    fs::write(&script, text).expect("a file is written");
    fs::set_permissions(&script, fs::Permissions::from_mode(0o755)).expect("the mode is set");
    script
}

fn assert_version(binary: &Path, cpu: &str) {
    let printed = stdout_of(clean_command(runnable(binary, cpu)).arg("-version"));
    assert!(printed.starts_with(&format!("quorate {VERSION}\n")), "{printed}");
}

#[test]
#[ignore = "needs the release files"]
fn checksums_and_bills_of_materials_describe_the_files() {
    let dir = tempfile::tempdir().unwrap();
    let mut check = Command::new("sha256sum");
    let checked = stdout_of(check.args(["--check", "SHA256SUMS"]).current_dir(release_file("")));
    assert_eq!(checked.lines().count() + 1, fs::read_dir(release_file("")).unwrap().count());
    for (cpu, _) in architectures() {
        let binary = unpack(cpu, dir.path());
        let bill = fs::read(release_file(&format!("{}.cdx.json", archive_name(cpu)))).unwrap();
        let bill: Value = serde_json::from_slice(&bill).unwrap();
        let hash = stdout_of(Command::new("sha256sum").arg(&binary));
        assert_eq!(bill["metadata"]["component"]["hashes"][0]["content"], hash[..64]);
        let licences = fs::read_to_string(binary.with_file_name("third-party.txt")).unwrap();
        let components = bill["components"].as_array().unwrap();
        let lists = |name: &str| components.iter().any(|component| component["name"] == name);
        assert!(lists("glibc") && licences.contains("GNU LESSER GENERAL PUBLIC LICENSE"));
        assert!(lists("rustls") && licences.contains("\nrustls 0."));
        assert!(!lists("proptest") && !lists("madsim"), "only the tests use them");
    }
}

#[test]
#[ignore = "needs the release files, Helm"]
fn packaged_chart_has_its_alerts_and_names_the_image() {
    let mut helm = Command::new(require::path_in("QUORATE_HELM", "Helm"));
    helm.args(["template", "quorate"]).arg(release_file(&format!("quorate-{VERSION}.tgz")));
    let rendered = stdout_of(helm.args(["--set", "prometheus.enabled=true"]));
    assert!(rendered.contains(IMAGE) && rendered.contains("alert: "), "{rendered}");
}

/// The root has no library, no `/proc` and no `/dev`. Without `resolv.conf`, DNS is at 127.0.0.1.
#[test]
#[ignore = "needs the release files, root"]
fn cluster_forms_in_an_empty_root_with_dns_names_and_tls() {
    if !sandbox::enter(&["--net"], &["ip", "chroot"]) {
        return;
    }
    sandbox::sh("ip link set lo up");
    let (dir, root) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    fs::rename(unpack(ARCH, dir.path()), root.path().join("quorate")).unwrap();
    let hosts = ["infra0.example.test", "infra1.example.test", "infra2.example.test"];
    let dns = MockDnsServer::start_at("127.0.0.1:53");
    for (member, host) in hosts.iter().enumerate() {
        dns.set_host(host, &[&format!("127.0.1.1{member}")]);
    }
    dns.set_srv("_etcd-server-ssl._tcp.example.test", &hosts.map(|host| (host, 2380)));
    let ca = TestCa::new("members and clients");
    ca.write(&root.path().join("ca.pem"));
    ca.issue(&[hosts.as_slice(), &["example.test"]].concat()).write(root.path(), "member");

    let quorate = |args: &str| in_root(root.path(), args);
    let start = |host: &str| {
        let flags = format!(
            "-name {host} -discovery-srv example.test
             -listen-peer-urls https://{host}:2380 -initial-advertise-peer-urls https://{host}:2380
             -listen-client-urls https://{host}:2379 -advertise-client-urls https://{host}:2379
             -cert-file member.pem -key-file member.key -trusted-ca-file ca.pem -client-cert-auth
             -peer-cert-file member.pem -peer-key-file member.key -peer-trusted-ca-file ca.pem
             -peer-client-cert-auth"
        );
        Process::start(quorate(&flags), &dir.path().join(format!("{host}.log")))
    };
    let client = |host: &str, args: &str| {
        let tls = "--cacert ca.pem --cert member.pem --key member.key";
        let output = quorate(&format!("{args} --endpoints https://{host}:2379 {tls}")).output();
        String::from_utf8(output.unwrap().stdout).unwrap()
    };
    let _members = hosts.map(start);
    wait_until("a member accepts a write", || client(hosts[0], "put greeting hello") == "OK\n");

    // A static binary must not load the host's modules, so it ignores this file.
    fs::create_dir(root.path().join("etc")).unwrap();
    fs::write(root.path().join("etc/nsswitch.conf"), "hosts: myhostname\n").unwrap();
    for host in hosts {
        wait_until("the member has the key", || {
            client(host, "get greeting") == "greeting\nhello\n"
        });
    }
}

/// The default URLs name `localhost`, for which this root has no hosts file.
#[test]
#[ignore = "needs the release files, root"]
fn defaults_work_in_an_empty_root() {
    if !sandbox::enter(&["--net"], &["ip", "chroot"]) {
        return;
    }
    sandbox::sh("ip link set lo up");
    let (dir, root) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    fs::rename(unpack(ARCH, dir.path()), root.path().join("quorate")).unwrap();
    let quorate = |args| in_root(root.path(), args);
    let _member = Process::start(quorate(""), &dir.path().join("member.log"));
    wait_until("a put succeeds", || quorate("put a b").output().unwrap().status.success());
}

fn in_root(root: &Path, args: &str) -> Command {
    let mut command = clean_command("chroot");
    command.arg(root).arg("/quorate").args(args.split_whitespace());
    command
}

/// After the first round, each member changes its architecture. In the last, all run on arm64.
#[test]
#[ignore = "needs the release files"]
fn data_directories_move_between_the_architectures() {
    let dir = tempfile::tempdir().unwrap();
    let [amd64, arm64] = ARCHITECTURES.map(|(cpu, _)| runnable(&unpack(cpu, dir.path()), cpu));
    // One value is enough for a snapshot to have a segment. The last ones stay in the log.
    let mut cluster = Cluster::new(3).with_tls().with_flags(&["-snapshot-count=20"]);
    let value = |key: &str| base64(&key.repeat(40_000));
    let mut keys = Vec::new();
    let rounds = [[&arm64, &amd64, &arm64], [&amd64, &arm64, &amd64], [&arm64; 3]];
    for (round, binaries) in rounds.into_iter().enumerate() {
        for (member, binary) in binaries.into_iter().enumerate() {
            let mut command = cluster.command_for(binary, member);
            command.args(["-initial-cluster", &cluster.initial_cluster()]);
            cluster.start_with(member, command);
        }
        cluster.await_ready();
        for number in 0..25 {
            let key = format!("key-{round}-{number}");
            let put = json!({"key": base64(&key), "value": value(&key)});
            wait_until("the put succeeds", || {
                cluster.post_v3(number % 3, "kv/put", &put).status == 200
            });
            keys.push(key);
        }
        for (number, key) in keys.iter().enumerate() {
            let range = json!({"key": base64(key)});
            let read = wait_for("the read succeeds", || {
                Some(cluster.post_v3(number % 3, "kv/range", &range)).filter(|it| it.status == 200)
            });
            assert_eq!(read.at("/kvs/0/value"), value(key), "{key} in round {round}");
        }
        wait_until("all members have the same hash", || {
            let hash = |member| cluster.post_v3(member, "maintenance/hashkv", &json!({}));
            let hashes = [0, 1, 2].map(|member| hash(member).at("/hash"));
            !hashes[0].is_null() && hashes.iter().all(|other| *other == hashes[0])
        });
        wait_until("each member has a segment", || {
            (0..3).all(|member| cluster.member_file(member, "segments").exists())
        });
        cluster.kill_all();
    }
}

#[test]
#[ignore = "needs the release files, root"]
fn debian_packages_install_and_run_the_readme_example() {
    if !sandbox::enter(&["--net", "--mount"], &["ip", "mount", "dpkg", "adduser"]) {
        return;
    }
    let dir = tempfile::tempdir().unwrap();
    for (cpu, arch) in architectures() {
        let field = stdout_of(Command::new("dpkg-deb").arg("-f").arg(package(arch)));
        assert!(field.contains(&format!("Architecture: {arch}\n")), "{field}");
        assert!(!field.contains("libc6"), "the binary is static: {field}");
        stdout_of(Command::new("dpkg-deb").arg("-x").arg(package(arch)).arg(dir.path().join(arch)));
        assert_version(&dir.path().join(arch).join("usr/bin/quorate"), cpu);
        if cpu == ARCH {
            // The overlay shows only the root's own file system, and the temporary directory.
            fs::copy(package(arch), dir.path().join("native.deb")).unwrap();
        }
    }
    enter_overlay_root();
    sandbox::sh("ip link set lo up");
    dpkg(&["--install", dir.path().join("native.deb").to_str().unwrap()]);
    run_readme_example(dir.path());
}

#[test]
#[ignore = "needs the release files, Podman, root"]
fn images_load_and_the_native_one_serves() {
    let Some(podman) = Podman::enter_empty() else { return };
    let dir = tempfile::tempdir().unwrap();
    for (cpu, arch) in architectures() {
        let archive = release_file(&format!("quorate-{VERSION}-{arch}.image.tar"));
        stdout_of(podman.command("podman").args(["load", "--input"]).arg(archive));
        let inspected: Value =
            serde_json::from_str(&podman.run(&format!("image inspect {IMAGE}"))).unwrap();
        assert_eq!(inspected[0]["Architecture"], arch);
        assert!(inspected.to_string().contains("\"endpoint\""), "no health check: {inspected}");
        let mounted = podman.run(&format!("image mount {IMAGE}"));
        let binary = dir.path().join(arch);
        fs::copy(Path::new(mounted.trim()).join("usr/bin/quorate"), &binary).unwrap();
        assert_version(&binary, cpu);
        if cpu == ARCH {
            podman.run(&format!("run --detach --name member --network host {IMAGE}"));
            wait_until("the member serves", || {
                let health = Client::new().get("http://127.0.0.1:2379/health");
                health.is_ok_and(|response| response.status == 200)
            });
            assert_eq!(podman.run("exec member etcdctl put greeting hello"), "OK\n");
        }
    }
}
