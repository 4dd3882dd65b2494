//! Among etcd 3.5 members, Quorate refuses exactly the entries that they refuse, and all members
//! accept each other's tokens.

use std::fs;
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use crate::support::etcd;
use crate::support::mixed::{Kind, MixedCluster};
use crate::support::v3_client::{base64, number};

/// Two members of etcd and one of Quorate, with auth enabled. The user `ann` may read and write the
/// keys from `a` to `b`. Returns the slots of an etcd member and of the Quorate member too.
fn start(flags: &[&str]) -> (MixedCluster, [usize; 2]) {
    start_with_release(5, flags)
}

fn start_with_release(minor: u16, flags: &[&str]) -> (MixedCluster, [usize; 2]) {
    let mut mixed = MixedCluster::start(&etcd::server_3(minor), 2, flags);
    // Before 3.5.28, a follower forwards a promotion without the token.
    mixed.move_leader(0);
    mixed.enable_auth();
    let quorate = mixed.add(Kind::Quorate);
    mixed.call(0, "auth/role/add", &json!({"name": "r"}));
    mixed.call(quorate, "auth/user/add", &json!({"name": "ann", "password": "ann"}));
    mixed.call(0, "auth/user/grant", &json!({"user": "ann", "role": "r"}));
    mixed.call(quorate, "auth/role/grant", &permission("READWRITE", "a", "b"));
    (mixed, [0, quorate])
}

fn permission(kind: &str, key: &str, end: &str) -> Value {
    json!({"name": "r", "perm": {"permType": kind, "key": base64(key), "range_end": base64(end)}})
}

fn put(key: &str) -> Value {
    json!({"request_put": {"key": base64(key)}})
}

fn range(key: &str, revision: u64) -> Value {
    json!({"request_range": {"key": base64(key), "revision": revision}})
}

fn nested(operation: &Value) -> Value {
    json!({"request_txn": {"success": [operation]}})
}

fn log_in(mixed: &mut MixedCluster, slot: usize) -> String {
    let response =
        mixed.call(slot, "auth/authenticate", &json!({"name": "ann", "password": "ann"}));
    response["token"].as_str().expect("a token").to_owned()
}

/// Sends a transaction with this token, without logging in again. Returns the body of the response.
fn txn(mixed: &MixedCluster, slot: usize, token: &str, success: &[Value]) -> String {
    mixed.cluster.post_v3_as(slot, token, "kv/txn", &json!({"success": success})).body
}

#[track_caller]
fn assert_has(body: &str, text: &str) {
    assert!(body.contains(text), "{body}");
}

fn assert_tokens_work_everywhere(mixed: &mut MixedCluster, slots: [usize; 2]) {
    for issuer in slots {
        let token = log_in(mixed, issuer);
        for slot in slots {
            mixed.await_member(slot);
            assert_has(&txn(mixed, slot, &token, &[put("a")]), "succeeded");
        }
    }
}

#[test]
#[ignore = "needs etcd 3.5"]
fn members_stay_equal_with_auth_compactions_and_alarms() {
    let (mut mixed, slots @ [etcd, quorate]) = start(&[]);
    assert_tokens_work_everywhere(&mut mixed, slots);
    for slot in slots {
        mixed.call(slot, "auth/role/grant", &permission("WRITE", "a", ""));
        mixed.call(slot, "auth/role/grant", &permission("READ", "a", ""));
    }
    let lease = mixed.call(etcd, "lease/grant", &json!({"TTL": 600}));
    let revision = number(&lease["header"]["revision"]);
    mixed.call(etcd, "kv/compaction", &json!({"revision": revision, "physical": true}));
    mixed.assert_equal();

    // All members refuse these, or none: Quorate's client gets an error, and nothing is written.
    let token = log_in(&mut mixed, etcd);
    let before = mixed.await_member(quorate);
    let send = |success: &[Value]| txn(&mixed, quorate, &token, success);
    assert_has(&send(&[put("a"), range("z", 0)]), "permission denied");
    assert_has(&send(&[put("a"), range("a", revision - 1)]), "has been compacted");
    assert_has(&send(&[put("a1"), range("a", revision)]), "kvs");
    assert_eq!(mixed.await_member(etcd), before + 1);

    let alarm = |action| json!({"action": action, "alarm": "NOSPACE"});
    mixed.call(etcd, "maintenance/alarm", &alarm("ACTIVATE"));
    assert_has(&txn(&mixed, quorate, &token, &[nested(&put("a"))]), "space exceeded");
    // During an alarm, etcd 3.5 checks no permissions when it applies an entry.
    let forbidden = json!({"request_delete_range": {"key": base64("a"), "range_end": base64("z")}});
    let forbidden = [forbidden];
    assert_has(&txn(&mixed, quorate, &token, &forbidden), "permission denied");
    txn(&mixed, etcd, &token, &forbidden);
    mixed.call(quorate, "maintenance/alarm", &alarm("DEACTIVATE"));
    mixed.assert_equal();
}

