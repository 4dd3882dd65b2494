//! Benchmarks the operations of the v3 keyspace: `cargo bench -p quorate-core`.

use std::hint::black_box;
use std::time::{Duration, Instant};

use bytes::Bytes;
use quorate_core::proto::kv::{CompactionRequest, DeleteRangeRequest, PutRequest, RangeRequest};
use quorate_core::state::v3::keyspace::{Keyspace, KeyspaceImage};

const KEY_COUNT: u64 = 1_000_000;

fn main() {
    let mut keys = Keyspace::new();
    let start = Instant::now();
    for number in 0..KEY_COUNT {
        put(&mut keys, key(number));
    }
    report("write a new key", start.elapsed(), KEY_COUNT);

    // Readers nearly always share the latest version, so each write copies the nodes on its path.
    let mut image = keys.image();
    let start = Instant::now();
    for number in 0..100_000 {
        put(&mut keys, key(number * 7));
        image = keys.image();
    }
    report("write a key while readers share all", start.elapsed(), 100_000);
    let old = image.revision();

    let page = |image: &KeyspaceImage, revision| {
        let start = Instant::now();
        for number in 0..1000 {
            let key = key(number * 997);
            let range_end = "\0".into();
            let request =
                RangeRequest { key, range_end, limit: 500, revision, ..RangeRequest::default() };
            black_box(image.range(&request).expect("the revision exists"));
        }
        start.elapsed()
    };
    let start = Instant::now();
    for number in 0..KEY_COUNT {
        let request = RangeRequest { key: key(number), ..RangeRequest::default() };
        black_box(image.range(&request).expect("the revision exists"));
    }
    report("read a key", start.elapsed(), KEY_COUNT);
    report("read 500 keys", page(&image, 0), 1000);
    for number in 0..100_000 {
        put(&mut keys, key(KEY_COUNT + number % 300_000));
        put(&mut keys, key(number * 3));
    }
    let image = keys.image();
    report("read 500 keys, 200,000 changes ago", page(&image, old), 1000);

    let start = Instant::now();
    let encoded = image.encode();
    report("encode all", start.elapsed(), 1);
    let start = Instant::now();
    let restored = KeyspaceImage::decode(&encoded).expect("the encoding is valid");
    report("decode all", start.elapsed(), 1);
    drop(restored);
    let start = Instant::now();
    image.hash_kv(0).expect("the current revision");
    report("hash all", start.elapsed(), 1);
    println!("{:>12} bytes encoded, {} in memory", encoded.len(), image.bytes());

    let revision = image.revision();
    keys.compact(&CompactionRequest { revision, physical: false }).expect("a past revision");
    let request = DeleteRangeRequest { key: key(0), range_end: key(KEY_COUNT / 2), prev_kv: false };
    let start = Instant::now();
    black_box(keys.delete_range(&request));
    report("delete half of the keys", start.elapsed(), 1);
    drop(image);
    let start = Instant::now();
    let mut longest = Duration::ZERO;
    let mut rounds = 0;
    loop {
        let round = Instant::now();
        let more = keys.sweep(1000);
        longest = longest.max(round.elapsed());
        rounds += 1;
        if !more {
            break;
        }
    }
    report("sweep 1000 changes", start.elapsed(), rounds);
    report("the longest of these", longest, 1);
}

fn put(keys: &mut Keyspace, key: Bytes) {
    let value = Bytes::from_static(b"a value of some length, as services have them");
    keys.put(&PutRequest { key, value, ..PutRequest::default() }).expect("the put is valid");
}

/// A key derived from a hash of `number`, so that consecutive numbers are not neighbors.
fn key(number: u64) -> Bytes {
    let mixed = number.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 20;
    format!("/registry/pods/namespace-{}/name-{mixed:x}", mixed % 100).into()
}

fn report(name: &str, elapsed: Duration, count: u64) {
    println!("{:>12.3} µs  {name}", elapsed.as_secs_f64() * 1e6 / count as f64);
}
