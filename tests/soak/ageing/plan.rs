//! Draws the phases of a run from its seed.

use std::fmt;
use std::ops::RangeInclusive;

use crate::support::rng::SplitMix64;

/// The fill level of a phase that writes until the store refuses.
const FULL: usize = 100;

/// How many phases of each load a run has, and their fill levels in percent. The seed shuffles
/// them, so that no seed misses a load.
const MIX: [(usize, Load, RangeInclusive<usize>); 11] = [
    (6, Load::History, 55..=90),
    (1, Load::History, FULL..=FULL),
    (2, Load::LiveKeys, 10..=80),
    (1, Load::LiveKeys, FULL..=FULL),
    (1, Load::TinyWrites, 85..=99),
    (1, Load::TinyWrites, 20..=60),
    (3, Load::MixedSizes, 40..=99),
    (3, Load::V2, 10..=80),
    (1, Load::V2, FULL..=FULL),
    (3, Load::Leases, 10..=80),
    (2, Load::Users, 10..=99),
];

/// What a phase writes.
#[derive(Clone, Copy, Debug)]
pub(super) enum Load {
    /// Transactions overwrite small keys, and nothing compacts the history.
    History,
    /// Transactions create small keys.
    LiveKeys,
    /// Single puts of a few bytes, with regular compactions.
    TinyWrites,
    /// Puts of 0.5 to 500 KB, with regular compactions.
    MixedSizes,
    V2,
    Leases,
    /// Users, roles and permissions.
    Users,
}

/// One load, with everything that happens beside it.
#[derive(Clone, Copy, Debug)]
pub(super) struct Phase {
    pub(super) number: usize,
    pub(super) load: Load,
    /// The memory limit of each member.
    pub(super) memory_bytes: usize,
    /// The share of the store's memory limit to fill. It scales the loads that do not fill it.
    pub(super) fill_percent: usize,
    pub(super) key_bytes: usize,
    pub(super) value_bytes: usize,
    /// One in this many writes survives the cleanup.
    pub(super) survivor_interval: usize,
    /// The phase whose cleanup deletes the surviving keys.
    pub(super) survivors_until: usize,
    pub(super) watched_member: usize,
    /// Watches of keys that do not change.
    pub(super) idle_watches: usize,
    pub(super) has_reading_watcher: bool,
    pub(super) has_stalled_watcher: bool,
    /// Leases with one key each, which expire during the load or soon after it.
    pub(super) expiring_leases: usize,
    pub(super) load_fault: Fault,
    pub(super) cleanup_fault: Option<Fault>,
    /// Seeds the choices within the load.
    pub(super) seed: u64,
}

/// A member is down between two points in the progress of a step. At 100, the step has ended.
#[derive(Clone, Copy, Debug)]
pub(super) struct Fault {
    pub(super) member: usize,
    pub(super) shutdown: Shutdown,
    pub(super) stop_percent: usize,
    pub(super) start_percent: usize,
}

/// How a member ends.
#[derive(Clone, Copy, Debug)]
pub(super) enum Shutdown {
    Sigterm,
    Sigkill,
}

pub(super) fn draw_phases(rng: &mut SplitMix64, memory_bytes: usize) -> Vec<Phase> {
    let mut loads: Vec<_> =
        MIX.into_iter().flat_map(|(count, load, fill)| vec![(load, fill); count]).collect();
    let draw = |number| {
        let (load, fill) = loads.swap_remove(rng.below(loads.len()));
        Phase {
            number,
            load,
            memory_bytes,
            fill_percent: within(rng, fill),
            key_bytes: within(rng, 20..=90),
            value_bytes: match load {
                Load::TinyWrites => within(rng, 2..=8),
                Load::MixedSizes => 500_000,
                Load::V2 => one_of(rng, &[10, 300, 5000, 50_000, 200_000]),
                // Longer values would leave the heap.
                _ => within(rng, 4..=127),
            },
            survivor_interval: one_of(rng, &[100, 100, 100, 300, 1000]),
            survivors_until: number + within(rng, 2..=24),
            watched_member: rng.below(3),
            idle_watches: one_of(rng, &[0, 10, 2000]),
            has_reading_watcher: rng.below(2) == 0,
            has_stalled_watcher: rng.below(3) == 0,
            expiring_leases: one_of(rng, &[0, 10, 500]),
            load_fault: Fault::draw(rng),
            cleanup_fault: (rng.below(4) == 0).then(|| Fault::draw(rng)),
            seed: rng.below(usize::MAX) as u64,
        }
    };
    (0..MIX.iter().map(|(count, ..)| count).sum()).map(draw).collect()
}

impl Phase {
    pub(super) const fn fills_the_store(&self) -> bool {
        self.fill_percent == FULL
    }

    pub(super) const fn is_nearly_full(&self) -> bool {
        self.fill_percent >= 85
    }

    /// The bytes of the store's memory limit, which is 40 % of the memory, that the phase fills.
    pub(super) const fn fill_bytes(&self) -> usize {
        self.scale(self.memory_bytes * 2 / 5)
    }

    /// Reduces an amount to the fill level.
    pub(super) const fn scale(&self, amount: usize) -> usize {
        amount * self.fill_percent / 100
    }
}

impl Fault {
    fn draw(rng: &mut SplitMix64) -> Self {
        // Half of the faults come at the end, where the store is fullest and the log is longest.
        let stop_percent = rng.below(200).min(100);
        let start_percent = (stop_percent + one_of(rng, &[0, 10, 100])).min(100);
        Self {
            member: 1 + rng.below(2),
            shutdown: Shutdown::draw(rng),
            stop_percent,
            start_percent,
        }
    }
}

impl Shutdown {
    pub(super) fn draw(rng: &mut SplitMix64) -> Self {
        one_of(rng, &[Self::Sigterm, Self::Sigkill])
    }
}

impl fmt::Display for Phase {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { number, load, fill_percent, value_bytes, load_fault, .. } = self;
        let Fault { member, shutdown, stop_percent, start_percent } = load_fault;
        write!(
            f,
            "phase {number}: {load:?} to {fill_percent} %, values of {value_bytes} bytes; \
             {shutdown:?} for member {member} at {stop_percent} %, start at {start_percent} %"
        )
    }
}

fn within(rng: &mut SplitMix64, range: RangeInclusive<usize>) -> usize {
    let (first, last) = range.into_inner();
    first + rng.below(last - first + 1)
}

fn one_of<T: Copy>(rng: &mut SplitMix64, choices: &[T]) -> T {
    choices[rng.below(choices.len())]
}