#[test]
#[ignore = "needs etcd 3.7"]
fn failing_range_refuses_a_transaction_on_all_members_of_3_7() {
    let (mut mixed, [etcd, _]) = start_with_release(7, &[]);
    let token = log_in(&mut mixed, etcd);
    assert_has(&txn(&mixed, etcd, &token, &[put("a"), range("z", 0)]), "permission denied");
    assert_has(&txn(&mixed, etcd, &token, &[put("a"), range("a", 99)]), "future revision");
    assert_has(&txn(&mixed, etcd, &token, &[put("a1"), range("a", 0)]), "succeeded");
    mixed.assert_equal();
}

/// The order of permissions with the same key decides which one a later grant replaces.
#[test]
#[ignore = "needs etcd 3.5"]
fn members_order_the_permissions_of_a_large_role_alike() {
    let (mut mixed, [etcd, _]) = start(&[]);
    for number in 0..55 {
        let key = ["a", "c", "b"][number * number % 7 % 3];
        mixed.call(etcd, "auth/role/grant", &permission("READ", key, &format!("z{number}")));
    }
    mixed.assert_equal();
}

/// etcd before 3.5.28 checks nothing in a nested transaction. Later releases refuse this range,
/// because their search ends at the permission for `a`.
#[test]
#[ignore = "needs etcd 3.5"]
fn members_stay_equal_after_a_nested_range_that_ends_below_its_key() {
    let (mut mixed, [etcd, quorate]) = start(&[]);
    mixed.call(quorate, "auth/role/grant", &permission("READ", "f", ""));
    let token = log_in(&mut mixed, quorate);
    let before = mixed.await_member(quorate);
    let inverted = json!({"request_range": {"key": base64("f"), "range_end": base64("a")}});
    let response = txn(&mixed, quorate, &token, &[put("a"), nested(&inverted)]);
    let revisions = [etcd, quorate].map(|slot| mixed.await_member(slot));
    assert_eq!(revisions, [before + 1; 2], "{response}");
    mixed.assert_equal();
}

#[test]
#[ignore = "needs etcd 3.5"]
fn simple_token_expires_at_a_member_that_does_not_see_it_in_use() {
    let flags = ["--auth-token-ttl=3"];
    let (mut mixed, [etcd, quorate]) = start(&flags);
    let is_valid = |mixed: &MixedCluster, token: &str| {
        !txn(mixed, quorate, token, &[range("a", 0)]).contains("invalid auth token")
    };
    // `used` is the older token, so it outlives `idle` only by its renewals. Checking `idle` would
    // renew it, so that is done once. A stalled machine may miss a renewal, and then starts over.
    let has_outlived = (0..5).any(|_| {
        let [used, idle] = [log_in(&mut mixed, etcd), log_in(&mut mixed, etcd)];
        mixed.await_member(quorate);
        let expiry = Instant::now() + Duration::from_secs(4);
        mixed.wait_for("the TTL has passed", |mixed| {
            is_valid(mixed, &used);
            (Instant::now() >= expiry).then_some(()).ok_or_else(String::new)
        });
        is_valid(&mixed, &used) && !is_valid(&mixed, &idle)
    });
    assert!(has_outlived);
    mixed.assert_equal();
}

#[test]
#[ignore = "needs etcd 3.5"]
fn jwts_work_at_all_members() {
    let keys = tempfile::tempdir().unwrap();
    let secret = keys.path().join("secret");
    fs::write(&secret, "s".repeat(64)).unwrap();
    let flag = format!("--auth-token=jwt,sign-method=HS256,priv-key={}", secret.display());
    let (mut mixed, slots) = start(&[&flag]);
    assert_tokens_work_everywhere(&mut mixed, slots);
    // etcd refuses a JWT of an earlier auth revision, but not the entry that Quorate makes of it.
    let token = log_in(&mut mixed, slots[0]);
    mixed.call(slots[0], "auth/role/add", &json!({"name": "other"}));
    assert_has(&txn(&mixed, slots[1], &token, &[put("a")]), "succeeded");
    mixed.assert_equal();
}

#[test]
#[ignore = "needs etcd 3.7"]
fn inverted_range_is_judged_by_the_permission_tree_of_3_7() {
    let (mut mixed, [etcd, _]) = start_with_release(7, &[]);
    for end in ["z", ""] {
        mixed.call(etcd, "auth/role/grant", &permission("WRITE", "f", end));
    }
    let token = log_in(&mut mixed, etcd);
    let inverted = json!({"request_delete_range": {"key": base64("g"), "range_end": base64("a")}});
    assert_has(&txn(&mixed, etcd, &token, &[put("aa"), inverted]), "permission denied");
    mixed.call(etcd, "kv/put", &json!({"key": base64("later")}));
    mixed.assert_equal();
}
