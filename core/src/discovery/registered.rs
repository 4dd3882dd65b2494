//! Evaluates the registrations under a token.
//!
//! The first `size` registrations form the cluster. Registrations are never removed, so all members
//! see the same ones, and an error in one of them is permanent.

use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;

use super::registration::Registrant;
use super::response::join_values;
use super::{
    DiscoveryEntry, DiscoveryStatus, DiscoveryToken, Registration, TokenListing, refusals,
};
use crate::base::error::Refusal;
use crate::base::failure::Failure;
use crate::base::secret::redact;
use crate::base::url::Url;
use crate::state::cluster::list::InitialCluster;

/// Decides what to do next. `local` is `None` in proxy mode, where the process does not register.
/// An error means that this member can never join, or that the cluster can never form.
pub(super) fn evaluate(
    token: &DiscoveryToken,
    local: Option<&Registrant>,
    data_dir: &str,
    listing: &TokenListing,
    size: usize,
) -> Result<DiscoveryStatus, Refusal> {
    let founders = &listing.entries[..size.min(listing.entries.len())];
    let complete = founders.len() == size;
    plant!(FormBeforeLast if founders.len() + 1 == size, let complete = true);
    let Some(local) = local else {
        if !complete {
            return Ok(DiscoveryStatus::Wait);
        }
        return build_list(token, founders).map(DiscoveryStatus::Complete);
    };
    let Some(entry) = founders.iter().find(|entry| entry.key == local.registration.key) else {
        if complete {
            let refusal = refusals::cluster_full(token, size, founders);
            return valid_members(token, founders).map(|list| DiscoveryStatus::Full(list, refusal));
        }
        let recorded =
            local.recorded.as_ref().filter(|it| redact(&it.token) == redact(token.as_str()));
        if let Some(recorded) = recorded.filter(|r| founders.iter().any(|entry| entry.key == r.key))
        {
            return Err(refusals::flags_changed(local, token, recorded));
        }
        let Registration { key, value, .. } = local.registration.clone();
        let with_local = [founders, &[DiscoveryEntry { key, value, created: u64::MAX }]].concat();
        build_list(token, &with_local)?
            .check(&local.name, token.as_str())
            .map_err(Failure::into_refusal)?;
        return Ok(DiscoveryStatus::Register);
    };
    if entry.value != local.registration.value {
        return Err(refusals::id_taken(local, token, entry));
    }
    // The key matches, but this data directory cannot have created it: another process did.
    if !local.may_own_key {
        return Err(refusals::already_registered(local, token, data_dir));
    }
    let list = build_list(token, founders)?;
    list.check(&local.name, token.as_str()).map_err(Failure::into_refusal)?;
    Ok(if complete { DiscoveryStatus::Complete(list) } else { DiscoveryStatus::Wait })
}

fn build_list(
    token: &DiscoveryToken,
    entries: &[DiscoveryEntry],
) -> Result<InitialCluster, Refusal> {
    let mut names: BTreeMap<String, &str> = BTreeMap::new();
    let mut urls: BTreeMap<String, &str> = BTreeMap::new();
    for entry in entries {
        let (name, member_urls) = parse_entry(token, entry)?;
        if let Some(first) = names.insert(name.clone(), &entry.value) {
            return Err(refusals::duplicate_name(token, &name, &[first, &entry.value]));
        }
        for url in member_urls {
            if urls.insert(url.canonical(), &entry.value).is_some() {
                return Err(refusals::duplicate_url(token, entries, &url.canonical()));
            }
        }
    }
    InitialCluster::parse(&join_values(entries, ","))
}

/// Returns the name and the peer URLs of the single member in a registration.
fn parse_entry(
    token: &DiscoveryToken,
    entry: &DiscoveryEntry,
) -> Result<(String, Vec<Url>), Refusal> {
    let list = InitialCluster::parse(&entry.value)
        .map_err(|refusal| refusals::bad_value(token, entry, &refusal.message))?;
    let mut members = list.iter();
    match (members.next(), members.next()) {
        (Some((name, urls)), None) => Ok((name.into(), urls.to_vec())),
        (None, _) => Err(refusals::bad_value(token, entry, "it names no member")),
        (Some(_), Some(_)) => Err(refusals::bad_value(token, entry, "it names several members")),
    }
}

/// Returns the members of a cluster that is full without this member, skipping invalid
/// registrations. This process can then only become a proxy, for which one valid member is enough.
fn valid_members(
    token: &DiscoveryToken,
    entries: &[DiscoveryEntry],
) -> Result<InitialCluster, Refusal> {
    let valid: Vec<DiscoveryEntry> =
        entries.iter().filter(|entry| parse_entry(token, entry).is_ok()).cloned().collect();
    if valid.is_empty()
        && let Some(entry) = entries.first()
    {
        parse_entry(token, entry)?;
    }
    InitialCluster::parse(&join_values(&valid, ","))
}

#[cfg(test)]
mod tests {
    use alloc::borrow::ToOwned as _;
    use alloc::format;

    use super::*;

    const A: &str = "a=http://a:1";

    fn token() -> DiscoveryToken {
        DiscoveryToken::parse("http://h/t").unwrap()
    }

