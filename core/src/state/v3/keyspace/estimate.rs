//! Predicts the size of a keyspace that does not exist yet.

use super::LEASE_BYTES;
use super::record::{KeyRecord, LONG_VALUE_LEN};

/// Returns the bytes that count towards the quota, and the part of them that stays in memory, for
/// this many versions of keys with these lengths, and this many leases.
pub(crate) fn estimate_size(
    versions: u64,
    key_len: u64,
    value_len: u64,
    leases: u64,
) -> (u64, u64) {
    let is_long = value_len >= LONG_VALUE_LEN as u64;
    let on_disk = if is_long { value_len } else { 0 };
    let overhead = KeyRecord::overhead(is_long) as u64;
    let record = overhead.saturating_add(key_len).saturating_add(value_len);
    let total = |each: u64| {
        versions.saturating_mul(each).saturating_add(leases.saturating_mul(LEASE_BYTES))
    };
    (total(record), total(record - on_disk))
}

#[cfg(test)]
mod tests {
    use alloc::{format, vec};

    use super::*;
    use crate::proto::kv::PutRequest;
    use crate::state::v3::keyspace::Keyspace;

    #[test]
    fn estimate_equals_the_accounting_of_a_keyspace() {
        for value_len in [0, 127, 128, 5000] {
            let mut keys = Keyspace::new();
            for number in 0..100 {
                let (key, value) = (format!("k{:04}", number % 30), vec![7; value_len]);
                keys.put(&PutRequest {
                    key: key.into(),
                    value: value.into(),
                    ..Default::default()
                })
                .unwrap();
            }
            let actual = (keys.as_image().bytes(), keys.as_image().index_bytes());
            assert_eq!(estimate_size(100, 5, value_len as u64, 0), actual, "{value_len}");
        }
    }
}
