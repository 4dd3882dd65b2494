//! The reading of the observations by a process that asks a running cluster for a place.
//!
//! It asks the founders, its callers, the members that those list, and its own URLs, at which its old
//! process may still run.

use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;
use core::slice;

use super::listing::{JoinInfo, listed_in};
use super::observations::{BootQuery, MAX_CALLERS, Observations, Target};
use crate::base::id::{CallId, ClusterId, MemberId};
use crate::base::member::Member;
use crate::base::time::{Duration, Instant};
use crate::base::url::Url;
use crate::config::first_start::DEFAULT_CLUSTER_TOKEN;
use crate::config::{Config, RejoinCause};
use crate::node::boot::decision::evidence::{DataSign, are_founders_empty, has_data_after};
use crate::node::boot::decision::facts::{
    Application, Entry, Facts, Founding, Offer, OfferSource, OwnUrl, Search,
};
use crate::peer::join::{JoinRequest, process_id};
use crate::peer::members::report::{
    ClusterInfo, ClusterKey, ClusterMatch, ConfirmedBy, MembersReport,
};

/// How long a leader may need to notice the death of a voter. That is more than an election timeout.
const NOTICE_TIME: Duration = Duration::from_millis(1500);

/// The longest time between two consents of a leader that is not paused.
const MAX_CONSENT_GAP: Duration = Duration::from_millis(400);

/// How long a founder that has never started tries to do so under its first ID.
const LATE_START_TIMEOUT: Duration = Duration::from_secs(3);

/// How long a removed or damaged member asks in vain.
const REJOIN_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Debug)]
pub(crate) struct Applicant {
    pub(super) request: JoinRequest,
    /// `None` for a removed member without `-auto-join`, which only asks whether it was added again.
    pub(super) token: Option<String>,
    rejoin: Option<RejoinCause>,
    /// The ID of a removed member, if its files name it.
    pub(crate) old_id: Option<MemberId>,
    /// Whether that member was a learner. If it has only made way, it waits for a place again.
    was_learner: bool,
    /// The members in the list or in the SRV records.
    pub(super) founders: Vec<ListedFounder>,
    /// Whether some SRV records are still being resolved.
    pub(crate) is_list_partial: bool,
    pub(super) contacts: BTreeMap<Url, Contact>,
    pub(super) admission: ApplicationStage,
    /// See [`Config::peer_slack`].
    slack: Duration,
    started: Instant,
    last_report: Instant,
    first_consent: Option<Instant>,
    /// For how long a leader has been consenting, and when it last did. Pauses do not count.
    consent: Option<(Duration, Instant)>,
}

#[derive(Debug)]
pub(super) struct ListedFounder {
    /// Empty if it is unknown, as in SRV records.
    name: String,
    urls: Vec<Url>,
}

/// Why a URL is asked, and what is remembered of its earlier responses.
#[derive(Debug)]
pub(super) struct Contact {
    pub(super) reason: Reason,
    pub(super) has_data: bool,
}

#[derive(Clone, Copy, Debug)]
pub(super) enum Reason {
    Own,
    Founder,
    /// This cluster has listed it last.
    Member(ClusterKey),
    Caller {
        id: MemberId,
        had_founders: bool,
        has_other_token: bool,
    },
}

/// The progress of the [`Application`].
#[derive(Debug)]
pub(super) enum ApplicationStage {
    None,
    Pending(CallId, ClusterKey),
    Failed,
    Granted(JoinInfo),
}

impl Applicant {
    pub(crate) fn new(config: &Config, rejoin: Option<RejoinCause>, now: Instant) -> Self {
        let (name, process) = (config.name.clone(), process_id(&config.entropy));
        Self {
            request: JoinRequest { name, process, ..JoinRequest::default() },
            token: config.auto_join_token(),
            rejoin,
            old_id: None,
            was_learner: false,
            founders: Vec::new(),
            is_list_partial: false,
            contacts: BTreeMap::new(),
            admission: ApplicationStage::None,
            slack: config.peer_slack(),
            started: now,
            last_report: now,
            first_consent: None,
            consent: None,
        }
    }

