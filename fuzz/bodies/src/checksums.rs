//! Corrects the checksums of a mutated WAL segment, so that the fuzzer gets past the CRC checks.
//!
//! This duplicates the format of `core/src/storage/wal`.

/// The last four bytes of a segment's header are its CRC.
const SEGMENT_HEADER_LEN: usize = 256;
const BATCH_HEADER_LEN: usize = 32;
const RECORD_HEADER_LEN: usize = 12;

/// Corrects a segment's checksums, and each batch's salt, record count, chain and padding. Stops at
/// the first batch whose lengths do not fit.
pub(crate) fn fix_checksums(file: &mut [u8]) {
    let Some((header, _)) = file.split_at_mut_checked(SEGMENT_HEADER_LEN) else { return };
    let salt: [u8; 8] = header[40..48].try_into().unwrap_or_default();
    let mut chain = crc32fast::hash(&header[..SEGMENT_HEADER_LEN - 4]);
    header[SEGMENT_HEADER_LEN - 4..].copy_from_slice(&chain.to_le_bytes());
    let mut at = SEGMENT_HEADER_LEN;
    while let Some((crc, len)) =
        file.get_mut(at..).and_then(|bytes| fix_batch(bytes, at as u64, salt, chain))
    {
        chain = crc;
        at += len;
    }
}

/// Corrects one batch. Returns its CRC and its length.
fn fix_batch(bytes: &mut [u8], at: u64, salt: [u8; 8], chain: u32) -> Option<(u32, usize)> {
    let body_len = read_u32(bytes, 8)?;
    let len = BATCH_HEADER_LEN.checked_add(body_len)?.checked_next_multiple_of(8)?;
    let (header, rest) = bytes.get_mut(..len)?.split_at_mut(BATCH_HEADER_LEN);
    let (body, padding) = rest.split_at_mut(body_len);
    padding.fill(0);
    header[..8].copy_from_slice(&salt);
    header[24..28].copy_from_slice(&chain.to_le_bytes());
    let durable_offset = header[16..24].try_into().map_or(0, u64::from_le_bytes);
    header[16..24]
        .copy_from_slice(&durable_offset.clamp(SEGMENT_HEADER_LEN as u64, at).to_le_bytes());
    let mut records = 0_u32;
    let mut start = 0;
    let mut headers = Vec::new();
    while start < body.len() {
        let content = start.checked_add(RECORD_HEADER_LEN)?;
        let end = content.checked_add(read_u32(body, start)?)?;
        let crc = crc32fast::hash(body.get(content..end)?);
        body[start + 4..start + 8].copy_from_slice(&crc.to_le_bytes());
        headers.extend_from_slice(&body[start..content]);
        records += 1;
        start = end;
    }
    header[12..16].copy_from_slice(&records.to_le_bytes());
    let mut hasher = crc32fast::Hasher::new();
    hasher.update(&at.to_le_bytes());
    hasher.update(&header[..BATCH_HEADER_LEN - 4]);
    hasher.update(&headers);
    let crc = hasher.finalize();
    header[BATCH_HEADER_LEN - 4..].copy_from_slice(&crc.to_le_bytes());
    Some((crc, len))
}

fn read_u32(bytes: &[u8], at: usize) -> Option<usize> {
    let bytes = bytes.get(at..)?.first_chunk::<4>()?;
    usize::try_from(u32::from_le_bytes(*bytes)).ok()
}
