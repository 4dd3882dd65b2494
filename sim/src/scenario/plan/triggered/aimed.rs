//! Triggered faults that are aimed at the [branches](crate::report::branches) of boot that need several
//! coincidences. Random triggers reach those too seldom.

use super::{Effect, EventKinds, TriggeredFault};
use crate::options::Options;
use crate::rng::SimRng;

/// Microseconds in a millisecond.
const MS: u64 = 1000;

/// Draws the aimed faults that suit the options. All are armed from the start.
pub(super) fn draw(options: &Options, rng: &mut SimRng) -> Vec<TriggeredFault> {
    if options.moved_in > 0 {
        return interrupt_takeovers(options, rng);
    }
    let mut faults = Vec::new();
    let has_peers = options.members >= 3;
    if options.change_mean_ms > 0 {
        faults.extend(crash_joiners(rng));
    } else if has_peers && options.spares > 0 {
        faults.extend(add_voters(options, rng));
    }
    // Together with a wrong `-initial-cluster`, partial records could form a smaller cluster.
    if has_peers && options.srv > 0 && options.wrong_list_mean_ms == 0 {
        faults.extend(hide_records(rng));
    }
    faults
}

/// A fault at the first event of a kind that a starting member has.
fn at(kind: &str, effect: Effect, length_us: u64) -> TriggeredFault {
    let on = EventKinds::Named(format!("{kind} while starting"));
    TriggeredFault { on, skip: 0, later: 0, delay_us: 0, hits_leader: false, effect, length_us }
}

/// Faults hit the first three conversions of an etcd directory, repeated ones too, at any step.
fn interrupt_takeovers(options: &Options, rng: &mut SimRng) -> Vec<TriggeredFault> {
    use Effect::{FailSync, Full, Kill, Power, Stall, Stop};
    let draw = |skip| {
        let effect =
            [Kill, Power, Power, Stop, Stall, Full, Full, FailSync, FailSync][rng.index(9)];
        let fault = at("note TakingOver", effect, rng.exp_delay(500 * MS));
        let (later, delay_us) = (rng.below(64) as u32, rng.exp_delay(options.disk_sync_us / 2));
        TriggeredFault { skip, later, delay_us, ..fault }
    };
    (0..3).map(draw).collect()
}

/// Joining members crash between their empty log and their first entries.
fn crash_joiners(rng: &mut SimRng) -> [TriggeredFault; 2] {
    [0, 1].map(|skip| {
        let effect = if rng.coin() { Effect::Kill } else { Effect::Power };
        let crash = at("note Joined", effect, rng.exp_delay(200 * MS));
        TriggeredFault { skip, later: rng.below(64) as u32, ..crash }
    })
}

/// The first leader stalls before it has left mixed mode. Its successor adds voters: one for
/// each of the last two hosts that has no member.
///
/// A voter announces itself only with the state `existing`, and while another voter is silent. So in
/// the runs that are made for these additions, the first has that state, and a member is down for it.
fn add_voters(options: &Options, rng: &mut SimRng) -> Vec<TriggeredFault> {
    let announces = options.unchecked_changes > 0;
    let mut add = |spare: usize, delay_us, may_be_auto: bool| {
        let auto = rng.below(3) == 0 && may_be_auto;
        let effect = Effect::Add { host: options.hosts() - spare, auto };
        TriggeredFault { delay_us, ..at("note Ready", effect, 0) }
    };
    let stall = at("note BecameLeader", Effect::Stall, 6000 * MS);
    let mut faults = vec![stall, add(1, 0, !announces), add(2, 100 * MS, true)];
    faults.extend(announces.then(|| TriggeredFault {
        on: EventKinds::Named("note AllQuorate".to_owned()),
        skip: 1,
        later: 0,
        delay_us: 100 * MS,
        hits_leader: false,
        effect: Effect::Kill,
        length_us: 3000 * MS,
    }));
    faults
}

/// A resolver lacks an SRV record: at the first start, and at a restart just before the first log.
fn hide_records(rng: &mut SimRng) -> [TriggeredFault; 3] {
    [
        at("disk List", Effect::PartialRecords, rng.exp_delay(500 * MS)),
        at("disk Create peers", Effect::Kill, 500 * MS),
        at("disk Create peers", Effect::PartialRecords, 1000 * MS),
    ]
}
