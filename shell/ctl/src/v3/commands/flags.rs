//! The flags of `etcdctl` for v3.

use crate::args::Flag;
use crate::args::FlagKind::{Duration, Integer, Switch, Text, Texts};
use crate::commands::flag;

/// The flags of all commands. Each has a variable: `--write-out` is `ETCDCTL_WRITE_OUT`.
pub(crate) static GLOBAL_FLAGS: [Flag; 23] = [
    flag(&["3"], Switch, "use the syntax and output of etcdctl for v3; only before the command"),
    flag(
        &["endpoints"],
        Texts,
        "client URLs of members, separated by commas (default: 127.0.0.1:2379)",
    ),
    flag(
        &["write-out", "w"],
        Text("simple"),
        "output format: simple, json, table, fields or protobuf",
    ),
    flag(&["hex"], Switch, "print keys and values in hexadecimal"),
    flag(&["user"], Text(""), "log in as NAME[:PASSWORD]; prompts for a missing password"),
    flag(&["password"], Text(""), "the password, if --user has only the name"),
    flag(&["cacert"], Text(""), "verify the servers' certificates with the CAs in this file"),
    flag(&["cert"], Text(""), "the client's certificate file"),
    flag(&["key"], Text(""), "the private key file of --cert"),
    flag(&["insecure-skip-tls-verify"], Switch, "accept any server certificate; only for tests"),
    flag(
        &["insecure-transport"],
        Switch,
        "if false, endpoints without a scheme use TLS (default: true)",
    ),
    flag(&["discovery-srv", "d"], Text(""), "find the endpoints in the SRV records of this domain"),
    flag(&["discovery-srv-name"], Text(""), "suffix of the service in the SRV records"),
    flag(
        &["insecure-discovery"],
        Switch,
        "accept SRV records of endpoints without TLS (default: true)",
    ),
    flag(&["dial-timeout"], Duration("2s"), "timeout for connecting to one endpoint"),
    flag(&["command-timeout"], Duration("5s"), "timeout for a response, including retries"),
    flag(&["keepalive-time"], Duration("10s"), "interval of pings, at least 10s; 0 for none"),
    flag(&["keepalive-timeout"], Duration("6s"), "timeout for the response to a ping"),
    flag(&["max-request-bytes"], Integer("2097152"), "size limit of a request"),
    flag(&["max-recv-bytes"], Integer("2147483647"), "size limit of a response message"),
    flag(&["debug"], Switch, "print each call and its endpoint to standard error"),
    flag(&["api"], Text(""), "the API: 2 or 3"),
    crate::commands::HELP,
];

pub(super) const PREFIX: Flag = flag(&["prefix"], Switch, "all keys that begin with <key>");
const FROM_KEY: Flag = flag(&["from-key"], Switch, "all keys from <key> on, in byte order");

pub(super) const CONSISTENCY: Flag =
    flag(&["consistency"], Text("l"), "use l for a linearizable read, or s for a serializable one");
pub(super) const CLUSTER: Flag =
    flag(&["cluster"], Switch, "use the client URLs of all members as endpoints");
pub(super) const PEER_URLS: Flag =
    flag(&["peer-urls"], Text(""), "the member's peer URLs, separated by commas");
pub(super) const LEARNER: Flag = flag(&["learner"], Switch, "add it as a learner, without a vote");
pub(super) const WAIT: Flag = flag(&["wait"], Duration("0s"), "how long to wait for a yes");

pub(super) const SYNC: [Flag; 2] = [
    flag(
        &["rollout"],
        Text(""),
        "the version to roll out next: fail if its restarts would cost the quorum; succeed without one",
    ),
    flag(
        &["deployed"],
        Text(""),
        "the current version; if it equals --rollout, no member restarts",
    ),
];
pub(super) const CREATE_ROOT: Flag = flag(
    &["create-root"],
    Switch,
    "first add the user root if it is missing, with the password of --user",
);
pub(super) const ASK_PASSWORD: Flag = flag(
    &["interactive"],
    Switch,
    "if false, read the password from standard input without a prompt (default: true)",
);

pub(super) const KEY_RANGE: [Flag; 2] = [PREFIX, FROM_KEY];

pub(super) const PUT: [Flag; 4] = [
    flag(&["lease"], Text(""), "attach the key to the lease with this hexadecimal ID"),
    flag(&["prev-kv"], Switch, "print the previous key and value"),
    flag(&["ignore-value"], Switch, "keep the key's value"),
    flag(&["ignore-lease"], Switch, "keep the key's lease"),
];