    fn local(may_own_key: bool) -> Registrant {
        let registration = Registration::new(&token(), &InitialCluster::parse(A).unwrap());
        Registrant { name: "a".to_owned(), registration, recorded: None, may_own_key }
    }

    fn listing(values: &[&str]) -> TokenListing {
        let key = |value: &&str| match InitialCluster::parse(value) {
            Ok(list) if list.len() == 1 => Registration::new(&token(), &list).key,
            _ => format!("junk{value}"),
        };
        let entry = |(value, created): (&&str, u64)| DiscoveryEntry {
            key: key(value),
            value: (*value).to_owned(),
            created,
        };
        TokenListing { entries: values.iter().zip(1..).map(entry).collect(), index: 9 }
    }

    fn status(
        local: &Registrant,
        values: &[&str],
        size: usize,
    ) -> Result<DiscoveryStatus, Refusal> {
        evaluate(&token(), Some(local), "dir", &listing(values), size)
    }

    fn list(values: &[&str]) -> InitialCluster {
        InitialCluster::parse(&values.join(",")).unwrap()
    }

    /// Returns the members if the cluster is full without the local member.
    fn members_if_full(status: Result<DiscoveryStatus, Refusal>) -> Option<InitialCluster> {
        match status {
            Ok(DiscoveryStatus::Full(list, _)) => Some(list),
            _ => None,
        }
    }

    #[test]
    fn first_registrations_form_the_cluster() {
        let [b, c] = ["b=http://b:1", "c=http://c:1"];
        let registrant = local(true);
        for (values, size, expected) in [
            (&[][..], 1, DiscoveryStatus::Register),
            (&[b], 2, DiscoveryStatus::Register),
            (&[A], 2, DiscoveryStatus::Wait),
            (&[A], 1, DiscoveryStatus::Complete(list(&[A]))),
            (&[b, A, c], 2, DiscoveryStatus::Complete(list(&[A, b]))),
        ] {
            assert_eq!(status(&registrant, values, size), Ok(expected), "{values:?} {size}");
        }
        assert_eq!(members_if_full(status(&registrant, &[b], 1)), Some(list(&[b])));
        assert_eq!(members_if_full(status(&registrant, &[b, c, A], 2)), Some(list(&[b, c])));
        for (values, size, expected) in [
            (&[b][..], 2, DiscoveryStatus::Wait),
            (&[b, c, A], 2, DiscoveryStatus::Complete(list(&[b, c]))),
        ] {
            assert_eq!(evaluate(&token(), None, "", &listing(values), size), Ok(expected));
        }
    }

    #[test]
    fn existing_registration_is_refused_without_a_local_record() {
        let refusal = status(&local(false), &[A], 2).unwrap_err();
        assert_eq!(
            refusal.message,
            "member \"a\" has previously registered with discovery service token (http://h/t)."
        );
        assert!(refusal.hints[0].contains("data directory dir"), "{refusal:?}");
        assert_eq!(status(&local(false), &["b=http://b:1", A], 1).map(drop), Ok(()));
    }

    #[test]
    fn invalid_earlier_registration_is_reported_before_registering() {
        for (values, message) in [
            (&["other=http://a:1"][..], "is registered by another member with"),
            (&["a=http://b:1"], "member with duplicated name has registered with"),
            (&["b=http://b:1", "b=http://c:1"], "member with duplicated name has registered with"),
            (&["b=http://a:1,b=http://b:1"], "has duplicate url"),
            (&["foo"], "discovery: invalid URL"),
            (&[""], "discovery: invalid URL"),
            (&["b=http://b:1,c=http://c:1"], "discovery: invalid URL"),
            (&["b=http://0.0.0.0:1"], "but other members cannot connect to that address"),
        ] {
            let refusal = status(&local(false), values, 4).unwrap_err();
            assert!(refusal.message.contains(message), "{values:?}: {refusal:?}");
        }
        // Errors after the first `size` registrations are ignored. A member that finds the cluster
        // full skips invalid registrations.
        assert_eq!(status(&local(true), &[A, "foo"], 1), Ok(DiscoveryStatus::Complete(list(&[A]))));
        let found = status(&local(true), &["foo", "b=http://b:1"], 2);
        assert_eq!(members_if_full(found), Some(list(&["b=http://b:1"])));
        assert!(status(&local(true), &["foo"], 1).is_err());
    }

    #[test]
    fn flags_changed_since_the_registration_are_refused() {
        let mut changed = local(false);
        let before = Registration::new(&token(), &list(&["b=http://b:1"]));
        changed.recorded = Some(before.clone());
        let refusal = status(&changed, &["b=http://b:1"], 2).unwrap_err();
        assert!(refusal.message.starts_with("this data directory has registered another member"));
        // If the old registration did not arrive, or was for another token, it does not matter.
        assert_eq!(status(&changed, &["c=http://c:1"], 2), Ok(DiscoveryStatus::Register));
        changed.recorded = Some(Registration { token: "http://h/u".to_owned(), ..before });
        assert_eq!(status(&changed, &["b=http://b:1"], 2), Ok(DiscoveryStatus::Register));
    }
}
