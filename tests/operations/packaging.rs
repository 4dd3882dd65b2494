//! Tests the packaged files: systemd units, settings, manual page and shell completions.

use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::os::unix::process::ExitStatusExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::support::client::Client;
use crate::support::cluster::{Cluster, clean_command};
use crate::support::generated::{assert_file, read, root};
use crate::support::process::{Process, Signal};
use crate::support::refusal::assert_refused;
use crate::support::require;
use crate::support::systemd_unit::SystemdUnit;
use crate::support::wait::wait_until;
use crate::support::{QUORATE, sandbox};

const SETTINGS: &str = "/etc/default/quorate";
const STATE_DIR: &str = "/var/lib/quorate";
const BACKUP_SETTINGS: &str = "/etc/default/quorate-backup";
const BACKUP_DIR: &str = "/var/backups/quorate";
const TOOLS: &[&str] = &["ip", "mount", "nsenter", "setpriv"];

fn packaged(file: &str) -> PathBuf {
    root().join("shell/daemon/packaging").join(file)
}

fn unit() -> SystemdUnit {
    SystemdUnit::read(&packaged("debian/quorate.service"))
}

#[test]
fn generated_man_page_is_up_to_date() {
    let mut command = clean_command(QUORATE);
    let output = command.arg("man").output().expect("the command runs");
    assert_file("docs/generated/quorate.1", &String::from_utf8_lossy(&output.stdout));
}

#[test]
fn unit_lets_its_group_use_the_documented_socket() {
    let unit = read(packaged("debian/quorate.service"));
    let setting = |key| unit.lines().find_map(|line| line.strip_prefix(key)).expect(key);
    let url = format!("unix:///run/{}/", setting("RuntimeDirectory="));
    assert!(read("docs/operate/networking.md").contains(&url));
    assert_eq!(u32::from_str_radix(setting("UMask="), 8), Ok(0o007));
}

/// A minimal system has a shell, but no `/bin/kill`.
#[test]
fn reload_needs_no_other_package() {
    let unit = read(packaged("debian/quorate.service"));
    let script = unit.lines().find_map(|line| line.strip_prefix("ExecReload=/bin/sh -c "));
    let script = script.expect("the shell reloads").trim_matches('\'').replace("$$", "$");
    // Under `nohup`, a child inherits that SIGHUP is ignored.
    let mut sleep = Command::new("env");
    sleep.args(["--default-signal=HUP", "sh", "-c", "echo ready; exec sleep 600"]);
    let dir = tempfile::tempdir().expect("a directory for the log");
    let mut member = start(sleep, dir.path(), "member");
    member.await_log("ready");
    let mut reload = Command::new("/bin/sh");
    reload.args(["-c", &script]).env("PATH", "/nowhere").env("MAINPID", member.id().to_string());
    assert!(reload.status().expect("the command runs").success());
    assert_eq!(member.wait().signal(), Some(Signal::HUP.as_raw()));
}

/// The v2 API is off during a migration, and a restart would not restore a quorum.
#[test]
#[ignore = "slow"]
fn container_is_healthy_without_the_v2_api_and_without_a_quorum() {
    let file = read(packaged("Containerfile"));
    let line = file.lines().find_map(|line| line.trim().strip_prefix("CMD "));
    let words: Vec<String> = serde_json::from_str(line.expect("a health check")).unwrap();
    let mut cluster = Cluster::new(2).with_flags(&["-enable-v2=false"]);
    let mut check = Command::new(QUORATE);
    check.args(&words[1..]).env("ETCDCTL_ENDPOINTS", cluster.url(0, ""));
    let mut is_healthy = || check.output().expect("the command runs").status.success();
    cluster.start_all();
    wait_until("the member is healthy", &mut is_healthy);
    cluster.kill_all();
    cluster.start(0);
    wait_until("the member is healthy without a quorum", &mut is_healthy);
    cluster.kill(0);
    assert!(!is_healthy());
}

/// Cargo's `[env]` table applies to tests and `cargo run`. With allocator options there, they would
/// measure a different memory use than the installed binary has.
#[test]
fn cargo_does_not_configure_the_allocator() {
    let config = read(".cargo/config.toml");
    assert!(!config.contains("MALLOC_") && !config.contains("GLIBC_TUNABLES"));
}

