//! Diagnoses member lists that differ only in the spelling of their URLs.
//!
//! IDs hash URLs as written, so `http://Node1:2380` and `http://node1:2380` are different members.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;

use crate::base::member::Member;
use crate::base::url::Url;

/// Describes how `theirs` differs from `ours`, if they differ only in spelling.
pub(crate) fn spelling_mismatch(ours: &[Url], theirs: &[Member]) -> Option<String> {
    let by_canonical = |urls: &mut dyn Iterator<Item = &Url>| -> BTreeMap<String, String> {
        urls.map(|url| (url.canonical(), format!("{url}"))).collect()
    };
    let ours = by_canonical(&mut ours.iter());
    let theirs = by_canonical(&mut theirs.iter().flat_map(|member| &member.peer_urls));
    if !ours.keys().eq(theirs.keys()) {
        return None;
    }
    let (here, there) = ours.values().zip(theirs.values()).find(|(here, there)| here != there)?;
    let is_case = ours.values().zip(theirs.values()).all(|(a, b)| a.eq_ignore_ascii_case(b));
    let kind = if is_case { "letter case" } else { "spelling" };
    Some(format!(
        "the lists differ only in {kind}, but IDs depend on the spelling: {there} there, {here} \
         here"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::state::cluster::list::InitialCluster;

    #[test]
    fn mismatch_is_reported_only_if_just_the_spelling_differs() {
        let list = |text: &str| InitialCluster::parse(text).unwrap();
        let ours =
            ["http://node1:2380", "http://[2001:db8::1]:2380"].map(|url| Url::parse(url).unwrap());
        let mismatch = |text: &str| spelling_mismatch(&ours, &list(text).members("t"));
        assert_eq!(mismatch("a=http://node1:2380,b=http://[2001:db8::1]:2380"), None);
        assert_eq!(mismatch("a=http://node2:2380,b=http://[2001:db8::1]:2380"), None);
        assert_eq!(mismatch("a=http://Node1:2380"), None);
        let mismatch = mismatch("a=http://Node1:2380,b=http://[2001:DB8::1]:2380")
            .expect("only the case differs");
        assert!(mismatch.starts_with("the lists differ only in letter case"), "{mismatch}");
        assert!(
            mismatch.ends_with("http://[2001:DB8::1]:2380 there, http://[2001:db8::1]:2380 here")
        );
    }
}
