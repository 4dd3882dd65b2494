//! Random numbers: every draw of a run comes from one seed.
//!
//! Only integers are drawn, so that no platform's floating-point library can change a run. Each
//! subsystem has its own stream: one more draw in a stream does not change the others.

mod links;

pub(crate) use links::{LinkRngs, MessageRng, Traffic, mix};
use rand_chacha::ChaCha8Rng;
use rand_core::{Rng as _, SeedableRng as _};

use crate::models::requests::Random;

/// The subsystem that draws numbers. The discriminant is the stream number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RngStream {
    /// The options of the run.
    Options = 1,
    /// The faults, with their times and hosts.
    Faults = 2,
    /// Delay and loss of messages.
    Network = 3,
    /// Latencies of the disks, and what a crash leaves on them.
    Disk = 4,
    /// The requests of v2 clients.
    Clients = 5,
    /// Seeds and entropy of nodes, clocks, the batching of inputs.
    Hosts = 6,
    /// The requests of v3 clients.
    V3 = 7,
    /// The options of wide clients.
    Wide = 26,
    /// The options of the continuous backup.
    BackupOptions = 201,
    /// Its faults, and the points to which it is restored.
    Backup = 202,
    /// The requests and the pace of watch streams.
    Streams = 27,
    /// The times and hosts of bursts.
    Bursts = 28,
    /// The options for bootstrap, member addition and followers with full disks. They have their
    /// own stream so that drawing them does not change the other options of a seed.
    Members = 9,
    /// Whether a run has lost files.
    FileLossOptions = 141,
    /// The losses of files themselves.
    FileLosses = 142,
    /// The options for damage that members must repair.
    DamageOptions = 143,
    /// That damage itself.
    Damage = 144,
    /// Whether the values of all members become unreadable.
    UnreadableValues = 145,
    /// Damage that only one check of a member can reveal.
    AimedDamage = 146,
    /// The options for mistakes with directories and flags.
    Careless = 61,
    /// Those mistakes themselves.
    CarelessFaults = 62,
    /// The options for the status and for outages.
    Outages = 74,
    /// The options of `-auto-join`.
    AutoJoin = 171,
    /// The events of its orchestrator.
    Orchestrator = 172,
    /// The options for other clusters in the network.
    NeighbourOptions = 173,
    /// The options of a bootstrap run.
    Bootstrap = 12,
    /// The shape of its deployment. An option is the seed.
    Shape = 13,
    /// The options for its surroundings: other users, operators and clients.
    SurroundingOptions = 1021,
    /// The choices of those.
    Surroundings = 1022,
    /// The options of corruption checks.
    Corruption = 16,
    /// The options for users, quotas, automatic compaction, elections, and members that differ.
    Features = 23,
    /// The limits of one process. Its entropy is the seed.
    Limits = 24,
    /// The options for the memory, the disks and the directories of hosts.
    HostOptions = 721,
    /// Those properties of one host. An option is the seed.
    HostProfile = 722,
    /// The options for the paths of large stores and requests.
    ThresholdOptions = 230,
    /// The thresholds of one process. Its entropy is the seed.
    Thresholds = 231,
    /// The options of triggered faults.
    Triggers = 31,
    /// The triggered faults themselves.
    TriggeredFaults = 32,
    /// The requests of the operations phase.
    Operations = 33,
    /// The options of the `migration` world.
    Migration = 17,
    /// The route of the operator in that world.
    Operator = 18,
    /// The later options of the `migration` world.
    MigrationVariants = 162,
    /// The options for the connections of v3 clients in `world`.
    Transport = 20,
    /// The options for sites and priorities.
    SiteOptions = 176,
    /// Whether a run has planned operations instead of faults.
    RoutineOptions = 177,
    /// Those operations themselves.
    Routines = 178,
    /// The options for dead URLs and reused addresses.
    UrlOptions = 190,
    /// The options of the service phase.
    ServiceOptions = 191,
    /// The options for low limit flags, backpressure, and the shape of recoveries.
    LimitOptions = 192,
    /// Whether the service phase replaces the other last phases.
    LastPhase = 193,
}

/// The random streams that a world draws from during a run.
#[derive(Debug)]
pub(crate) struct Rngs {
    pub(crate) network: LinkRngs,
    pub(crate) disk: SimRng,
    pub(crate) clients: SimRng,
    pub(crate) hosts: SimRng,
}

impl Rngs {
    pub(crate) fn new(seed: u64) -> Self {
        Self {
            network: LinkRngs::new(seed),
            disk: SimRng::new(seed, RngStream::Disk),
            clients: SimRng::new(seed, RngStream::Clients),
            hosts: SimRng::new(seed, RngStream::Hosts),
        }
    }
}

/// A source of random words.
pub trait Generator {
    /// 64 random bits.
    fn next_word(&mut self) -> u64;
}

impl Generator for ChaCha8Rng {
    fn next_word(&mut self) -> u64 {
        self.next_u64()
    }
}

