//! The limits on the memory, streams and time that clients may consume.

use serde::{Deserialize, Serialize};

use super::host_facts::HostFacts;
use super::{Flag, Settings, grammar};
use crate::base::time::Duration;

pub(super) const FLAGS: &[Flag] = &[
    Flag::count(
        "max-client-memory-bytes",
        "0",
        "Memory for the connections, requests, responses and watches of all clients, in bytes; at \
         least 16 MiB. With 0, a quarter of the usable memory.",
    ),
    Flag::millis(
        "send-timeout",
        "60000",
        "Time after which a response that the client does not read is dropped, in milliseconds. With \
         0, never. A v3 watch is exempt until its events are compacted.",
    ),
    Flag::count(
        "max-concurrent-streams",
        "4294967295",
        "Maximum number of simultaneous streams of an HTTP/2 connection, and of the JSON gateway.",
    ),
    Flag::duration(
        "grpc-keepalive-min-time",
        "5s",
        "Minimum time between two keepalive pings from a client.",
    )
    .without_effect("clients may send pings as often as they like"),
    Flag::duration(
        "grpc-keepalive-interval",
        "2h",
        "Idle time after which an HTTP/2 client gets a keepalive ping. With 0, never.",
    ),
    Flag::duration(
        "grpc-keepalive-timeout",
        "20s",
        "Timeout for the response to a keepalive ping.",
    ),
];

/// By default, clients get the usable memory divided by this. The store takes up to 40 %.
const MEMORY_DIVISOR: u64 = 4;

/// The memory assumed if the system does not report it, in bytes.
const ASSUMED_MEMORY_BYTES: u64 = 4 << 30;

/// The smallest budget, in bytes. A lower one would refuse ordinary requests.
const MIN_BUDGET_BYTES: usize = 16 << 20;

/// The default budget is at least this many of the largest requests.
const MIN_BUDGET_REQUESTS: usize = 8;

/// The default limit of v2 bodies raises the budget to at most this many sixteenths of the memory. A
/// small member cannot afford more beside a full store, so it refuses the largest bodies instead.
const V2_ROOM_SIXTEENTHS: u64 = 5;

/// gRPC raises shorter intervals between pings to this.
const MIN_PING_INTERVAL: Duration = Duration::from_secs(1);

/// The share of the usable memory that the store may take on the heap. The allocator adds up to a quarter
/// to that, and the rest is for the log and for clients.
const HEAP_PERCENT: u64 = 40;

/// The share of the usable memory that is left beside a full store, the log and the clients.
const SPARE_PERCENT: u64 = 10;

/// The bytes that the store may take on the heap, if the process may use `memory` bytes.
pub(crate) const fn store_memory_limit(memory: u64) -> u64 {
    memory / 100 * HEAP_PERCENT
}

impl HostFacts {
    /// The bytes that the store may take on the heap, if the memory is known.
    pub(crate) fn heap_limit(&self) -> Option<u64> {
        self.memory.map(store_memory_limit)
    }

    /// Whether a second store of any allowed size fits beside one that takes `heap_bytes`.
    pub(crate) fn has_room_beside(&self, heap_bytes: u64) -> bool {
        self.memory.is_none_or(|memory| heap_bytes <= memory / 100 * SPARE_PERCENT)
    }
}

/// The resources that the clients of a member may use.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Resources {
    /// `-max-client-memory-bytes`: the [budget](crate::api::budget) of all clients together.
    pub memory_bytes: usize,
    /// The store's limit on the heap, whose unused part connections may borrow. It is 0 if
    /// `-max-client-memory-bytes` is given.
    pub lendable_bytes: u64,
    /// `-max-concurrent-streams`: open streams of one HTTP/2 connection, and open calls of the JSON
    /// gateway. `u32::MAX` means no limit.
    pub streams: u32,
    /// `-max-watchers`, if it was given. Otherwise only the budget limits v3 watches.
    pub v3_watches: Option<usize>,
    /// `-send-timeout`: how long a client may leave a response unread.
    pub send_timeout: Option<Duration>,
    /// The pings sent to idle HTTP/2 clients. `None` disables them.
    pub keepalive: Option<Keepalive>,
}

