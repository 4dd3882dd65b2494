//! The examples and flags that `-h` shows. A test checks them for every command.

/// Command lines, without `quorate`. A command shows the first ones that begin with its name.
const EXAMPLES: &str = r#"
put greeting hello
get greeting
get --prefix /app/ --keys-only
del --prefix /app/cache/
txn --interactive
watch --prefix /app/
compaction 4711
lease grant 60
lease revoke 694d7a1c3b2e0f05
lease timetolive --keys 694d7a1c3b2e0f05
lease list
lease keep-alive 694d7a1c3b2e0f05
lock nightly -- ./report.sh
elect scheduler host-1
member list --write-out table
member add infra3 --peer-urls http://10.0.1.13:2380
member promote 8e9e05c52164694d
member update 8e9e05c52164694d --peer-urls http://10.0.1.23:2380
member remove infra2
member sync http://10.0.1.10:2380 http://10.0.1.11:2380 http://10.0.1.12:2380
member can-stop infra2 --wait 5m
endpoint health --cluster
endpoint status --cluster --write-out table
endpoint hashkv --cluster
alarm list
alarm disarm
snapshot save snapshot.db
snapshot status snapshot.db --write-out table
snapshot restore snapshot.db --name a --data-dir a.quorate \
    --initial-advertise-peer-urls http://10.0.1.10:2380 \
    --initial-cluster a=http://10.0.1.10:2380,b=http://10.0.1.11:2380,c=http://10.0.1.12:2380
move-leader infra1 --endpoints 10.0.1.10:2379,10.0.1.11:2379,10.0.1.12:2379
defrag --cluster
downgrade validate 3.5 --endpoints etcd-member:2379
downgrade enable 3.5 --endpoints etcd-member:2379
downgrade cancel --endpoints etcd-member:2379
user add alice
user add-backup backup
user grant-role alice app
user get alice --detail
user list
user delete alice
user passwd alice
user revoke-role alice app
role add app
role grant-permission app readwrite /app/ --prefix
role get app
role list
role delete app
role revoke-permission app /app/ --prefix
auth enable --create-root --user root
auth disable --user root
auth status
status --endpoints http://10.0.1.10:2379
history --prefix /app/
revert --prefix /app/ --rev 4711 --dry-run
ctl set /greeting hello
ctl --endpoints http://10.0.1.10:2379 ls /
migrate check --manifest /etc/kubernetes/manifests/etcd.yaml
migrate finish --endpoints http://10.0.1.10:2379
migrate back --endpoints http://10.0.1.11:2379 --manifest etcd.yaml.orig
dev
import infra0.etcd --data-dir infra0.quorate
backup today.backup --endpoints http://10.0.1.10:2379
backup backups/ --keep 7
backup s3://backups/prod --follow --recipient age1...
restore today.backup --check
restore today.backup --name a --data-dir a.quorate \
    --initial-advertise-peer-urls http://10.0.1.10:2380 \
    --initial-cluster a=http://10.0.1.10:2380,b=http://10.0.1.11:2380,c=http://10.0.1.12:2380
verify infra0.quorate
salvage infra0.quorate --to salvaged.backup
reset-root --data-dir infra0.quorate
discovery --listen http://10.0.1.9:8087
gateway start --endpoints 10.0.1.10:2379,10.0.1.11:2379,10.0.1.12:2379
grpc-proxy start --endpoints 10.0.1.10:2379,10.0.1.11:2379,10.0.1.12:2379
explain --name infra0 --data-dir infra0.quorate
explain --config-file etcd.yaml
replay recording --until 'became the leader' --state
join --endpoints http://10.0.1.10:2379 --name infra3 \
    --listen-peer-urls http://10.0.1.13:2380 --initial-advertise-peer-urls http://10.0.1.13:2380 \
    --listen-client-urls http://10.0.1.13:2379 --advertise-client-urls http://10.0.1.13:2379
completions bash >>~/.bash_completion
man | man -l -
version
help member add
"#;

const MAX_EXAMPLES: usize = 2;

/// The flags that a command shows beside its own, if it has them.
const CONNECTION_FLAGS: &str = "--endpoints --write-out --user --cacert --cert --key";

/// Returns the examples of a command, as indented lines.
pub(super) fn examples(command: &str) -> String {
    let lines = EXAMPLES.replace("\\\n", "\\");
    let is_of_command = |line: &&str| format!("{line} ").starts_with(&format!("{command} "));
    let lines = lines.lines().filter(is_of_command).take(MAX_EXAMPLES);
    lines.flat_map(|line| ["  quorate ", line, "\n"]).collect::<String>().replace('\\', "\\\n")
}

/// Returns whether a command shows all of its own flags, and the other flags that it shows. Those
/// in its examples need no mention.
pub(super) fn common_flags(command: &str) -> (bool, &'static str) {
    match command {
        "ctl" => (false, "--username --ca-file --cert-file --key-file"),
        "discovery" => (true, "--data-dir --cert-file --key-file"),
        "explain" => (true, "--initial-cluster --initial-advertise-peer-urls"),
        "grpc-proxy" => (false, "--listen-addr --cacert --cert --key --cert-file --key-file"),
        "join" => (true, "--data-dir --user --cacert --cert --key"),
        "restore" => {
            (false, "--rev --time --bump-revision --mark-compacted --initial-cluster-token")
        }
        "snapshot restore" | "snapshot status" => (true, ""),
        _ => (true, CONNECTION_FLAGS),
    }
}
