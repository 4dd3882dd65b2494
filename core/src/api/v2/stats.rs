//! `/v2/stats`: a member's statistics about itself, its followers and its store.

use alloc::string::ToString as _;

use crate::api::status::raft_state;
use crate::base::http::{Reply, reply};
use crate::base::json::{JsonWriter, ObjectWriter};
use crate::base::time::rfc3339::Rfc3339;
use crate::base::time::{Now, go_duration};
use crate::interface::View;
use crate::interface::stats::{FollowerStats, Latency, MemberStats, Traffic};

/// A resource below `/v2/stats`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StatsResource {
    /// `/v2/stats/self`
    Own,
    /// `/v2/stats/leader`
    Leader,
    /// `/v2/stats/store`
    Store,
}

/// The data from which the statistics are rendered.
#[derive(Clone, Copy, Debug)]
pub struct StatsSources<'a> {
    /// The published view, for the leader and the store's counters.
    pub view: &'a View,
    /// The member's traffic and latency counters.
    pub stats: &'a MemberStats,
    /// The number of open watches.
    pub watchers: u64,
    /// The current time.
    pub now: Now,
}

impl StatsResource {
    /// Renders the resource.
    pub fn reply(self, sources: StatsSources<'_>) -> Reply {
        match self {
            Self::Own => self_stats(sources),
            Self::Leader => leader(sources),
            Self::Store => store(sources),
        }
    }
}

fn self_stats(StatsSources { view, stats, now, .. }: StatsSources<'_>) -> Reply {
    let member = view.member.map(|id| id.to_string()).unwrap_or_default();
    let record = view.member.and_then(|id| view.cluster.members.get(&id));
    let name = record.map_or("", |member| member.name.as_str());
    let mut body = JsonWriter::default();
    body.object(|fields| {
        fields.string("name", name.as_bytes());
        fields.plain_string("id", member);
        fields.plain_string("state", raft_state(view));
        fields.plain_string("startTime", Rfc3339(stats.started.unix_nanos()));
        fields.value("leaderInfo", |w| w.object(|fields| leader_info(fields, stats, now)));
        fields.uint("recvAppendRequestCnt", stats.received.count);
        rates(fields, ["recvPkgRate", "recvBandwidthRate"], &stats.received, now);
        fields.uint("sendAppendRequestCnt", stats.sent.count);
        rates(fields, ["sendPkgRate", "sendBandwidthRate"], &stats.sent, now);
    });
    reply::json(200, body.finish())
}

fn leader_info(fields: &mut ObjectWriter<'_>, stats: &MemberStats, now: Now) {
    let leader = stats.leader.map(|(leader, _)| leader.to_string()).unwrap_or_default();
    let since = stats.leader.map_or(now, |(_, since)| since);
    fields.plain_string("leader", leader);
    fields.plain_string("uptime", go_duration(now.mono.since(since.mono)));
    fields.plain_string("startTime", Rfc3339(since.wall.unix_nanos()));
}

/// Writes the message rate and the byte rate, omitting zeros.
fn rates(fields: &mut ObjectWriter<'_>, names: [&'static str; 2], traffic: &Traffic, now: Now) {
    let (messages, bytes) = traffic.rates(now.mono);
    for (name, rate) in names.into_iter().zip([messages, bytes]) {
        if rate > 0.0 {
            fields.float(name, rate);
        }
    }
}

fn leader(StatsSources { view, stats, .. }: StatsSources<'_>) -> Reply {
    let Some(member) = view.member.filter(|_| view.leader == view.member) else {
        return reply::message(403, "not current leader");
    };
    let mut body = JsonWriter::default();
    body.object(|fields| {
        fields.plain_string("leader", member);
        fields.value("followers", |w| {
            w.object(|fields| {
                // The statistics outlast the removal of a member.
                let followers =
                    stats.followers().filter(|(id, _)| view.cluster.members.contains_key(id));
                for (member, follower) in followers {
                    fields.value(&member.to_string(), |w| write_follower(w, follower));
                }
            });
        });
    });
    reply::json(200, body.finish())
}

fn write_follower(writer: &mut JsonWriter, follower: &FollowerStats) {
    writer.object(|fields| {
        fields.value("latency", |w| w.object(|fields| latency(fields, &follower.latency)));
        fields.value("counts", |w| {
            w.object(|fields| {
                fields.uint("fail", follower.fail);
                fields.uint("success", follower.success);
            });
        });
    });
}

/// Writes a latency in milliseconds. Without samples, the minimum is 2^63, as in etcd.
fn latency(fields: &mut ObjectWriter<'_>, latency: &Latency) {
    const NO_MINIMUM: u64 = 1 << 63;
    let ms = |nanos: u64| nanos as f64 / 1e6;
    fields.float("current", ms(latency.current));
    fields.float("average", ms(latency.average()));
    fields.float("standardDeviation", ms(latency.deviation()));
    match latency.minimum {
        Some(minimum) => fields.float("minimum", ms(minimum)),
        None => fields.uint("minimum", NO_MINIMUM),
    }
    fields.float("maximum", ms(latency.maximum));
}

fn store(StatsSources { view, watchers, .. }: StatsSources<'_>) -> Reply {
    let mut body = JsonWriter::default();
    body.object(|fields| {
        for (name, count) in view.store.stats().named() {
            fields.uint(name, count);
        }
        fields.uint("watchers", watchers);
    });
    reply::json(200, body.finish())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::v2::fixture::{MEMBER, text, view, with_cluster};
    use crate::base::id::{LogId, MemberId};
    use crate::raft::{Body, Message};

    #[test]
    fn leader_stats_are_served_only_by_the_leader() {
        let mut view = view();
        let now = Now::default();
        let stats = MemberStats::new(now);
        let leading = leader(StatsSources { view: &view, stats: &stats, watchers: 0, now });
        let expected = r#"{"leader":"8211f1d0f64f3269","followers":{}}"#;
        assert_eq!((leading.status, text(&leading)), (200, expected));
        view.leader = Some(MemberId(1));
        let following = leader(StatsSources { view: &view, stats: &stats, watchers: 0, now });
        let expected = r#"{"message":"not current leader"}"#;
        assert_eq!((following.status, text(&following)), (403, expected));
    }

    #[test]
    fn leader_stats_omit_a_removed_member() {
        let (now, removed) = (Now::default(), MemberId(0xdead));
        let mut stats = MemberStats::new(now);
        let body = Body::Append { prev: LogId::default(), entries: [].into(), commit: 0 };
        stats.record_sent(now, &Message { from: MEMBER, to: removed, term: 2, body });
        let is_listed = |view: &View| {
            text(&leader(StatsSources { view, stats: &stats, watchers: 0, now })).contains("dead")
        };
        let after = view();
        let before = with_cluster(&after, |cluster| {
            cluster.members.insert(removed, cluster.members[&MEMBER].clone());
        });
        assert_eq!([&before, &after].map(is_listed), [true, false]);
    }

    #[test]
    fn latency_without_samples_has_etcd_minimum() {
        let mut writer = JsonWriter::default();
        writer.object(|fields| latency(fields, &Latency::default()));
        let expected = r#"{"current":0,"average":0,"standardDeviation":0,"minimum":9223372036854775808,"maximum":0}"#;
        assert_eq!(writer.finish(), expected);
    }
}
