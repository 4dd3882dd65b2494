//! Random damage to the files of a cluster under load, each after the last was repaired.
//!
//! `QUORATE_REPAIR_MB` sets the size of the store, and `QUORATE_REPAIR_ROUNDS` the number of damages.

use std::fs::{self, File};
use std::os::unix::fs::{FileExt as _, MetadataExt as _};
use std::path::Path;
use std::time::Duration;

use crate::support::binary;
use crate::support::cluster::{Cluster, clean_command};
use crate::support::corruption::{await_repaired, files_in, overwrite, written_len};
use crate::support::dataset::{self, Dataset, PacedWriter};
use crate::support::refusal::run;
use crate::support::rng::{SplitMix64, env_number};

/// The member lists its files within this time.
const LISTING_TIME: Duration = Duration::from_millis(2500);

#[test]
#[ignore = "needs several minutes"]
fn random_damage_needs_no_operator_and_loses_no_write() {
    let mut rng = SplitMix64::from_env("QUORATE_REPAIR_SEED");
    let mut cluster = Cluster::new(3).with_flags(&["-corrupt-check-time", "1s"]).launch();
    let mut data = Dataset::new("data", env_number("QUORATE_REPAIR_MB").unwrap_or(200) * 1_000_000);
    data.write_all(&cluster.url(0, ""));
    let writer = PacedWriter::start(cluster.client_urls(), 200_000);
    assert_one_record_is_fetched(&mut cluster);
    for round in 0..env_number("QUORATE_REPAIR_ROUNDS").unwrap_or(10) {
        let (member, is_stopped) = (rng.below(3), rng.below(2) == 0);
        if is_stopped {
            cluster.kill(member);
        }
        let dir = ["segments", "snapshots", "wal"][rng.below(3)];
        let files = files_in(&cluster, member, dir);
        // Only the last two snapshots matter.
        let age = rng.below(if dir == "snapshots" { files.len().min(2) } else { files.len() });
        let path = &files[files.len() - 1 - age];
        let file = File::options().read(true).write(true).open(path).expect("the file opens");
        let action = damage(path, &file, &mut rng);
        println!("round {round}: {action} {}; stopped: {is_stopped}", path.display());
        if is_stopped {
            cluster.start(member);
        } else if dir == "segments" {
            dataset::hash(&cluster.url(member, ""), 0);
        }
        if !is_stopped {
            std::thread::sleep(LISTING_TIME);
            await_repaired(&cluster);
            // A pass of the scrubber over a large store takes minutes. A start is faster.
            if file.metadata().is_ok_and(|it| it.nlink() > 0) {
                println!("not found yet; restarting");
                cluster.kill(member);
                cluster.start(member);
            }
        }
        await_repaired(&cluster);
    }
    let written = writer.stop();
    cluster.kill_all();
    // Files that no start needs may still await the scrubber.
    for member in 0..3 {
        let mut verify = clean_command(binary());
        verify.arg("verify").arg(cluster.data_dir(member));
        let exit = run(verify);
        assert!(
            exit.status == Some(0) || exit.output.contains("starts with all its data"),
            "{exit:?}"
        );
    }
    cluster.start_and_await_all();
    data.assert_stored(&cluster.url(0, ""));
    written.assert_stored(&cluster.url(0, ""));
    dataset::assert_equal_hashes(&cluster);
}

fn damage(path: &Path, file: &File, rng: &mut SplitMix64) -> &'static str {
    let at = rng.below(written_len(path)) as u64;
    let mut byte = [0];
    file.read_exact_at(&mut byte, at).expect("the file is read");
    let (action, result) = match rng.below(4) {
        0 => ("flipped", file.write_all_at(&[byte[0] ^ 1], at)),
        1 => ("zeroed", file.write_all_at(&[0; 4096], at / 4096 * 4096)),
        2 => ("truncated", file.set_len(at)),
        _ => ("deleted", fs::remove_file(path)),
    };
    result.expect("the file is damaged");
    action
}

fn assert_one_record_is_fetched(cluster: &mut Cluster) {
    await_repaired(cluster);
    let segments = files_in(cluster, 0, "segments").into_iter();
    let oldest = segments.min_by_key(|it| it.metadata().and_then(|it| it.modified()).ok());
    overwrite(&oldest.expect("there are segments"), 100, b"damaged");
    dataset::hash(&cluster.url(0, ""), 0);
    cluster.await_log(0, "repaired member/segments");
    let log = cluster.process(0).log();
    let sizes = log.split("repair: fetched ").skip(1).filter_map(|it| it.split(' ').next());
    let fetched: u64 = sizes.filter_map(|it| it.parse::<u64>().ok()).sum();
    println!("the repair of one record fetched {fetched} bytes");
    assert!((4096..16 << 20).contains(&fetched));
}
