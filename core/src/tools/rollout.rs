//! Decides whether a rolling restart would cost a cluster its quorum, for `member sync --rollout`.

/// A member that a rollout restarts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RolloutMember {
    /// A voter that serves.
    Healthy,
    /// A voter that does not serve.
    Down,
    /// A learner, or a member that is yet to be added.
    Joining,
}

/// The position of the first member whose restart leaves no quorum, because others are down.
///
/// A StatefulSet restarts its pods from the last to the first, and waits until each is ready. So
/// only earlier members can be down during a restart, and a release that has broken the last pod
/// can be replaced. One or two healthy voters cannot restart without a pause, which is accepted.
pub fn unsafe_restart(members: &[RolloutMember]) -> Option<usize> {
    (0..members.len()).rfind(|&at| {
        let earlier = |state| members[..at].iter().filter(|it| **it == state).count();
        let (down, joining) = (earlier(RolloutMember::Down), earlier(RolloutMember::Joining));
        let voters = members.len() - joining;
        members[at] == RolloutMember::Healthy
            && down + joining > 0
            && (voters - down - 1) * 2 <= voters
    })
}

#[cfg(test)]
mod tests {
    use super::RolloutMember::{Down, Healthy, Joining};
    use super::*;

    #[test]
    fn restart_is_unsafe_only_while_earlier_members_are_needed_and_down() {
        for (members, expected) in [
            (&[Healthy][..], None),
            (&[Healthy, Healthy, Down], None),
            (&[Healthy, Down, Healthy], Some(2)),
            (&[Down, Healthy, Healthy], Some(2)),
            (&[Joining, Healthy, Healthy], Some(2)),
            (&[Down, Healthy, Healthy, Joining, Joining], None),
            (&[Down, Joining, Healthy, Healthy, Healthy], Some(4)),
            (&[Down, Healthy, Healthy, Healthy, Down], None),
            (&[Down, Healthy, Healthy, Down, Healthy], Some(4)),
        ] {
            assert_eq!(unsafe_restart(members), expected, "{members:?}");
        }
    }
}
