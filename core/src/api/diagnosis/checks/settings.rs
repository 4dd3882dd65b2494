//! Names the members whose settings differ from those of the others.
//!
//! All of this is advice, because a rollout of a new setting passes through such a state.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::FindingList;
use crate::api::diagnosis::report::MemberReport;
use crate::api::diagnosis::responses::Responses;
use crate::base::units::format_bytes;

type Respondent<'a> = (&'a MemberReport, &'a Responses);

pub(super) fn check(members: &[Respondent<'_>], found: &mut FindingList) {
    if let Some([(smallest, name), (largest, _)]) = quota_range(members) {
        found.advise(
            format!(
                "{name} has a quota of {}, and another member one of {}. The smallest stops the writes of all",
                format_bytes(smallest),
                format_bytes(largest)
            ),
            "set the same -quota-backend-bytes on all members. The default depends on the machine",
        );
    }
    let mut flags: BTreeMap<&str, BTreeMap<&str, Vec<&str>>> = BTreeMap::new();
    for (member, own) in members {
        for (flag, value) in &own.vars.health.shared_settings {
            flags.entry(flag).or_default().entry(value).or_default().push(member.label());
        }
    }
    for (flag, values) in flags.into_iter().filter(|(_, values)| values.len() > 1) {
        let mut values = Vec::from_iter(values);
        values.sort_by_key(|(_, names)| names.len());
        let values =
            values.iter().map(|(value, names)| format!("{value} on {}", names.join(" and ")));
        found.advise(
            format!("-{flag} is {}", values.collect::<Vec<String>>().join(", but ")),
            "unless a rollout is changing it, set the same value on all members",
        );
    }
}

pub(super) fn quotas_differ(members: &[Respondent<'_>]) -> bool {
    quota_range(members).is_some()
}

/// The smallest and the largest quota with their members, unless they are as near as on equal machines.
fn quota_range<'a>(members: &[Respondent<'a>]) -> Option<[(u64, &'a str); 2]> {
    let quotas = members.iter().filter_map(|(it, own)| Some((own.capacity()?.quota?, it.label())));
    let (smallest, largest) = (quotas.clone().min()?, quotas.max()?);
    (smallest.0 < largest.0 / 10 * 9).then_some([smallest, largest])
}
