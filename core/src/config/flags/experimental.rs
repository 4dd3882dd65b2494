//! The `experimental-` flags that etcd 3.6 replaced, by a plain flag or by a feature gate.
//!
//! Each copies the format, the default and the scope of its successor. Code asks only for the
//! successor: [`Settings`](crate::config::Settings) falls back to the former name.

use super::{CLUSTERING, LIMITS, LOGGING, MEMBER, SECURITY, STORAGE, V3};
use crate::config::Flag;
use crate::config::feature_gates::{FeatureGate, GATES};

pub(super) const PREFIX: &str = "experimental-";
pub(super) const RENAMED_HELP: &str = "Former name of the flag without 'experimental-'.";

/// The former name of a flag. The build fails if there is no flag without the prefix.
pub(super) const fn renamed(name: &'static str) -> Flag {
    let (_, successor) = name.split_at(PREFIX.len());
    let tables = [MEMBER, STORAGE, CLUSTERING, SECURITY, LIMITS, LOGGING, V3];
    let (mut table, mut row) = (0, 0);
    loop {
        if row == tables[table].len() {
            (table, row) = (table + 1, 0);
        } else if tables[table][row].name.eq_ignore_ascii_case(successor) {
            return Flag { name, help: RENAMED_HELP, ..tables[table][row] };
        } else {
            row += 1;
        }
    }
}

/// The flag that a feature gate replaced.
pub(super) const fn gated(gate: FeatureGate, help: &'static str) -> Flag {
    let spec = &GATES[gate as usize];
    let Some(name) = spec.former_flag else { panic!("the gate replaced no flag") };
    let flag = if spec.default { Flag::switch_on(name, help) } else { Flag::switch(name, help) };
    flag.with_scope(spec.scope)
}