/// The settings for HTTP/2 pings.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Keepalive {
    /// `-grpc-keepalive-interval`: the idle time after which a client is pinged.
    pub interval: Duration,
    /// `-grpc-keepalive-timeout`: how long the client may take to respond.
    pub timeout: Duration,
}

impl Resources {
    /// Reads the flags, whose syntax must already have been checked.
    pub(super) fn read(settings: &Settings) -> Self {
        let count = |flag| settings.count(flag);
        let enabled = |time: Duration| Some(time).filter(|time| !time.is_zero());
        let duration = |flag| grammar::duration(&settings.value(flag)).ok().and_then(enabled);
        let memory_bytes = match count("max-client-memory-bytes") {
            0 => {
                let memory = settings.host.memory.unwrap_or(ASSUMED_MEMORY_BYTES);
                let bytes = |share: u64| usize::try_from(share).unwrap_or(usize::MAX);
                let room_for = |flag| count(flag).saturating_mul(MIN_BUDGET_REQUESTS);
                let v2_room = match settings.given("max-body-bytes") {
                    Some(_) => room_for("max-body-bytes"),
                    None => room_for("max-body-bytes").min(bytes(memory / 16 * V2_ROOM_SIXTEENTHS)),
                };
                bytes(memory / MEMORY_DIVISOR).max(room_for("max-request-bytes")).max(v2_room)
            }
            given => given,
        };
        let pings = duration("grpc-keepalive-interval").zip(duration("grpc-keepalive-timeout"));
        Self {
            memory_bytes: memory_bytes.max(MIN_BUDGET_BYTES),
            lendable_bytes: settings
                .host
                .memory
                .filter(|_| count("max-client-memory-bytes") == 0)
                .map_or(0, store_memory_limit),
            streams: match settings.number("max-concurrent-streams") {
                0 => u32::MAX,
                streams => u32::try_from(streams).unwrap_or(u32::MAX),
            },
            v3_watches: settings.given("max-watchers").map(|_| count("max-watchers")),
            send_timeout: enabled(settings.millis("send-timeout")),
            keepalive: pings.map(|(interval, timeout)| Keepalive {
                interval: interval.max(MIN_PING_INTERVAL),
                timeout,
            }),
        }
    }

    /// The maximum bytes that one connection may hold, for its requests or for its responses.
    pub(crate) const fn connection_bytes(&self) -> usize {
        self.memory_bytes / 2
    }
}

impl Default for Resources {
    fn default() -> Self {
        Self::read(&Settings::new())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn budget_follows_the_memory_unless_the_flag_is_given() {
        let budget = |memory, flag| {
            let mut settings = Settings::new().flag("max-client-memory-bytes", flag);
            settings.memory_found(memory);
            Resources::read(&settings).memory_bytes >> 20
        };
        assert_eq!(budget(1 << 30, "0"), 256);
        assert_eq!(budget(256 << 20, "0"), 80, "the largest request must fit");
        assert_eq!(budget(128 << 20, "0"), 40, "the budget must fit beside a full store");
        assert_eq!(budget(1 << 30, "33554432"), 32);
        assert_eq!(budget(1 << 30, "1"), 16);
    }

    #[test]
    fn small_member_has_room_for_the_bodies_that_its_flag_allows() {
        let mut settings = Settings::new().flag("max-body-bytes", "10485760");
        settings.memory_found(128 << 20);
        assert_eq!(Resources::read(&settings).memory_bytes, 80 << 20);
    }

    #[test]
    fn v3_watches_are_limited_only_if_max_watchers_is_given() {
        assert_eq!(Resources::default().v3_watches, None);
        assert_eq!(Resources::read(&Settings::new().flag("max-watchers", "7")).v3_watches, Some(7));
    }

    #[test]
    fn zero_disables_pings() {
        assert!(Resources::default().keepalive.is_some());
        for flag in ["grpc-keepalive-interval", "grpc-keepalive-timeout"] {
            assert_eq!(Resources::read(&Settings::new().flag(flag, "0s")).keepalive, None);
        }
    }
}