/// A deterministic random number generator.
#[derive(Clone, Debug)]
pub struct SimRng<G = ChaCha8Rng>(G);

impl SimRng {
    /// Creates the generator of `stream` for `seed`.
    pub fn new(seed: u64, stream: RngStream) -> Self {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        rng.set_stream(stream as u64);
        Self(rng)
    }
}

impl<G: Generator> SimRng<G> {
    /// 64 random bits.
    pub fn next_u64(&mut self) -> u64 {
        self.0.next_word()
    }

    /// A number in `0..bound`; 0 if `bound` is 0.
    pub fn below(&mut self, bound: u64) -> u64 {
        let wide = u128::from(self.next_u64()) * u128::from(bound);
        (wide >> 64) as u64
    }

    /// A number in `low..=high`.
    ///
    /// # Panics
    /// If `high` is below `low`.
    pub fn between(&mut self, low: u64, high: u64) -> u64 {
        low + self.below(high - low + 1)
    }

    /// An index into a collection of `len` elements.
    pub fn index(&mut self, len: usize) -> usize {
        self.below(len as u64) as usize
    }

    /// One of the choices.
    pub fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.index(choices.len())]
    }

    /// True with a probability of `ppm` parts per million.
    pub fn hit_ppm(&mut self, ppm: u64) -> bool {
        ppm > 0 && self.below(1_000_000) < ppm
    }

    /// True in half of the cases.
    pub fn coin(&mut self) -> bool {
        self.next_u64() & 1 == 1
    }

    /// A random delay with the given mean, nearly exponentially distributed. The position of
    /// the highest set bit of a random word is geometric; between two powers of two, the curve is
    /// approximated by a line.
    pub fn exp_delay(&mut self, mean: u64) -> u64 {
        let bits = self.next_u64() | 1;
        let zeros = bits.leading_zeros();
        let fraction = (bits << zeros << 1) >> 48;
        // For a uniform u = bits / 2^64, -ln(u) = ln 2 * -log2(u) is exponentially distributed.
        // -log2(u) is about zeros + (1 - fraction), here with 16 fractional bits.
        let neg_log2 = (u128::from(zeros) << 16) + u128::from(0xFFFF - fraction);
        let ln2 = 45_426; // ln 2 in 1/65536
        ((u128::from(mean) * neg_log2 * ln2) >> 32) as u64
    }

    /// 32 random bytes.
    pub fn seed(&mut self) -> [u8; 32] {
        let mut seed = [0; 32];
        for chunk in seed.as_chunks_mut().0 {
            *chunk = self.next_u64().to_le_bytes();
        }
        seed
    }

    /// Shuffles `items`.
    pub fn shuffle<T>(&mut self, items: &mut [T]) {
        for end in (1..items.len()).rev() {
            items.swap(end, self.index(end + 1));
        }
    }
}

impl Random for SimRng {
    fn below(&mut self, bound: u64) -> u64 {
        Self::below(self, bound)
    }
}

/// Parses a seed: a number, or the 40 hexadecimal digits of a hash. CI can thus use a hash of
/// the sources as the seed: new for each change of those, yet reproducible.
///
/// # Errors
/// The text is neither.
pub fn parse_seed(text: &str) -> Result<u64, String> {
    if text.len() == 40 && text.bytes().all(|b| b.is_ascii_hexdigit()) {
        return u64::from_str_radix(&text[..16], 16).map_err(|e| e.to_string());
    }
    text.parse().map_err(|_| format!("{text:?} is neither a number nor a commit hash"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exp_delay_has_requested_mean() {
        let mut rng = SimRng::new(7, RngStream::Network);
        let sum: u64 = (0..100_000).map(|_| rng.exp_delay(1000)).sum();
        let mean = sum / 100_000;
        assert!((960..1060).contains(&mean), "mean {mean}");
    }

    #[test]
    fn hit_ppm_has_requested_rate() {
        let mut rng = SimRng::new(7, RngStream::Network);
        let hits = (0..100_000).filter(|_| rng.hit_ppm(250_000)).count();
        assert!((24_000..26_000).contains(&hits), "{hits} hits");
        assert!(!(0..1000).any(|_| rng.hit_ppm(0)));
        assert!((0..1000).all(|_| rng.hit_ppm(1_000_000)));
    }

    #[test]
    fn streams_are_independent_and_reproducible() {
        let first_value = |seed, stream| SimRng::new(seed, stream).next_u64();
        assert_eq!(first_value(1, RngStream::Disk), first_value(1, RngStream::Disk));
        assert_ne!(first_value(1, RngStream::Disk), first_value(1, RngStream::Network));
        assert_ne!(first_value(1, RngStream::Disk), first_value(2, RngStream::Disk));
    }

    #[test]
    fn parse_seed_accepts_numbers_and_commits() {
        assert_eq!(parse_seed("42"), Ok(42));
        assert_eq!(parse_seed("00000000000000ff000000000000000000000000"), Ok(255));
        assert!(parse_seed("12ab").is_err());
    }
}