/// jemalloc finds its options by the name of a symbol, and would silently do without them.
#[test]
fn allocator_reads_the_options_of_the_binary() {
    let mut command = clean_command(QUORATE);
    let output =
        command.arg("-version").env("_RJEM_MALLOC_CONF", "confirm_conf:true").output().unwrap();
    let report = String::from_utf8_lossy(&output.stderr);
    assert!(
        report.contains("Set conf value: narenas:1") && !report.contains("Invalid"),
        "{report}"
    );
}

/// `systemd-analyze` also checks that the binary exists, so the unit is pointed at the test build.
#[test]
#[ignore = "needs systemd-analyze"]
fn systemd_accepts_the_unit() {
    require::program("systemd-analyze");
    let dir = tempfile::tempdir().expect("a directory for the test");
    let names = [
        "quorate.service",
        "quorate-backup.service",
        "quorate-backup.timer",
        "quorate-backup-follow.service",
    ];
    let paths = names.map(|name| {
        let path = dir.path().join(name);
        let text = read(packaged("debian").join(name));
        let text = text.replace("=/usr/libexec/quorate/start-member ", "=/usr/bin/quorate ");
        let text = text.replace("=/usr/bin/quorate ", &format!("={QUORATE} "));
        fs::write(&path, text.replace("man:quorate(1) ", "")).expect("a file is written");
        path
    });
    let mut command = Command::new("systemd-analyze");
    let output =
        command.args(["verify", "--man=no"]).args(&paths).output().expect("the command runs");
    let stderr = String::from_utf8_lossy(&output.stderr);
    let is_relevant = |line: &&str| line.contains("quorate");
    let complaints: Vec<&str> = stderr.lines().filter(is_relevant).collect();
    assert!(output.status.success() && complaints.is_empty(), "{stderr}");
}

/// Creates the user, the state directory and the settings in the test's namespaces, as the package
/// would.
fn install() {
    let script = format!(
        "dir=$(mktemp -d)
         for file in passwd group; do cp /etc/$file $dir/; done
         grep -q ^quorate: $dir/passwd || echo 'quorate:x:64998:64998::{STATE_DIR}:/bin/false' >>$dir/passwd
         grep -q ^quorate: $dir/group || echo 'quorate:x:64998:' >>$dir/group
         for file in passwd group; do mount --bind $dir/$file /etc/$file; done
         mount -t tmpfs none /etc/default
         mount -t tmpfs none /var/lib
         install -d -m 0700 -o quorate -g quorate {STATE_DIR}
         mount -t tmpfs -o mode=0755 none /usr/local/bin
         touch /usr/local/bin/quorate
         mount --bind '{QUORATE}' /usr/local/bin/quorate"
    );
    sandbox::sh(&script);
    fs::copy(packaged("debian/quorate.default"), SETTINGS).expect("the settings are copied");
}

fn start(command: Command, dir: &Path, name: &str) -> Process {
    Process::start(command, &dir.join(format!("{name}.log")))
}

fn await_write(client: &Client, host: &str) {
    wait_until("the member accepts a write", || {
        let url = format!("http://{host}:2379/v2/keys/kept");
        client.put(&url, "value=yes").is_ok_and(|response| response.status < 300)
    });
}

#[test]
#[ignore = "needs root"]
fn packaged_unit_starts_a_member() {
    if !sandbox::enter(&["--net", "--mount"], TOOLS) {
        return;
    }
    sandbox::sh("ip link set lo up");
    install();
    let dir = tempfile::tempdir().expect("a directory for logs");
    let program = Path::new("/usr/local/bin/quorate");
    let mut member = start(unit().command(program), dir.path(), "member");
    await_write(&Client::new(), "localhost");
    assert!(Path::new(STATE_DIR).join("default/member/snapshots").is_dir());
    let log = member.log();
    assert!(!log.contains("ETCD_"), "{log}");
    member.signal(Signal::TERM);
    assert!(member.wait().success());
}

