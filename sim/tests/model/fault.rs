//! Deliberate faults, which show that each invariant can fail. They are in the model's
//! environment; the core is unchanged.

/// One fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fault {
    /// Messages leave before the data that they depend on is durable.
    SendsBeforeSync,
    /// A crash loses the vote, but not the term.
    ForgetsVote,
    /// A crash loses the last durable entry.
    LosesTail,
    /// A crash changes the data of the last durable entry.
    ChangesTail,
    /// The disk reports a write as durable before it is.
    LyingDisk,
    /// A member also counts its own vote and acknowledgement for another member.
    CountsTwice,
    /// The removal of a member also removes another one, at the leader only.
    RemovesTwo,
    /// A message is delivered with the wrong addressee.
    Misdelivers,
}