pub(super) const GET: [Flag; 14] = [
    PREFIX,
    FROM_KEY,
    flag(&["rev"], Integer(""), "read at this revision"),
    flag(&["limit"], Integer(""), "print at most this many keys"),
    flag(&["sort-by"], Text(""), "KEY, VALUE, VERSION, CREATE or MODIFY"),
    flag(&["order"], Text(""), "ASCEND or DESCEND"),
    flag(&["keys-only"], Switch, "omit the values"),
    flag(&["print-value-only"], Switch, "omit the keys; needs -w simple"),
    flag(&["count-only"], Switch, "only count the keys; needs -w fields"),
    flag(&["min-create-rev"], Integer(""), "omit keys that were created before this revision"),
    flag(&["max-create-rev"], Integer(""), "omit keys that were created after this revision"),
    flag(&["min-mod-rev"], Integer(""), "omit keys that were last changed before this revision"),
    flag(&["max-mod-rev"], Integer(""), "omit keys that were last changed after this revision"),
    CONSISTENCY,
];

pub(super) const DEL: [Flag; 4] = [
    PREFIX,
    FROM_KEY,
    flag(&["range"], Switch, "confirm that the second argument is the end of a range"),
    flag(&["prev-kv"], Switch, "print the deleted keys and values"),
];

pub(super) const STATUS: [Flag; 2] = [
    flag(&["watch"], Switch, "refresh every 2 seconds until CTRL+C"),
    flag(&["json"], Switch, "print the full report as JSON, like -w json"),
];

pub(super) const TXN: [Flag; 1] = [flag(&["interactive", "i"], Switch, "prompt for each section")];

pub(super) const WATCH: [Flag; 5] = [
    PREFIX,
    flag(&["rev"], Integer(""), "begin at this revision"),
    flag(&["prev-kv"], Switch, "print the previous key and value of each event"),
    flag(&["progress-notify"], Switch, "print the revision periodically, even without events"),
    flag(&["interactive", "i"], Switch, "read 'watch' and 'progress' lines from standard input"),
];

pub(super) const COMPACTION: [Flag; 1] =
    [flag(&["physical"], Switch, "wait until the old revisions are removed")];

pub(super) const TIME_TO_LIVE: [Flag; 1] = [flag(&["keys"], Switch, "list the attached keys")];

pub(super) const KEEP_ALIVE: [Flag; 1] = [flag(&["once"], Switch, "renew it once, and exit")];

pub(super) const LOCK: [Flag; 1] =
    [flag(&["ttl"], Integer("10"), "seconds until the lock is released if this client dies")];

pub(super) const ELECT: [Flag; 1] =
    [flag(&["listen", "l"], Switch, "print each leader, without campaigning")];

pub(super) const HASH_REV: Flag =
    flag(&["rev"], Integer(""), "hash up to this revision, instead of the latest");
pub(super) const HASH_KV: [Flag; 2] = [CLUSTER, HASH_REV];

pub(super) const DEFRAG: [Flag; 2] =
    [CLUSTER, flag(&["data-dir"], Text(""), "refused: only running members are defragmented")];

pub(super) const SAVE: [Flag; 1] =
    [flag(&["local"], Switch, "accept a member without a leader, which may lack the last writes")];
pub(super) const IDENTITY: Flag =
    flag(&["identity"], Text(""), "decrypt the backup with the private key in this file");
pub(super) const RESTORE: [Flag; 11] = [
    flag(&["data-dir"], Text(""), "the directory to create (default: NAME.etcd)"),
    flag(&["wal-dir"], Text(""), "a separate directory for the write-ahead log"),
    flag(&["name"], Text("default"), "the name of this member"),
    flag(&["initial-cluster"], Text(""), "the members of the new cluster, as NAME=URL,..."),
    flag(&["initial-cluster-token"], Text("etcd-cluster"), "the token of the new cluster"),
    flag(
        &["initial-advertise-peer-urls"],
        Text("http://localhost:2380"),
        "this member's peer URLs",
    ),
    IDENTITY,
    flag(&["skip-hash-check"], Switch, "accept a copy of member/snap/db, which has no checksum"),
    flag(
        &["bump-revision"],
        Integer(""),
        "raise the revision by exactly this much; needs --mark-compacted, unless 0",
    ),
    flag(&["mark-compacted"], Switch, "compact the history up to the raised revision"),
    flag(&["initial-memory-map-size"], Integer(""), "has no effect"),
];

pub(super) const USER_ADD: [Flag; 3] = [
    ASK_PASSWORD,
    flag(&["new-user-password"], Text(""), "the password, instead of a prompt"),
    flag(&["no-password"], Switch, "authenticate this user only by a client certificate"),
];

pub(super) const USER_GET: [Flag; 1] =
    [flag(&["detail"], Switch, "show the permissions of each role")];
