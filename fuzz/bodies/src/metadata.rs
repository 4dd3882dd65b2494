//! Fuzzes the small files of a data directory, the header of snapshot files, and file names.

use bytes::Bytes;
use quorate_core::base::disk::DirEntry;
use quorate_core::base::failure::Failure;
use quorate_core::discovery::Registration;
use quorate_core::node::proxy;
use quorate_core::state::cluster::identity::Identity;
use quorate_core::storage::fuzzing::{decode_small_file, end_marker_path};
use quorate_core::storage::{peers, snap};

use crate::assert_explained;
use crate::memory::with_alloc_limit;

/// The input is a file without the CRC at its end. Its magic number selects the format. The input
/// is also read as the name of a file.
pub fn run(input: &[u8]) {
    let file = Bytes::from([input, &crc32fast::hash(input).to_le_bytes()].concat());
    with_alloc_limit(file.len(), || {
        let refusals = decode_small_file(&file).into_iter().chain([
            Identity::next(Some(&file), &[0; 32]).err().map(Failure::into_refusal),
            peers::decode(&file).err().map(Failure::into_refusal),
            Registration::decode(&file).err().map(Failure::into_refusal),
            proxy::check_record(&file),
        ]);
        refusals.flatten().for_each(|refusal| assert_explained(&refusal));
        if let Ok((owner, snapshot)) = snap::decode(&file) {
            assert_eq!(snap::decode(&snap::encode(owner, &snapshot)), Ok((owner, snapshot)));
        }
    });
    let name = String::from_utf8_lossy(input).into_owned();
    if let Some(path) = end_marker_path(DirEntry { name: name.clone(), is_dir: false, len: 0 }) {
        assert_eq!(*path, format!("quorate/{name}"), "a marker has only one name");
    }
}
