//! Measures the size of the binary.

use std::fs::File;
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};

use super::{Experiment, MeasureResult};
use crate::contender::Contender;
use crate::metric::{MetricGoal, MetricSpec, MetricUnit};
use crate::settings::BenchSettings;

pub(super) fn experiment() -> Experiment {
    let title = "size of the program without symbols";
    let rows = vec![MetricSpec::new(title, MetricUnit::Bytes, MetricGoal::LessThanEtcd(0.7))];
    Experiment::new("program", rows, measure)
}

fn measure(contender: &Contender, _: &BenchSettings) -> MeasureResult {
    Ok(vec![loaded_size(&find_on_path(&contender.binary))? as f64])
}

/// Resolves a bare name through `PATH`.
fn find_on_path(binary: &Path) -> PathBuf {
    let directories = std::env::var_os("PATH").unwrap_or_default();
    let on_path = std::env::split_paths(&directories).map(|directory| directory.join(binary));
    let is_path = binary.components().count() > 1;
    let mut found = on_path.filter(|path| !is_path && path.is_file());
    found.next().unwrap_or_else(|| binary.to_owned())
}

/// Returns the end offset of an ELF file's loadable segments. Symbols come after that.
fn loaded_size(binary: &Path) -> io::Result<u64> {
    const PT_LOAD: u64 = 1;
    let mut head = Vec::new();
    File::open(binary)?.take(64 * 1024).read_to_end(&mut head)?;
    let number = |at: usize, bytes: usize| -> io::Result<u64> {
        let field = head.get(at..at + bytes).ok_or(io::ErrorKind::UnexpectedEof)?;
        Ok(field.iter().rev().fold(0, |number, byte| number << 8 | u64::from(*byte)))
    };
    if !head.starts_with(b"\x7fELF\x02\x01") {
        return Err(io::Error::other("not a program for a 64-bit little-endian machine"));
    }
    // The fields `e_phoff`, `e_phentsize` and `e_phnum`.
    let table = number(32, 8)?;
    let size = number(54, 2)?;
    let count = number(56, 2)?;
    let mut end = 0;
    for index in 0..count {
        let header = (table + index * size) as usize;
        if number(header, 4)? == PT_LOAD {
            end = end.max(number(header + 8, 8)? + number(header + 32, 8)?);
        }
    }
    Ok(end)
}
