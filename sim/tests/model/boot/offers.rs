//! Every combination of facts about one offer, for a process that asks for a place.

use quorate_core::base::decision::{Decision, WaitCause};
use quorate_core::node::boot::decision::decide;
use quorate_core::node::boot::decision::facts::{
    Application, Entry, Facts, Founding, Offer, OfferSource, OwnUrl, Search,
};

use super::coverage::{Coverage, Kind, Reached};

fn bits<const N: usize>() -> impl Iterator<Item = [bool; N]> + Clone {
    (0..1 << N).map(|set: u32| std::array::from_fn(|bit| set >> bit & 1 == 1))
}

fn offers() -> impl Iterator<Item = Offer> {
    use Entry::{Absent, OldId, Started, UnstartedLearner, UnstartedVoter};
    let callers = bits().map(|[had_founders, is_only_cluster, is_dialling]| OfferSource::Caller {
        had_founders,
        is_only_cluster,
        is_dialling,
    });
    let sources = callers.chain([OfferSource::Listed, OfferSource::ListedByOtherCluster]);
    let pairs = sources.flat_map(|it| {
        [Absent, UnstartedLearner, UnstartedVoter, Started, OldId].map(|entry| (it, entry))
    });
    pairs.flat_map(|(source, entry)| {
        bits().map(
            move |[
                is_consent,
                is_added_again,
                has_listed_cluster_id,
                has_other_founder,
                has_most_founders,
                has_other_name,
                is_readmission,
                may_miss_dead_voter,
            ]| Offer {
                source,
                is_consent,
                entry,
                is_added_again,
                has_listed_cluster_id,
                has_other_founder,
                has_most_founders,
                has_other_name,
                is_readmission,
                may_miss_dead_voter,
            },
        )
    })
}

fn searches() -> impl Iterator<Item = Search> {
    use OwnUrl::{OtherProcess, Silent, ThisProcess, Unheard};
    let pairs = offers()
        .flat_map(|offer| [Silent, ThisProcess, Unheard, OtherProcess].map(|url| (offer, url)));
    pairs.flat_map(|(offer, own_url)| {
        bits().map(move |[has_own_token, has_seen_data, are_founders_empty, may_start_late]| {
            Search {
                offers: vec![offer],
                own_url,
                application: Application::None,
                has_own_token,
                has_seen_data,
                are_founders_empty,
                may_start_late,
                has_ended: false,
            }
        })
    })
}

#[test]
fn auto_join_needs_evidence_for_each_step() {
    let alone =
        Founding { others: Vec::new(), peers: Vec::new(), callers: Vec::new(), has_listened: true };
    let (mut formed, mut applied) = (0, 0);
    for search in searches() {
        let offer = search.offers[0];
        match decide(&Facts::AutoJoin { search: search.clone(), founding: Some(alone.clone()) }) {
            Decision::Wait(_) => {}
            Decision::Form => {
                formed += 1;
                assert!(!search.has_seen_data && search.own_url != OwnUrl::Unheard, "{search:?}");
            }
            Decision::Apply(_) => {
                applied += 1;
                assert!(offer.is_consent, "{search:?}");
                let evicts = !matches!(offer.entry, Entry::Absent | Entry::UnstartedLearner);
                assert!(
                    !evicts || search.own_url == OwnUrl::ThisProcess,
                    "a twin evicts: {search:?}"
                );
                let may_be_fourth = offer.entry == Entry::Absent && offer.may_miss_dead_voter;
                assert!(!may_be_fourth, "beside a dead voter: {search:?}");
                let is_stranger =
                    matches!(offer.source, OfferSource::Caller { had_founders: false, .. })
                        && !offer.has_other_founder
                        && offer.entry == Entry::Absent;
                assert!(!is_stranger || search.has_own_token, "reused addresses: {search:?}");
                let has_only_addresses = offer.has_other_name
                    && !offer.has_most_founders
                    && offer.entry != Entry::UnstartedLearner;
                assert!(!has_only_addresses || search.has_own_token, "other names: {search:?}");
            }
            decision => panic!("{decision:?} for {search:?}"),
        }
    }
    assert!(formed > 0 && applied > 0);
}

pub(super) fn reached() -> Reached {
    use WaitCause::{Admission, FirstResponses, OwnUrlInUse, OwnUrlSilent};
    Reached::of(
        &[Kind::Removed, Kind::Damaged],
        &[FirstResponses, Admission, OwnUrlInUse, OwnUrlSilent],
    )
}

#[test]
fn files_are_set_aside_only_with_the_consent_of_a_quorum() {
    let coverage = Coverage::default();
    let mut set_aside = 0;
    for (search, is_out_of_time) in searches().flat_map(|it| [(it.clone(), false), (it, true)]) {
        let offer = search.offers[0];
        if coverage.decide(&Facts::Removed { search: search.clone(), is_out_of_time })
            == Decision::SetAside
        {
            set_aside += 1;
            let has_place = offer.is_added_again || offer.is_readmission;
            assert!(offer.is_consent && has_place && offer.entry != Entry::OldId, "{search:?}");
        }
        match coverage.decide(&Facts::Damaged { search, is_out_of_time }) {
            Decision::SetAside => assert!(offer.is_consent, "{offer:?}"),
            decision => assert_eq!(decision == Decision::StayOut, is_out_of_time, "{offer:?}"),
        }
    }
    assert!(set_aside > 0);
    coverage.assert_is(&reached());
}
