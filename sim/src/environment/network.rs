//! The network between hosts: which directions are cut, and how long messages take.

use std::collections::BTreeSet;

use super::members::DEAD_PORT;
use crate::options::Options;
use crate::rng::MessageRng;

/// The port of the second peer URL in a bootstrap run.
pub(crate) const SECOND_PORT: u16 = 7001;

/// The maximum random delay of a message, in nanoseconds. By then, both ends of a connection have
/// timed out.
const MAX_DELAY: u64 = 10_000_000_000;

/// The active cuts, counted for each direction between two hosts.
#[derive(Debug)]
pub(crate) struct Network {
    hosts: usize,
    cuts: Vec<u32>,
    /// Cuts that will heal, by number.
    active_cuts: Vec<(u64, Vec<(usize, usize)>)>,
    last_cut: u64,
    /// The site of each host that can run a member. Clients and other servers are near all sites.
    sites: Vec<u64>,
    round_trip: u64,
    /// From when the further peer URLs are silent, in nanoseconds.
    silent_from: Option<u64>,
    /// The hosts and ports that accept no new connection.
    pub(crate) closed_ports: BTreeSet<(usize, u16)>,
    pub(crate) link: LinkModel,
}

/// The delay, loss and ordering of messages. Times are in nanoseconds.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LinkModel {
    pub(crate) min: u64,
    pub(crate) mean: u64,
    pub(crate) slow_ppm: u64,
    pub(crate) loss_ppm: u64,
    pub(crate) duplicate_ppm: u64,
    pub(crate) changed_ppm: u64,
    pub(crate) in_order: bool,
}

impl Network {
    pub(crate) fn new(hosts: usize, options: &Options) -> Self {
        let link = LinkModel {
            min: options.delay_min_us * 1000,
            mean: options.delay_mean_us * 1000,
            slow_ppm: options.slow_ppm,
            loss_ppm: options.loss_ppm,
            duplicate_ppm: options.duplicate_ppm,
            changed_ppm: if options.tls == 0 { options.changed_ppm } else { 0 },
            in_order: options.in_order != 0,
        };
        Self {
            hosts,
            cuts: vec![0; hosts * hosts],
            active_cuts: Vec::new(),
            last_cut: 0,
            sites: (0..options.hosts() as u64).map(|host| host % options.sites.max(1)).collect(),
            round_trip: options.round_trip_ms * 1_000_000,
            silent_from: match options.dead_url {
                0 | 1 => None,
                2 => Some(0),
                _ => Some(options.safety_ms * 1_000_000 / 3),
            },
            closed_ports: BTreeSet::new(),
            link,
        }
    }

    /// Whether all packets to and from this port are lost. Hosts that share a machine have an offset.
    pub(crate) fn is_silent(&self, port: u16, now: u64) -> bool {
        matches!(port % 10_000, DEAD_PORT | SECOND_PORT)
            && self.silent_from.is_some_and(|at| at <= now)
    }

    pub(crate) fn is_cut(&self, from: usize, to: usize) -> bool {
        self.cuts[from * self.hosts + to] > 0
    }

    /// Whether the host and some other host are cut off from each other, in one direction or both.
    pub(crate) fn is_partitioned(&self, host: usize) -> bool {
        (0..self.hosts).any(|other| self.is_cut(host, other) || self.is_cut(other, host))
    }

    /// Cuts these directions. Returns the number of the cut, for [`heal`](Self::heal).
    pub(crate) fn cut(&mut self, pairs: Vec<(usize, usize)>) -> u64 {
        for (from, to) in &pairs {
            self.cuts[from * self.hosts + to] += 1;
        }
        self.last_cut += 1;
        self.active_cuts.push((self.last_cut, pairs));
        self.last_cut
    }

    pub(crate) fn heal(&mut self, number: u64) {
        if let Some(at) = self.active_cuts.iter().position(|(n, _)| *n == number) {
            for (from, to) in self.active_cuts.swap_remove(at).1 {
                self.cuts[from * self.hosts + to] -= 1;
            }
        }
    }

    /// Heals all cuts. Returns whether there were any.
    pub(crate) fn heal_all(&mut self) -> bool {
        self.cuts.fill(0);
        !std::mem::take(&mut self.active_cuts).is_empty()
    }

    /// Ends all faults.
    pub(crate) fn end_faults(&mut self) {
        self.heal_all();
        self.link.loss_ppm = 0;
        self.link.slow_ppm = 0;
        self.link.duplicate_ppm = 0;
        self.link.changed_ppm = 0;
    }

    /// Brings all sites together, and limits the mean delay of a message to `nanos`.
    pub(crate) fn limit_delay(&mut self, nanos: u64) {
        self.round_trip = 0;
        self.link.mean = self.link.mean.min(nanos);
    }

    /// The round trip that the distance between two hosts adds, in nanoseconds.
    pub(crate) fn round_trip(&self, from: usize, to: usize) -> u64 {
        let is_far = self.sites.get(from).zip(self.sites.get(to)).is_some_and(|(a, b)| a != b);
        if is_far { self.round_trip } else { 0 }
    }

    /// Draws the delay of a message, and whether it is a slow outlier.
    pub(crate) fn delay(&self, rng: &mut MessageRng) -> (u64, bool) {
        let slow = rng.hit_ppm(self.link.slow_ppm);
        let mean = if slow { self.link.mean * 1000 } else { self.link.mean };
        let distance = rng.hosts().map_or(0, |(from, to)| self.round_trip(from, to) / 2);
        (distance + self.link.min + rng.exp_delay(mean).min(MAX_DELAY), slow)
    }
}

#[cfg(test)]
mod tests {
    use super::Network;
    use crate::options::Options;

    #[test]
    fn overlapping_cuts_heal_independently() {
        let mut network = Network::new(3, &Options::draw(1));
        let first = network.cut(vec![(0, 1), (1, 0)]);
        let second = network.cut(vec![(0, 1)]);
        assert!(network.is_cut(0, 1) && network.is_cut(1, 0) && !network.is_cut(0, 2));
        assert!(network.is_partitioned(1) && !network.is_partitioned(2));
        network.heal(first);
        assert!(network.is_cut(0, 1) && !network.is_cut(1, 0));
        network.heal(second);
        network.heal(second);
        assert!(!network.is_cut(0, 1));
        network.cut(vec![(2, 1)]);
        network.end_faults();
        assert!(!network.is_cut(2, 1));
    }
}
