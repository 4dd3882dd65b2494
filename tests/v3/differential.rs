//! Tests that random v3 requests get the same responses from Quorate as from etcd 3.4, 3.5 and
//! 3.6, and leave the same keys.
//!
//! `QUORATE_V3_DIFFERENTIAL` sets the number of requests, and `QUORATE_V3_DIFFERENTIAL_SEED` the
//! first seed.

mod pair;
pub(crate) mod release;
pub(crate) mod requests;
mod server;
mod watching;

use std::cell::RefCell;
use std::hash::{BuildHasher as _, RandomState};

use proptest::test_runner::{Config, RngAlgorithm, TestCaseError, TestError, TestRng, TestRunner};

use crate::support::rng::env_number;
use pair::ServerPair;
use release::Release;
use requests::sequences;

/// The variable with the number of requests. A soak makes 100,000.
const COUNT_VAR: &str = "QUORATE_V3_DIFFERENTIAL";
/// The variable with the seed of the first sequence. The next one has the next number.
const SEED_VAR: &str = "QUORATE_V3_DIFFERENTIAL_SEED";
const DEFAULT_COUNT: u64 = 1000;
/// The most requests of one sequence.
const MAX_SEQUENCE_LEN: usize = 60;
/// After so many differences, the test ends.
const MAX_DIFFERENCES: usize = 5;

/// Creates a proptest runner for one sequence, seeded with `seed`.
pub(crate) fn runner(seed: u64) -> TestRunner {
    let config = Config {
        cases: 1,
        failure_persistence: None,
        max_shrink_iters: 1000,
        max_shrink_time: 8_000,
        ..Config::default()
    };
    let mut bytes = [0; 32];
    bytes[..8].copy_from_slice(&seed.to_le_bytes());
    TestRunner::new_with_rng(config, TestRng::from_seed(RngAlgorithm::ChaCha, &bytes))
}

#[test]
#[ignore = "needs etcd 3.4"]
fn random_v3_requests_get_the_same_responses_as_from_etcd() {
    compare_with(4);
}

#[test]
#[ignore = "needs etcd 3.5"]
fn random_v3_requests_get_the_same_responses_as_from_etcd_3_5() {
    compare_with(5);
}

#[test]
#[ignore = "needs etcd 3.6"]
fn random_v3_requests_get_the_same_responses_as_from_etcd_3_6() {
    compare_with(6);
}

/// Compares Quorate with etcd 3.`minor`.
fn compare_with(minor: u16) {
    let release = Release::find(minor);
    let pair = RefCell::new(ServerPair::start(release.clone()));
    let count = env_number(COUNT_VAR).unwrap_or(DEFAULT_COUNT);
    let mut seed = env_number(SEED_VAR).unwrap_or_else(|| RandomState::new().hash_one(0) >> 16);
    println!("{COUNT_VAR}={count} {SEED_VAR}={seed}");
    let sequences = sequences(MAX_SEQUENCE_LEN, &release);
    let mut failed = Vec::new();
    while pair.borrow().requests < count && failed.len() < MAX_DIFFERENCES {
        let result = runner(seed).run(&sequences, |sequence| {
            pair.borrow_mut().run(&sequence).map_err(TestCaseError::fail)
        });
        if let Err(TestError::Fail(why, _)) = result {
            println!("\n{SEED_VAR}={seed}\n{why}");
            failed.push(seed);
        }
        seed += 1;
    }
    assert!(failed.is_empty(), "the responses differ for these seeds: {failed:?}");
    println!("{} requests without a difference", pair.borrow().requests);
}
