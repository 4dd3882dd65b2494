//! Gives a dynamically linked process a faulty disk, without root. The build needs `cc` too.

use std::ops::Range;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::process::Command;

use super::generated::root;
use super::refusal::succeed;

/// Makes the command's reads of these bytes fail with `EIO`. The library goes into `dir`.
pub(crate) fn fail_reads(command: &mut Command, dir: &Path, file: &Path, bytes: Range<usize>) {
    let (inode, Range { start, end }) = (file.metadata().expect("the file exists").ino(), bytes);
    preload(command, dir, &format!("-DBAD_INODE={inode}u -DBAD_START={start} -DBAD_END={end}"));
}

/// Limits the rate at which the command's writes become durable.
pub(crate) fn slow_down(command: &mut Command, dir: &Path, mb_per_second: u64) {
    preload(command, dir, &format!("-DMB_PER_SECOND={mb_per_second}"));
}

/// Keeps the command from asking which pages are in memory, as a sandbox may.
pub(crate) fn forbid_mincore(command: &mut Command, dir: &Path) {
    preload(command, dir, "-DFORBIDS_MINCORE");
}

fn preload(command: &mut Command, dir: &Path, macros: &str) {
    let library = dir.join("faulty_disk.so");
    let mut compiler = Command::new("cc");
    compiler.args(["-shared", "-fPIC", "-o"]).arg(&library).args(macros.split(' '));
    succeed(compiler.arg(root().join("tests/data/faulty_disk.c")));
    command.env("LD_PRELOAD", library);
}
