//! Names the clients whose handshakes or logins fail.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::vec::Vec;

use super::{FindingList, Severity};
use crate::api::diagnosis::report::MemberReport;
use crate::api::diagnosis::responses::Responses;
use crate::api::lockouts::{Lockout, LockoutKind};
use crate::base::time::WallTime;

/// The most clients that are named. A scan from many addresses must not bury other findings.
const MAX_NAMED: usize = 5;

pub(super) fn check(
    members: &[(&MemberReport, &Responses)],
    now: WallTime,
    found: &mut FindingList,
) {
    let mut clients: BTreeMap<_, (Lockout, Vec<&str>)> = BTreeMap::new();
    for (member, own) in members {
        // Another finding says why all clients refuse such a member.
        let is_clients_fault =
            |it: &&Lockout| it.kind == LockoutKind::Login || !member.has_expired_certificate(now);
        for lockout in own.vars.health.lockouts.iter().filter(is_clients_fault) {
            let first = || (Lockout { attempts: 0, ..lockout.clone() }, Vec::new());
            let (total, names) =
                clients.entry((&lockout.client, lockout.kind)).or_insert_with(first);
            total.attempts += lockout.attempts;
            total.is_lasting |= lockout.is_lasting;
            names.push(member.label());
        }
    }
    let mut clients = Vec::from_iter(clients.into_values());
    // A probe may fail its handshake for ever, and mean no harm.
    let is_urgent = |it: &Lockout| it.is_lasting && it.kind != LockoutKind::Handshake;
    clients.sort_by_key(|(it, _)| (is_urgent(it), it.attempts));
    for (lockout, names) in clients.iter().rev().take(MAX_NAMED) {
        let Lockout { client, cause, attempts, .. } = lockout;
        let times = if *attempts == 1 { "once".into() } else { format!("{attempts} times") };
        found.add(
            if is_urgent(lockout) { Severity::Warning } else { Severity::Advice },
            format!("the client at {client} was locked out of {}, {times}: {cause}", names.join(" and ")),
            match lockout.kind {
                LockoutKind::Login => "correct the client's credentials. -audit-log records the user name",
                LockoutKind::Certificate | LockoutKind::Handshake => {
                    "correct the client's TLS settings, and restart it: most read their CA file only once"
                }
            },
        );
    }
}
