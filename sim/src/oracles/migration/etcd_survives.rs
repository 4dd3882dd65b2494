//! The `etcd_survives` oracle: no committed entry, message, snapshot or HTTP response makes a
//! member of etcd panic, exit or raise the alarm `CORRUPT`.

use crate::environment::etcd::Fatal;
use crate::report::Violation;

const NAME: &str = "etcd_survives";

/// The violation for a member of etcd on `node`, or for an entry that `node` has committed.
pub(crate) fn violation(node: usize, Fatal(cause): &Fatal) -> Violation {
    Violation::safety(NAME, node, format!("etcd fails: {cause}"))
}