#[test]
#[ignore = "needs root"]
fn packaged_backup_unit_logs_in_without_a_password_in_its_arguments() {
    if !sandbox::enter(&["--net", "--mount"], TOOLS) {
        return;
    }
    sandbox::sh("ip link set lo up");
    install();
    let script = format!("mount -t tmpfs none /var/backups; install -d -o quorate {BACKUP_DIR}");
    sandbox::sh(&script);
    let dir = tempfile::tempdir().expect("a directory for logs");
    let program = Path::new("/usr/local/bin/quorate");
    let mut command = unit().command(program);
    command.args(["-bcrypt-cost", "4"]);
    let _member = start(command, dir.path(), "member");
    let client = Client::new();
    await_write(&client, "localhost");
    for (path, body) in [
        ("user/add", r#"{"name":"backup","password":"p@ss: w%rd"}"#),
        ("role/add", r#"{"name":"quorate-backup"}"#),
        ("user/grant", r#"{"user":"backup","role":"quorate-backup"}"#),
        ("user/add", r#"{"name":"root","password":"other"}"#),
        ("user/grant", r#"{"user":"root","role":"root"}"#),
        ("enable", "{}"),
    ] {
        let url = format!("http://localhost:2379/v3/auth/{path}");
        client.post_json(&url, body).expect("the member responds").ok();
    }
    let back_up = |settings: &str| {
        fs::write(BACKUP_SETTINGS, settings).expect("settings are written");
        let unit = SystemdUnit::read(&packaged("debian/quorate-backup.service"));
        let mut command = unit.command(program);
        assert!(!command.get_args().any(|arg| arg.to_string_lossy().contains("p@ss")));
        command.output().expect("the command runs")
    };
    let settings = read(packaged("debian/quorate-backup.default"));
    assert_refused(&back_up(&settings), "no member sent a backup");
    let settings = settings.replace("#QUORATE_", "QUORATE_").replace("PASSWORD", "p@ss: w%rd");
    let settings = settings.replace("#BACKUP_KEEP=7", "BACKUP_KEEP=1");
    for is_second in [false, true] {
        let output = back_up(&settings);
        assert!(output.status.success(), "{output:?}");
        let printed = String::from_utf8_lossy(&output.stdout);
        assert!(printed.contains(&format!("saved to {BACKUP_DIR}/quorate-")), "{printed}");
        assert_eq!(printed.contains("was deleted"), is_second, "{printed}");
    }
    let follow = SystemdUnit::read(&packaged("debian/quorate-backup-follow.service"));
    let mut follower = Process::start(follow.command(program), &dir.path().join("follower.log"));
    follower.await_log(&format!("the base was saved to {BACKUP_DIR}/continuous/"));
    assert!(back_up(&settings).status.success(), "both kinds of backup run together");
}

/// Uncomments one block of the settings file, as its instructions say. Each machine gets its own
/// name and addresses, but the same member list.
fn settings(block: &str, machine: usize) -> String {
    let text = read(SETTINGS);
    let chosen = text.lines().filter_map(|line| line.strip_prefix('#'));
    let chosen = chosen.filter(|line| line.starts_with("ETCD_") || line.starts_with("DAEMON_ARGS"));
    let localize = |line: &str| {
        let address = format!("10.0.1.1{machine}");
        line.replace("infra0", &format!("infra{machine}")).replace("10.0.1.10", &address)
    };
    let is_used = |line: &&str| match block {
        "join" => !line.starts_with("ETCD_INITIAL_CLUSTER="),
        _ => !line.starts_with("DAEMON_ARGS"),
    };
    let shared = ["ETCD_INITIAL_CLUSTER=", "DAEMON_ARGS="];
    let lines = chosen.filter(is_used).map(|line| {
        let is_shared = shared.iter().any(|name| line.starts_with(name));
        if is_shared { line.to_owned() } else { localize(line) }
    });
    lines.collect::<Vec<_>>().join("\n")
}

#[test]
#[ignore = "needs root"]
fn packaged_settings_form_a_cluster_and_add_a_member() {
    if !sandbox::enter(&["--net", "--mount"], TOOLS) {
        return;
    }
    install();
    sandbox::make_machines(4);
    let dir = tempfile::tempdir().expect("a directory for logs");
    let program = Path::new("/usr/local/bin/quorate");
    let template = read(SETTINGS);
    let start_on = |machine: usize| {
        let block = if machine < 3 { "list" } else { "join" };
        fs::write(SETTINGS, settings(block, machine)).expect("settings are written");
        let started = unit().command(program);
        fs::write(SETTINGS, &template).expect("settings are written");
        let mut command = clean_command("nsenter");
        command.arg(format!("--net=/run/netns/infra{machine}"));
        command.arg(started.get_program()).args(started.get_args());
        command.envs(started.get_envs().filter_map(|(name, value)| Some((name, value?))));
        start(command, dir.path(), &format!("infra{machine}"))
    };
    let client = Client::new();
    let mut members: Vec<Process> = (0..3).map(start_on).collect();
    await_write(&client, "10.0.1.10");
    members.push(start_on(3));
    await_write(&client, "10.0.1.13");
    // The same settings serve each later start.
    members[3].signal(Signal::TERM);
    assert!(members[3].wait().success());
    members[3] = start_on(3);
    await_write(&client, "10.0.1.13");
    let listed = client.get("http://10.0.1.12:2379/v2/members").expect("the server responds");
    assert_eq!(listed.at("/members").as_array().map(Vec::len), Some(4));
}

#[test]
fn packaged_completions_work_in_bash() {
    let script = "source $COMPLETIONS/quorate.bash; COMP_WORDS=(quorate --initial-cluster-t); \
        COMP_CWORD=1; _quorate_with_ctl quorate --initial-cluster-t quorate; echo ${COMPREPLY[@]}";
    assert_completes("bash", script);
}

#[test]
#[ignore = "needs zsh"]
fn packaged_completions_work_in_zsh() {
    require::program("zsh");
    let script = "fpath=($COMPLETIONS $fpath); autoload -U compinit; compinit -D -u; \
        autoload -U +X _quorate; _quorate 2>/dev/null; whence -f _quorate";
    assert_completes("zsh", script);
}

#[test]
#[ignore = "needs fish"]
fn packaged_completions_work_in_fish() {
    require::program("fish");
    let script = "source $COMPLETIONS/quorate.fish; complete -C 'quorate --initial-cluster-t'";
    assert_completes("fish", script);
}

/// Checks that `script` loads the completions that the binary generates, and prints a flag.
fn assert_completes(shell: &str, script: &str) {
    let dir = tempfile::tempdir().expect("a directory for the test");
    std::os::unix::fs::symlink(QUORATE, dir.path().join("quorate")).expect("a link is made");
    let path = format!("{}:{}", dir.path().display(), std::env::var("PATH").expect("a path"));
    let mut command = clean_command(shell);
    command.env("PATH", path).env("HOME", dir.path()).env("COMPLETIONS", packaged("completions"));
    let output = command.args(["-c", script]).output().expect("the shell runs");
    let printed = String::from_utf8_lossy(&output.stdout);
    assert!(printed.contains("initial-cluster-token"), "{output:?}");
}

/// Builds a package with this version from the binary under test.
fn build_package(version: &str, dir: &Path) -> Result<PathBuf, String> {
    let target = dir.join("target");
    fs::create_dir_all(target.join("dist")).expect("a directory is created");
    fs::copy(QUORATE, target.join("dist/quorate")).expect("the program is copied");
    let file = dir.join(format!("{version}.deb"));
    let mut command = Command::new("cargo");
    command.args(["deb", "-p", "quorate", "--no-build", "--fast", "--deb-version", version]);
    command.arg("--output").arg(&file).current_dir(root()).env("CARGO_TARGET_DIR", target);
    sandbox::run(&mut command).map(|()| file)
}

pub(crate) fn dpkg(args: &[&str]) {
    let mut command = Command::new("dpkg");
    command.args(args).env("DEBIAN_FRONTEND", "noninteractive");
    sandbox::run(&mut command).expect("dpkg succeeds");
}

/// Changes the root to an overlay, so that later writes do not reach the machine's files.
pub(crate) fn enter_overlay_root() {
    let script = "dir=$(mktemp -d)
        mount -t tmpfs none $dir
        cd $dir
        mkdir changes work root
        mount -t overlay none -o lowerdir=/,upperdir=changes,workdir=work root
        for dir in proc sys dev tmp; do mount --rbind /$dir root/$dir; done
        pwd";
    let output = Command::new("sh").args(["-e", "-c", script]).output().expect("there is a shell");
    assert!(output.status.success(), "{output:?}");
    let dir = String::from_utf8_lossy(&output.stdout).trim().to_owned();
    std::os::unix::fs::chroot(Path::new(&dir).join("root")).expect("chroot succeeds");
    std::env::set_current_dir("/").expect("there is a root");
}

/// Runs the README's commands with the installed binary, and compares their output.
pub(crate) fn run_readme_example(dir: &Path) {
    let quorate = |args: &str| {
        let mut command = Command::new("/usr/bin/quorate");
        command.args(args.split(' ')).current_dir(dir);
        command
    };
    let _cluster = start(quorate("dev"), dir, "dev");
    let examples = include_str!("../../README.md").split("$ target/debug/quorate ").skip(1);
    assert!(examples.clone().count() >= 2, "the README has no example");
    for example in examples {
        let (args, rest) = example.split_once('\n').expect("a line");
        let expected = rest.split("```").next().expect("the output");
        wait_until(&format!("`quorate {args}` prints {expected:?}"), || {
            quorate(args).output().is_ok_and(|output| output.stdout == expected.as_bytes())
        });
    }
}

#[test]
#[ignore = "needs root, cargo-deb"]
fn package_keeps_data_until_it_is_purged() {
    require::installed("cargo-deb", Command::new("cargo").args(["deb", "--version"]));
    let tools = [TOOLS, &["dpkg", "adduser"]].concat();
    if !sandbox::enter(&["--net", "--mount"], &tools) {
        return;
    }
    let dir = tempfile::tempdir().expect("a directory for the packages");
    let [old, new] = ["1.0-1", "1.1-1"].map(|version| {
        build_package(version, dir.path()).expect("it is built").display().to_string()
    });
    enter_overlay_root();
    sandbox::sh("ip link set lo up");
    let client = Client::new();
    let with_member = |action: &dyn Fn()| {
        let unit = SystemdUnit::read(Path::new("/usr/lib/systemd/system/quorate.service"));
        let mut member = start(unit.command(Path::new("/usr/bin/quorate")), dir.path(), "member");
        action();
        member.signal(Signal::TERM);
        assert!(member.wait().success());
    };
    let await_data = || {
        wait_until("the member has the key", || {
            let read = client.get("http://localhost:2379/v2/keys/kept?quorum=true");
            read.is_ok_and(|read| read.status == 200 && read.at("/node/value") == "yes")
        });
    };

    let is_enabled = |link: &str| Path::new("/etc/systemd/system").join(link).is_symlink();
    // Without a running systemd, as when an image is built, the service stays off beside etcd too.
    sandbox::sh("touch /usr/bin/etcd");
    dpkg(&["--install", &old]);
    assert!(!is_enabled("multi-user.target.wants/quorate.service"));
    dpkg(&["--purge", "quorate"]);
    sandbox::sh("rm -rf /usr/bin/etcd /usr/local/bin/etcd /var/lib/etcd");

    dpkg(&["--install", &old]);
    assert!(is_enabled("multi-user.target.wants/quorate.service"));
    assert!(!is_enabled("timers.target.wants/quorate-backup.timer"));
    assert!(!is_enabled("multi-user.target.wants/quorate-backup-follow.service"));
    for file in [SETTINGS, BACKUP_SETTINGS] {
        assert_eq!(fs::metadata(file).expect("it is installed").mode() & 0o777, 0o600, "{file}");
    }
    with_member(&|| {
        await_write(&client, "localhost");
        let unit = SystemdUnit::read(Path::new("/usr/lib/systemd/system/quorate-backup.service"));
        sandbox::run(&mut unit.command(Path::new("/usr/bin/quorate"))).expect("a backup is taken");
    });
    run_readme_example(dir.path());
    let changed = read(SETTINGS) + "ETCD_MAX_WATCHERS=77\n";
    fs::write(SETTINGS, &changed).expect("settings are written");
    dpkg(&["--install", &new]);
    with_member(&await_data);
    assert_eq!(read(SETTINGS), changed);

    dpkg(&["--remove", "quorate"]);
    assert!(!Path::new("/usr/bin/quorate").exists());
    dpkg(&["--install", &new]);
    with_member(&await_data);
    assert_eq!(read(SETTINGS), changed);

    dpkg(&["--purge", "quorate"]);
    assert!(!Path::new(STATE_DIR).exists() && !Path::new(SETTINGS).exists());
    assert!(!Path::new(BACKUP_SETTINGS).exists());
    assert!(Path::new(BACKUP_DIR).exists(), "a purge keeps the backups");
}