    /// Sets the peer URLs of this member, of which the first ones stay, and the name and URLs of each
    /// founder. A name is empty if the source has none.
    pub(crate) fn set_list<'a>(
        &mut self,
        own: &[Url],
        founders: impl Iterator<Item = (&'a str, &'a [Url])>,
    ) {
        if self.request.urls.is_empty() {
            self.request.urls = own.to_vec();
        }
        self.is_list_partial = false;
        self.founders = founders
            .map(|(name, urls)| ListedFounder { name: name.into(), urls: urls.into() })
            .collect();
        self.set_listed(self.founders.iter().flat_map(|it| it.urls.iter().cloned()).collect());
    }

    /// Sets the URLs that the list has now. SRV records change while a successor waits.
    pub(crate) fn set_listed(&mut self, listed: Vec<Url>) {
        for url in Vec::from_iter(self.request.urls.iter().chain(&listed).cloned()) {
            self.add_contact(url, Reason::Founder);
        }
        self.request.listed = listed;
    }

    /// Records the ID that a removed member's files name.
    pub(crate) fn set_old_id(&mut self, id: MemberId, was_learner: bool) {
        (self.old_id, self.was_learner) = (Some(id), was_learner);
        self.request.former.insert(id);
    }

    /// The peer URLs of this process.
    pub(crate) fn urls(&self) -> &[Url] {
        &self.request.urls
    }

    fn add_contact(&mut self, url: Url, reason: Reason) {
        let is_own = self.request.has_url(&url);
        // Each request names this member's URLs, so no peer can be asked before they are known.
        if self.request.urls.is_empty() || is_own && self.token.is_none() {
            return;
        }
        let reason = if is_own { Reason::Own } else { reason };
        let contact = self.contacts.entry(url).or_insert(Contact { reason, has_data: false });
        if let (Reason::Member(_), Reason::Member(_)) = (contact.reason, reason) {
            contact.reason = reason;
        }
    }

    /// Asks a caller too, because all founders may be down.
    pub(super) fn add_caller(&mut self, id: MemberId, urls: &[Url]) {
        let callers =
            self.contacts.values().filter(|it| matches!(it.reason, Reason::Caller { .. }));
        let reason = Reason::Caller { id, had_founders: false, has_other_token: false };
        for url in urls.iter().take(MAX_CALLERS.saturating_sub(callers.count())) {
            self.add_contact(url.clone(), reason);
        }
    }

    /// Asks the members of a trusted cluster too, because only its leader can consent.
    pub(super) fn add_members(&mut self, now: Instant, info: &ClusterInfo) {
        for url in info.members.iter().flat_map(|member| &member.peer_urls) {
            self.add_contact(url.clone(), Reason::Member(info.key()));
        }
        if info.confirmed_by == ConfirmedBy::Quorum {
            self.first_consent.get_or_insert(now);
            let (lasted, at) = self.consent.unwrap_or((Duration::ZERO, now));
            self.consent = Some((lasted + now.since(at).min(MAX_CONSENT_GAP + self.slack), now));
        }
        self.request.former.extend(info.predecessor.filter(|_| self.old_id.is_none()));
    }

    pub(super) fn targets(&self) -> Vec<Target> {
        self.contacts.keys().map(|url| (BootQuery::Place, url.clone())).collect()
    }

    pub(super) fn remember(&mut self, now: Instant, url: &Url, report: &MembersReport) {
        self.last_report = now;
        let has_founder = report.running().is_some_and(|info| {
            self.has_other_founder(info) || info.member_at(&self.request.urls).is_some()
        });
        let Some(Contact { reason, has_data }) = self.contacts.get_mut(url) else { return };
        let sign = match report {
            MembersReport::Silent(_) => DataSign::Silence,
            MembersReport::Denied { has_other_token: true, .. } => DataSign::OtherToken,
            _ if report.shows_data() => DataSign::Data,
            _ => DataSign::NoData,
        };
        *has_data = has_data_after(*has_data, sign, matches!(reason, Reason::Caller { .. }));
        if sign != DataSign::Silence
            && let Reason::Caller { had_founders, has_other_token, .. } = reason
        {
            *had_founders |= has_founder;
            *has_other_token = sign == DataSign::OtherToken;
        }
        plant!(FormBesideOriginal if matches!(reason, Reason::Own), *has_data = false);
    }

    /// Ends the application, if this is its response.
    pub(super) fn finish_application(&mut self, call: CallId, report: &MembersReport) {
        let ApplicationStage::Pending(pending, cluster) = self.admission else { return };
        if pending != call {
            return;
        }
        let granted =
            report.running_in(cluster).filter(|it| it.confirmed_by == ConfirmedBy::Quorum);
        plant!(JoinAfterRefusal, let granted = report.running());
        let joined =
            granted.and_then(|it| Some(JoinInfo::new(it, it.member_at(&self.request.urls)?.id)));
        self.admission = joined.map_or(ApplicationStage::Failed, ApplicationStage::Granted);
    }

    /// Whether the caller at `urls` has said that it has another token.
    pub(super) fn is_stranger(&self, urls: &[Url]) -> bool {
        let mut known = urls.iter().filter_map(|url| self.contacts.get(url));
        known.any(|it| matches!(it.reason, Reason::Caller { has_other_token: true, .. }))
    }

    pub(super) fn callers_with_data(&self) -> impl Iterator<Item = MemberId> {
        self.contacts.values().filter_map(|contact| match contact.reason {
            Reason::Caller { id, .. } if contact.has_data => Some(id),
            _ => None,
        })
    }

    pub(crate) fn has_seen_data(&self) -> bool {
        self.contacts.values().any(|contact| contact.has_data)
    }

    pub(super) fn facts(
        &self,
        now: Instant,
        seen: &Observations,
        founding: Option<Founding>,
    ) -> Facts {
        let search = self.search(now, seen, founding.as_ref());
        // Only a call that has ended shows that the process has had its chance to ask.
        let is_out_of_time = self.last_report >= self.started + REJOIN_TIMEOUT + self.slack;
        plant!(
            LatchDamage if self.rejoin == Some(RejoinCause::Damaged),
            let is_out_of_time = false
        );
        match self.rejoin {
            None => Facts::AutoJoin { search, founding },
            Some(RejoinCause::Removed) => Facts::Removed { search, is_out_of_time },
            Some(RejoinCause::Damaged) => Facts::Damaged { search, is_out_of_time },
        }
    }

    pub(super) fn search(
        &self,
        now: Instant,
        seen: &Observations,
        founding: Option<&Founding>,
    ) -> Search {
        let own = seen.rows(BootQuery::Place).filter(|(url, _)| self.is_own(url));
        let own = own.map(|(_, report)| match report {
            None => OwnUrl::Unheard,
            Some(MembersReport::Silent(_)) => OwnUrl::Silent,
            Some(MembersReport::Own) => OwnUrl::ThisProcess,
            Some(_) => OwnUrl::OtherProcess,
        });
        let late_start_until = self.first_consent.unwrap_or(now) + LATE_START_TIMEOUT + self.slack;
        Search {
            offers: self.offers(seen).map(|(url, info)| self.offer(now, seen, url, info)).collect(),
            own_url: own.max().unwrap_or(OwnUrl::Silent),
            application: match self.admission {
                ApplicationStage::None => Application::None,
                ApplicationStage::Pending(..) => Application::Pending,
                ApplicationStage::Failed => Application::Failed,
                ApplicationStage::Granted(_) => Application::Granted,
            },
            has_own_token: self.has_own_token(),
            has_seen_data: self.has_seen_data(),
            are_founders_empty: founding.is_some_and(are_founders_empty),
            may_start_late: self.rejoin.is_none() && now < late_start_until,
            has_ended: self.token.is_none()
                && !self.request.urls.is_empty()
                && seen.rows(BootQuery::Place).all(|(_, report)| report.is_some()),
        }
    }

    /// Whether the cluster could consent without a voter that has just died. Even a list that names that
    /// voter may be about to drop it, as an SRV record is deleted late.
    fn may_miss_dead_voter(&self, info: &ClusterInfo) -> bool {
        let voters = || info.members.iter().filter(|member| !member.learner);
        info.predecessor.is_none()
            && voters().count() > 2
            && self.consent.is_none_or(|(lasted, _)| lasted < NOTICE_TIME + self.slack)
    }

    pub(super) fn is_own(&self, url: &Url) -> bool {
        self.contacts.get(url).is_some_and(|contact| matches!(contact.reason, Reason::Own))
    }

    /// The responses behind [`Search::offers`].
    pub(super) fn offers<'a>(
        &self,
        seen: &'a Observations,
    ) -> impl Iterator<Item = (&'a Url, &'a ClusterInfo)> {
        seen.running(BootQuery::Place).filter(|(url, _)| !self.is_own(url))
    }

    pub(super) fn offer(
        &self,
        now: Instant,
        seen: &Observations,
        url: &Url,
        info: &ClusterInfo,
    ) -> Offer {
        let source = match self.contacts[url].reason {
            Reason::Member(lister) if info.compare(lister) == ClusterMatch::Other => {
                OfferSource::ListedByOtherCluster
            }
            Reason::Own | Reason::Founder | Reason::Member(_) => OfferSource::Listed,
            Reason::Caller { had_founders, .. } => {
                let mut with_data = self.contacts.iter().filter(|(_, it)| it.has_data);
                OfferSource::Caller {
                    had_founders,
                    is_only_cluster: with_data
                        .all(|(url, _)| info.member_at(slice::from_ref(url)).is_some()),
                    is_dialling: seen
                        .dials
                        .values()
                        .any(|it| it.urls.contains(url) && now < it.until),
                }
            }
        };
        let listed = info.member_at(&self.request.urls);
        let entry = match listed {
            _ if self.old_id.is_some_and(|id| info.member(id).is_some()) => Entry::OldId,
            None => Entry::Absent,
            Some(member) => listed_in(info, member).entry(),
        };
        // A member that has run could be the removed one, unless that has a known ID. And only
        // `-auto-join` could replace it.
        let may_replace = self.token.is_some() && self.old_id.is_some();
        let is_new = listed.is_some_and(|it| {
            may_replace || !it.has_started() && info.incarnation_of(it.id).is_none()
        });
        // A list may have grown by this member. The cluster then has no member outside it.
        let shared = self.founders_in(info);
        let expected = match shared == info.members.len() {
            true => self.other_founders().count(),
            false => self.founders.len(),
        };
        Offer {
            source,
            is_consent: info.confirmed_by == ConfirmedBy::Quorum,
            entry,
            is_added_again: is_new && entry != Entry::OldId,
            is_readmission: info.readmits
                && (self.was_learner
                    || info.confirmed_by == ConfirmedBy::Quorum && info.predecessor.is_none()),
            may_miss_dead_voter: self.may_miss_dead_voter(info),
            has_listed_cluster_id: info.cluster == self.listed_cluster_id(),
            has_other_founder: self.has_other_founder(info),
            has_most_founders: shared * 2 > expected,
            has_other_name: self.other_name_in(info).is_some(),
        }
    }

    fn has_own_token(&self) -> bool {
        self.token.as_deref() != Some(DEFAULT_CLUSTER_TOKEN)
    }

    fn other_founders(&self) -> impl Iterator<Item = &ListedFounder> {
        self.founders.iter().filter(|it| !it.urls.iter().any(|url| self.is_own(url)))
    }

    /// Whether `member` is not the one that the flags call `name`, although it has that one's address.
    /// Addresses are reused, so without a token of its own, only the names tell two deployments apart.
    fn is_other_member(&self, member: &Member, name: &str) -> bool {
        plant!(IgnoreFounderNames, return false);
        !self.has_own_token() && !name.is_empty() && !member.name.is_empty() && member.name != name
    }

    fn is_member(&self, founder: &ListedFounder, info: &ClusterInfo) -> bool {
        info.member_at(&founder.urls).is_some_and(|it| !self.is_other_member(it, &founder.name))
    }

    /// A name in the flags, and the member that has its address under another name.
    pub(super) fn other_name_in<'a>(
        &'a self,
        info: &'a ClusterInfo,
    ) -> Option<(&'a str, &'a Member)> {
        let others = self.other_founders().map(|it| (&it.name, &it.urls));
        others.chain([(&self.request.name, &self.request.urls)]).find_map(|(name, urls)| {
            let member = info.member_at(urls).filter(|it| self.is_other_member(it, name))?;
            Some((name.as_str(), member))
        })
    }

    fn has_other_founder(&self, info: &ClusterInfo) -> bool {
        self.other_founders().any(|founder| self.is_member(founder, info))
    }

    pub(super) fn founders_in(&self, info: &ClusterInfo) -> usize {
        self.founders.iter().filter(|founder| self.is_member(founder, info)).count()
    }

    /// The ID of the cluster that the founders form.
    pub(super) fn listed_cluster_id(&self) -> ClusterId {
        let token = self.token.as_deref().unwrap_or(DEFAULT_CLUSTER_TOKEN);
        ClusterId::derive(self.founders.iter().map(|it| MemberId::derive(&it.urls, token)))
    }
}
