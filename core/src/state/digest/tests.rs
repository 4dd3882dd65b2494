use bytes::Bytes;

use super::*;
use crate::proto::auth::{
    Permission, RoleAddRequest, RoleGrantPermissionRequest, UserAddRequest, UserGrantRoleRequest,
};
use crate::proto::kv::{CompactionRequest, DeleteRangeRequest, PutRequest};
use crate::proto::lease::LeaseGrantRequest;
use crate::proto::log::{LeaseCheckpoint, LeaseCheckpointRequest, Proposal};
use crate::state::v2::store::{Command, Store, Verb};
use crate::state::v3::auth::{Users, password};
use crate::state::v3::keyspace::{Keyspace, RecordImporter};

struct TestState {
    store: Store,
    keys: Keyspace,
    users: Users,
}

impl TestState {
    /// A state with a compacted history. `old` and `recent` are the overwritten values of a key,
    /// and only `recent` is still readable.
    fn with(old: &'static str, recent: &'static str, password_hash: &str) -> Self {
        let mut state = Self { store: Store::new(), keys: Keyspace::new(), users: Users::new() };
        state.put_v2("/1/a", b"1");
        state.keys.grant(&LeaseGrantRequest { id: 7, ttl: 60 }).unwrap();
        state.put("gone", "1", 0);
        state.keys.delete_range(&DeleteRangeRequest { key: "gone".into(), ..Default::default() });
        state.put("a", old, 0);
        state.put("a", recent, 0);
        state.put("leased", "1", 7);
        state.keys.compact(&CompactionRequest { revision: 6, ..Default::default() }).unwrap();
        state.put("a", "latest", 0);
        state.change(&Proposal::RoleAdd(RoleAddRequest { name: "reader".into() }));
        let mut add =
            Proposal::UserAdd(UserAddRequest { name: "ann".into(), ..Default::default() });
        password::set_hash(&mut add, password_hash);
        state.change(&add);
        state
    }

    fn new() -> Self {
        Self::with("old", "recent", "hash")
    }

    fn put(&mut self, key: &'static str, value: &'static str, lease: i64) {
        let put = PutRequest { key: key.into(), value: value.into(), lease, ..Default::default() };
        self.keys.put(&put).unwrap();
    }

    fn put_v2(&mut self, path: &str, value: &'static [u8]) {
        let value = Bytes::from_static(value);
        self.store.apply(&Command { value, ..Command::new(Verb::Put, path) });
    }

    fn change(&mut self, proposal: &Proposal) {
        self.users.change(proposal).unwrap().unwrap();
    }

    fn hasher(&self) -> StateHasher {
        StateHasher::new(self.store.image(), self.keys.image(), self.users.image())
    }

    fn digest(&self) -> StateDigest {
        self.hasher().step(usize::MAX).unwrap()
    }
}

/// The parts in which a changed state differs from the original.
fn difference(change: impl FnOnce(&mut TestState)) -> alloc::string::String {
    let mut state = TestState::new();
    change(&mut state);
    alloc::format!("{}", state.digest().difference(TestState::new().digest()))
}

/// If this fails, raise [`DIGEST_FORMAT`]. Otherwise an upgraded member goes out of service.
#[test]
fn digest_is_that_of_its_format() {
    let StateDigest { keys, leases, users } = TestState::new().digest();
    let expected = [0xf279_bef0_c8ff_ba10, 0x834a_b735_d80e_30a6, 0x24b1_10e2_bced_e1cf];
    assert_eq!((DIGEST_FORMAT, [keys, leases, users]), (1, expected));
}

#[test]
fn digest_names_the_part_that_differs() {
    assert_eq!(difference(|state| state.put("b", "", 0)), "keys");
    assert_eq!(difference(|state| *state = TestState::with("old", "tnecer", "hash")), "keys");
    assert_eq!(difference(|state| state.put_v2("/1/a", b"2")), "keys");
    assert_eq!(difference(|state| state.put_v2("/1/_hidden", b"")), "keys");
    assert_eq!(difference(|state| state.put("b", "", 7)), "keys and leases");
    let grant = LeaseGrantRequest { id: 8, ttl: 60 };
    assert_eq!(difference(|state| drop(state.keys.grant(&grant))), "leases");
    assert_eq!(difference(|state| state.put_v2("/2/users/ann", b"{}")), "users");
    let perm = Some(Permission { key: "a".into(), ..Permission::default() });
    for proposal in [
        Proposal::UserAdd(UserAddRequest { name: "bob".into(), ..Default::default() }),
        Proposal::UserGrantRole(UserGrantRoleRequest { user: "ann".into(), role: "reader".into() }),
        Proposal::RoleGrantPermission(RoleGrantPermissionRequest { name: "reader".into(), perm }),
    ] {
        assert_eq!(difference(|state| state.change(&proposal)), "users", "{proposal:?}");
    }
}

#[test]
fn digest_ignores_sweeps_snapshots_and_step_size() {
    assert_eq!(difference(|state| _ = state.keys.sweep(1)), "nothing");
    assert_eq!(difference(|state| _ = state.keys.sweep(usize::MAX)), "nothing");
    let reload = |state: &mut TestState| {
        state.store = Store::from_image(StoreImage::decode(&state.store.image().encode()).unwrap());
        state.keys =
            Keyspace::from_image(KeyspaceImage::decode(&state.keys.image().encode()).unwrap());
        state.users = Users::from_image(UsersImage::decode(&state.users.image().encode()).unwrap());
    };
    assert_eq!(difference(reload), "nothing");
    let state = TestState::new();
    let mut hasher = state.hasher();
    let steps: Vec<_> = (0..4).map(|_| hasher.step(1)).collect();
    assert_eq!(steps, [None, None, None, Some(state.digest())]);
}

#[test]
fn digest_ignores_what_differs_between_members_of_etcd() {
    assert_eq!(difference(|state| *state = TestState::with("dlo", "recent", "salted")), "nothing");
    assert_eq!(difference(|state| state.put_v2("/0/version", b"3.5.0")), "nothing");
    assert_eq!(difference(|state| state.put_v2("/1/a", b"1")), "nothing", "only indexes differ");
    let checkpoints = Vec::from([LeaseCheckpoint { id: 7, remaining_ttl: 9 }]);
    let request = LeaseCheckpointRequest { checkpoints };
    assert_eq!(difference(|state| state.keys.checkpoint(&request)), "nothing");
    let import = |state: &mut TestState| {
        let mut importer = RecordImporter::new(state.keys.as_image().compacted());
        for kv in state.keys.as_image().rows().map(|row| row.value()) {
            importer.add((kv.mod_revision, 0), false, kv).unwrap();
        }
        importer.lease(7, 60, 0);
        state.keys = Keyspace::from_image(importer.finish().unwrap().0);
    };
    assert_eq!(difference(import), "nothing");
    assert_eq!(as_in_etcd_snapshot(b"a\xe2\x82b"), "a\u{fffd}\u{fffd}b".as_bytes());
}
