//! Fixtures that the API tests share.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::ToString as _;
use alloc::sync::Arc;
use alloc::vec;

use crate::base::http::{Method, Reply, RequestHead};
use crate::base::id::{ClusterId, MemberId};
use crate::base::member::Member;
use crate::base::status::MemberStatus;
use crate::base::time::ExpiryClock;
use crate::base::url::Url;
use crate::interface::{IndexStamp, View};
use crate::state::cluster::Cluster;
use crate::state::cluster::identity::Introduction;
use crate::state::cluster::version::VersionProfile;
use crate::state::v2::store::Store;

pub(crate) const MEMBER: MemberId = MemberId(0x8211_f1d0_f64f_3269);
pub(crate) const CLUSTER: ClusterId = ClusterId(0xef37_ad9d_c622_a7c4);

/// The view of a member named `n1` that leads a single-member cluster.
pub(crate) fn view() -> View {
    let member = Member {
        id: MEMBER,
        name: "n1".to_string(),
        peer_urls: vec![Url::parse("http://127.0.0.1:2380").unwrap()],
        client_urls: vec!["http://127.0.0.1:2379".to_string()],
        learner: false,
    };
    let members = BTreeMap::from([(MEMBER, member)]);
    let version = Some("3.4.0".to_string());
    View {
        personality: VersionProfile::V3_4,
        member: Some(MEMBER),
        cluster_id: Some(CLUSTER),
        said: Introduction::default(),
        peers: Arc::default(),
        formed: true,
        unlisted: BTreeSet::new(),
        ready: true,
        cluster: Arc::new(Cluster { members, version, ..Cluster::default() }),
        auth: Arc::default(),
        store: Store::new().image(),
        keys: crate::state::v3::keyspace::Keyspace::new().image(),
        users: crate::state::v3::auth::Users::new().image(),
        alarms: Arc::default(),
        tally: crate::interface::v3::ApplyCounters::default(),
        has_v3: false,
        clock: ExpiryClock::default(),
        stamp: IndexStamp { store_index: 3, raft_index: 4, raft_term: 2 },
        applied: 4,
        term: 2,
        leader: Some(MEMBER),
        status: MemberStatus::default(),
    }
}

/// Copies `view`, applying `change` to its cluster.
pub(crate) fn with_cluster(view: &View, change: impl FnOnce(&mut Cluster)) -> View {
    let mut cluster = Cluster::clone(&view.cluster);
    change(&mut cluster);
    View { cluster: Arc::new(cluster), ..view.clone() }
}

/// A request without headers.
pub(crate) fn head(method: Method, target: &str) -> RequestHead {
    let (path, query) = target.split_once('?').unwrap_or((target, ""));
    RequestHead { method, path: path.to_string(), query: query.to_string(), headers: vec![] }
}

pub(crate) fn text(reply: &Reply) -> &str {
    str::from_utf8(&reply.body).unwrap()
}

pub(crate) fn header<'a>(reply: &'a Reply, name: &str) -> Option<&'a str> {
    let header = reply.headers.iter().find(|(given, _)| given.eq_ignore_ascii_case(name));
    header.map(|(_, value)| value.as_str())
}
