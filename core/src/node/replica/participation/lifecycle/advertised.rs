//! Detects a member that advertises only local addresses, such as `localhost`, to clients.

use alloc::vec::Vec;

use crate::base::note::Note;
use crate::base::url::Url;
use crate::interface::Effects;
use crate::node::replica::context::Context;

/// Warns if the cluster spans several machines, but only local clients can reach this member.
pub(super) fn check(cx: &Context, fx: &mut Effects<'_>) {
    let peers: Vec<&Url> = cx.other_members().flat_map(|member| &member.peer_urls).collect();
    let advertised = &cx.config.advertise_client_urls;
    if is_unreachable(advertised, &peers) {
        fx.log(Note::AdvertisedLocally { urls: advertised.clone() });
    }
}

fn is_unreachable(advertised: &[Url], peers: &[&Url]) -> bool {
    advertised.iter().all(Url::is_local) && peers.iter().any(|url| !url.is_local())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn local_client_urls_are_flagged_only_with_remote_peers() {
        let url = |text: &str| Url::parse(text).unwrap();
        let (local, remote) = ("http://127.0.0.1:2380", "http://10.0.0.2:2380");
        for (advertised, peers, expected) in [
            (&["http://localhost:2379"][..], &[local, remote][..], true),
            (&["http://0.0.0.0:2379", "http://:4001"], &[remote], true),
            (&["http://localhost:2379", "http://10.0.0.1:2379"], &[remote], false),
            (&["http://localhost:2379"], &[local], false),
            (&["http://localhost:2379"], &[], false),
        ] {
            let advertised: Vec<Url> = advertised.iter().map(|text| url(text)).collect();
            let peers: Vec<Url> = peers.iter().map(|text| url(text)).collect();
            let peers: Vec<&Url> = peers.iter().collect();
            assert_eq!(is_unreachable(&advertised, &peers), expected, "{advertised:?} {peers:?}");
        }
    }
}
