//! The `one_token` oracle: a discovery token forms at most one cluster, ever. It consists of
//! exactly the first members to register, up to the cluster size. None of them is told that the
//! cluster is full.

use std::collections::BTreeSet;

use quorate_core::base::id::MemberId;

use super::Violation;

const NAME: &str = "one_token";

/// Checks a member that has made its bootstrap entries durable; `listed` are the members in them.
///
/// # Errors
/// If these are not the `first` to register. `first` is empty until all have registered.
pub(super) fn check_formed(
    node: usize,
    listed: &BTreeSet<MemberId>,
    first: &BTreeSet<MemberId>,
) -> Result<(), Violation> {
    if listed == first {
        return Ok(());
    }
    let detail = format!("forms a cluster of {listed:?}, but the first to register were {first:?}");
    Err(Violation::safety(NAME, node, detail))
}

/// Checks a member that gives up because the cluster is full.
///
/// # Errors
/// If it is one of the `first` to register, or not all have registered yet.
pub(super) fn check_full(
    node: usize,
    own_id: MemberId,
    first: &BTreeSet<MemberId>,
) -> Result<(), Violation> {
    if !first.is_empty() && !first.contains(&own_id) {
        return Ok(());
    }
    let detail = format!("{own_id} gives up, but the first to register were {first:?}");
    Err(Violation::safety(NAME, node, detail))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn set(ids: &[u64]) -> BTreeSet<MemberId> {
        ids.iter().copied().map(MemberId).collect()
    }

    #[test]
    fn cluster_must_consist_of_the_first_registrations() {
        let first = set(&[1, 2]);
        assert!(check_formed(0, &set(&[2, 1]), &first).is_ok());
        for listed in [&[1][..], &[1, 3], &[1, 2, 3], &[]] {
            assert!(check_formed(0, &set(listed), &first).is_err(), "{listed:?}");
        }
        assert!(check_formed(0, &set(&[1]), &set(&[])).is_err(), "not all have registered");
        assert!(check_full(0, MemberId(3), &first).is_ok());
        assert!(check_full(0, MemberId(1), &first).is_err());
        assert!(check_full(0, MemberId(3), &set(&[])).is_err());
    }
}
