//! The free space that a continuous backup leaves, because a member may share its volume.

use alloc::format;
use alloc::string::String;

use crate::base::units::format_bytes;
use crate::config::host::DiskSpace;

/// The reserve is a tenth of the volume, up to this size.
const MAX_RESERVE: u64 = 1 << 30;

/// Checks that `bytes` more leave the reserve free.
///
/// # Errors
/// The cause, if they do not.
pub fn check_reserve(space: Option<DiskSpace>, bytes: u64) -> Result<(), String> {
    let Some(DiskSpace { size, free }) = space.filter(|it| it.size > 0) else { return Ok(()) };
    let reserve = MAX_RESERVE.min(size / 10);
    if free >= reserve.saturating_add(bytes) {
        return Ok(());
    }
    let [free, bytes, reserve] = [free, bytes, reserve].map(format_bytes);
    Err(format!(
        "its volume has {free} free; the backup needs {bytes}, and leaves {reserve} unused"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reserve_is_a_tenth_up_to_a_limit_and_none_if_the_size_is_unknown() {
        let fits = |size, free, bytes| check_reserve(Some(DiskSpace { size, free }), bytes).is_ok();
        assert!(fits(1000, 150, 50) && !fits(1000, 150, 51));
        assert!(fits(1 << 40, MAX_RESERVE + 1, 1) && !fits(1 << 40, MAX_RESERVE, 1));
        assert!(fits(0, 0, 1));
    }
}
