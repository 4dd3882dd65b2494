//! The checksum of etcd's files: CRC-32C, continued from one record to the next.

use crc::{CRC_32_ISCSI, Crc};

const CASTAGNOLI: Crc<u32> = Crc::<u32>::new(&CRC_32_ISCSI);

/// Continues the checksum `crc` with `bytes`. At the beginning, `crc` is 0.
pub(super) fn update_crc(crc: u32, bytes: &[u8]) -> u32 {
    let mut digest = CASTAGNOLI.digest_with_initial((!crc).reverse_bits());
    digest.update(bytes);
    digest.finalize()
}

#[cfg(test)]
mod tests {
    use super::update_crc;

    #[test]
    fn crc_matches_check_value_and_is_incremental() {
        assert_eq!(update_crc(0, b"123456789"), 0xe306_9283);
        assert_eq!(update_crc(update_crc(0, b"1234"), b"56789"), 0xe306_9283);
        assert_eq!(update_crc(0, b""), 0);
    }
}
