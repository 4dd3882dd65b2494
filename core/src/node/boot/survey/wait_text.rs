//! Words the cause of a wait, with the remedy that this member's flags allow.
//!
//! The log, the status, `explain` and the errors of clients all print this one description.

use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;
use core::fmt;

use super::applicant::{Applicant, Reason};
use super::founder::Founder;
use super::joiner::Joiner;
use super::observations::BootQuery;
use super::restart::Restarter;
use super::{BootSurvey, Role, SurveySettings};
use crate::base::command_line::quote;
use crate::base::decision::{Doubt, WaitCause};
use crate::base::decision_event::DecisionEvent;
use crate::base::http::call_error::CallErrorKind;
use crate::base::member::Member;
use crate::base::note::Note;
use crate::base::status::WaitReport;
use crate::base::url::Url;
use crate::node::boot::decision::facts::{Offer, OfferSource, PeerState, Search};
use crate::node::boot::decision::{accepts, doubt};
use crate::node::boot::name_or_id;
use crate::peer::members::report::{ClusterInfo, ConfirmedBy, MembersReport};
use crate::state::cluster::list::{describe_members, spelling_mismatch};

const NO_RESPONSE: &str = "no response yet";

const SAME_ID_CALLER: &str = "it contacted this member for the same cluster, but is not on the \
    list, and may have the last copy of the data. To join it, start this member with \
    -initial-cluster-state existing. If it has no quorum, start that peer with \
    -force-new-cluster. To discard its data, stop that peer, and restart this member";

const OTHER_ID_CALLER: &str = "dials this address for a cluster with another ID, as after a \
    restore. To rejoin that cluster, use 'quorate join -replace'. If the address is outdated, \
    remove it from that peer's member list or -initial-cluster. If that peer has no quorum, first \
    start it with -force-new-cluster, or stop it to discard its data";

/// Only a restart forgets a caller with data.
const DISCARD_CALLER: &str = "That peer has data, and has contacted this member, so no new \
    cluster forms. To form one anyway, stop that peer, or remove these addresses from its member \
    list and -initial-cluster. Then restart all initial members";

/// The most peers that an error for a client names. The log names all of them.
const MAX_NAMED_PEERS: usize = 5;

type Missing = Vec<(String, String)>;

/// Why a process has not started yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct BootWait {
    pub(crate) cause: WaitCause,
    /// The peers or URLs that cause the wait, each with its state, and any remedy of its own.
    pub(crate) missing: Missing,
    /// The remedy for all of them.
    pub(crate) remedy: Option<String>,
    is_founder: bool,
    lists_differ: bool,
}

impl BootWait {
    pub(crate) fn report(&self) -> WaitReport {
        let is_joining =
            matches!(self.log_event(), Note::WaitingToJoin { .. } | Note::WaitingToComeLate { .. });
        WaitReport { text: self.to_string(), remedy: self.remedy.clone(), is_joining }
    }

    pub(crate) const fn decision_event(&self) -> DecisionEvent {
        let Self { cause, is_founder, lists_differ, .. } = *self;
        DecisionEvent::Wait { cause, is_founder, lists_differ }
    }

    pub(crate) fn log_event(&self) -> Note {
        let missing = self.missing.clone();
        match (self.cause, self.remedy.clone()) {
            (_, Some(remedy)) => Note::WaitingToForm { missing, remedy },
            (WaitCause::CallerMayHaveData, _) => Note::FormingBlocked { missing },
            (WaitCause::VotersMissing, _) if self.is_founder => Note::WaitingToComeLate { missing },
            _ => Note::WaitingToJoin { missing },
        }
    }
}

impl fmt::Display for BootWait {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let named = self.missing.iter().take(MAX_NAMED_PEERS);
        f.write_str(
            &Vec::from_iter(named.map(|(peer, cause)| format!("{peer} ({cause})"))).join(", "),
        )?;
        self.remedy.as_ref().map_or(Ok(()), |remedy| write!(f, "; {remedy}"))
    }
}

impl BootSurvey {
    pub(super) fn describe_wait(&self, cause: WaitCause) -> BootWait {
        use WaitCause::{CallerMayHaveData, FoundersMissing, Listening, VotersMissing};
        let mut remedy = None;
        let missing = match (&self.role, self.founder(), cause) {
            (_, Some(_), Listening) => Vec::new(),
            (_, Some(founder), VotersMissing) => self.missing_voters(founder),
            (_, Some(founder), CallerMayHaveData) => {
                [self.missing_voters(founder), self.callers_of(founder)].concat()
            }
            (_, Some(founder), FoundersMissing) => {
                let missing = self.missing_voters(founder);
                remedy = Some(self.remedy_for_founders(founder, &missing));
                missing
            }
            (Role::Applicant(applicant, _), ..) => self.obstacles_to_admission(applicant, cause),
            (Role::Joiner(joiner), ..) => self.obstacles_to_joining(joiner),
            (Role::Restarter(restarter), ..) => Vec::from_iter(self.unannounced_move(restarter)),
            (Role::Founder(_) | Role::HastyFounder | Role::Forcer(_) | Role::Alone(_), ..) => {
                Vec::new()
            }
        };
        let lists_differ = !self.differences().is_empty();
        BootWait { cause, missing, remedy, is_founder: self.founder().is_some(), lists_differ }
    }

    /// The reports from the URLs of a member.
    fn reports_of<'a>(&'a self, member: &'a Member) -> impl Iterator<Item = &'a MembersReport> {
        let rows = self.seen.rows(BootQuery::Members);
        rows.filter(|(url, _)| member.peer_urls.contains(url)).filter_map(|(_, report)| report)
    }

    fn missing_voters(&self, founder: &Founder) -> Missing {
        let peers = founder.facts(self.now, &self.seen, Vec::new()).peers;
        let lists =
            || peers.iter().filter_map(|it| it.state.listing()).filter(|it| it.place.is_free());
        let is_late = lists().next().is_some();
        let is_missing = |voter: &&Member| match is_late {
            true => {
                !accepts(&peers, voter.id) && lists().any(|it| it.other_voters.contains(&voter.id))
            }
            false => !peers
                .iter()
                .any(|it| it.id == Some(voter.id) && matches!(it.state, PeerState::Empty { .. })),
        };
        let mut voters: Vec<&Member> = founder.voters(&self.seen).filter(is_missing).collect();
        voters.sort_by_key(|voter| voter.id);
        voters.dedup_by_key(|voter| voter.id);
        let describe = |voter: &Member| {
            let report =
                self.reports_of(voter).min_by_key(|it| matches!(it, MembersReport::Silent(_)));
            (
                name_or_id(voter),
                report.map_or_else(|| NO_RESPONSE.into(), |it| describe_voter(founder, voter, it)),
            )
        };
        voters.into_iter().map(describe).collect()
    }

    /// One message for each founder that has a different list.
    pub(crate) fn differences(&self) -> Vec<String> {
        let Some(founder) = self.founder() else { return Vec::new() };
        let difference = |other| {
            let cause =
                self.reports_of(other).find_map(|report| describe_other_list(founder, report))?;
            Some(format!("{}: {cause}", name_or_id(other)))
        };
        founder.others().filter_map(difference).collect()
    }

    fn remedy_for_founders(&self, founder: &Founder, missing: &Missing) -> String {
        if !self.differences().is_empty() {
            return "start all listed members with the same list and token".into();
        }
        if let Some(remedy) = self.remedy_for_wrong_port(founder) {
            return remedy;
        }
        let names = Vec::from_iter(missing.iter().map(|(name, _)| name.as_str())).join(" and ");
        let mut start = format!("start {names} if down");
        let (listeners, advertised) = (&self.settings.listen_peer_urls, &founder.local.peer_urls);
        if listens_only_locally(listeners, advertised) {
            return format!(
                "{start}, and check -listen-peer-urls on all members: this one advertises {}, but \
                 listens only on {}",
                join_urls(advertised),
                join_urls(listeners)
            );
        }
        if self.has_call_failed(CallErrorKind::Refused)
            || self.has_call_failed(CallErrorKind::TimedOut)
        {
            start += ", or else check -listen-peer-urls and the firewall there";
        }
        // `-auto-join` refuses the flag, and the state `auto` ignores it.
        let may_form_by_majority = self.applicant().is_none()
            && !founder.may_join
            && missing.len() * 2 < founder.members.len()
            && !self
                .seen
                .rows(BootQuery::Members)
                .any(|(_, it)| it.is_some_and(MembersReport::shows_data));
        if !may_form_by_majority {
            return start;
        }
        format!(
            "{start}. With -initial-cluster-form majority, the others do not wait, but that forms a \
             second cluster if a missing member has data"
        )
    }

    /// The remedy if a listed URL leads to another port than a peer port. No start ends that wait.
    fn remedy_for_wrong_port(&self, founder: &Founder) -> Option<String> {
        const REMEDY: &str = "use the ports of -listen-peer-urls (2380 by default) in \
            -initial-advertise-peer-urls, and in -initial-cluster on all members";
        let SurveySettings { listen_peer_urls, listen_client_urls, .. } = &self.settings;
        let has_port = |urls: &[Url], url: &Url| urls.iter().any(|it| it.port() == url.port());
        let own = &founder.local.peer_urls;
        if own.iter().all(|it| has_port(listen_client_urls, it) && !has_port(listen_peer_urls, it))
        {
            return Some(format!(
                "this member is listed at its client port, {}: {REMEDY}",
                join_urls(own)
            ));
        }
        let is_other_server = |report: &MembersReport| matches!(report, MembersReport::Unusable(_));
        let other = founder.others().find(|other| {
            self.reports_of(other).filter(|it| is_other_server(it)).count() == other.peer_urls.len()
        })?;
        Some(format!(
            "a server responds at {}, but not as a peer. If that is the client port of {}, {REMEDY}",
            join_urls(&other.peer_urls),
            name_or_id(other)
        ))
    }

    /// Whether the last call to any peer has failed in this way.
    pub(super) fn has_call_failed(&self, kind: CallErrorKind) -> bool {
        let mut reports = self.seen.reports.values().flatten();
        reports.any(|report| matches!(report, MembersReport::Silent(error) if error.kind == kind))
    }

    /// Whether the response from a caller's URLs has yet to show which cluster it belongs to.
    ///
    /// A dial alone does not: it may arrive before this process has a cluster ID to compare, and a
    /// founder that was replaced has an ID that is on no list.
    fn awaits_response_of(&self, founder: &Founder, caller: &[Url]) -> bool {
        let rows = || self.seen.reports.iter().filter(|((_, url), _)| caller.contains(url));
        if founder.others().flat_map(|it| &it.peer_urls).any(|url| caller.contains(url)) {
            // If an empty founder responds there, the caller only claims that URL.
            !rows().any(|(_, report)| matches!(report, Some(MembersReport::Empty(_))))
        } else {
            rows().any(|(_, report)| report.is_none())
        }
    }

    /// The callers that block forming: first those of the other founders, then this one's.
    fn callers_of(&self, founder: &Founder) -> Missing {
        let reported = founder.others().filter_map(|other| {
            let callers = self.reports_of(other).find_map(|report| match report {
                MembersReport::Empty(peer) => peer.callers.as_ref(),
                _ => None,
            })?;
            Some((name_or_id(other), format!("{callers} contacted it without being on the list")))
        });
        let own = self.blocking_callers().into_iter().map(|id| {
            let cause = match self.seen.dials.get(&id) {
                Some(dial)
                    if self.now < dial.until && self.awaits_response_of(founder, &dial.urls) =>
                {
                    format!(
                        "it contacted this member, which awaits its response at {}",
                        join_urls(&dial.urls)
                    )
                }
                Some(dial) if !self.seen.unlisted.contains(&id) => {
                    format!("it is at {}, and {OTHER_ID_CALLER}", join_urls(&dial.urls))
                }
                _ => SAME_ID_CALLER.into(),
            };
            (id.to_string(), cause)
        });
        reported.chain(own).collect()
    }

    fn obstacles_to_joining(&self, joiner: &Joiner) -> Missing {
        let obstacle = |url: &Url| {
            let info = match self.seen.reports.get(&(BootQuery::Confirmed, url.clone()))? {
                None => return Some(NO_RESPONSE.into()),
                Some(MembersReport::Running(info)) => info,
                Some(report) => return Some(format!("{url}/members: {}", report.describe())),
            };
            let listed = info.member_at(core::slice::from_ref(url)).map(|member| member.id);
            match (joiner.find_in(url, info), &info.confirmed_by, info.responder.zip(listed)) {
                (Err(mismatch), ..) => Some(mismatch.message),
                (_, _, Some((responder, listed))) if responder != listed => {
                    Some(format!("member {responder} responds there instead of {listed}"))
                }
                (Ok(entry), ConfirmedBy::Responder(cause), _) if entry.learner => {
                    Some(format!("no quorum has confirmed the response: {cause}"))
                }
                _ => None,
            }
        };
        // One good URL is enough for a peer.
        let causes = |urls: &[Url]| urls.iter().map(obstacle).collect::<Option<Vec<_>>>();
        let peers = joiner.peers().into_iter();
        peers.filter_map(|(name, urls)| Some((name, causes(urls)?.join("; ")))).collect()
    }

    fn obstacles_to_admission(&self, applicant: &Applicant, cause: WaitCause) -> Missing {
        // The lookup of the SRV records reports its own wait.
        if applicant.is_list_partial && !applicant.has_seen_data() {
            return Vec::new();
        }
        let search = applicant.search(self.now, &self.seen, self.founding(self.now).as_ref());
        let obstacle = |url: &Url, report: &MembersReport| {
            let contact = &applicant.contacts[url];
            let text = match (contact.reason, report) {
                (Reason::Own, MembersReport::Silent(error)) if cause == WaitCause::OwnUrlSilent => {
                    let mut lists = applicant.offers(&self.seen);
                    let old = lists.find_map(|(_, it)| it.member_at(&applicant.request.urls))?.id;
                    format!(
                        "{error}. This process replaces member {old} only once this URL leads to it: \
                         correct DNS or -listen-peer-urls. If that member has lost its data for good, \
                         run: quorate member remove {old}"
                    )
                }
                (Reason::Own, MembersReport::Silent(error)) if contact.has_data => {
                    format!("{error}. A member with data has responded here: start it again")
                }
                (Reason::Own, MembersReport::Silent(_) | MembersReport::Own) => return None,
                (Reason::Own, _) => "another process responds at this URL".into(),
                (_, MembersReport::Running(info)) => {
                    let offer = applicant.offer(self.now, &self.seen, url, info);
                    match (doubt(&search, &offer), &info.confirmed_by) {
                        (Some(doubt), _) => describe_doubt(doubt, applicant, &search, &offer, info),
                        (None, ConfirmedBy::Quorum) => return None,
                        (None, ConfirmedBy::Mixed) => {
                            return Some("it has etcd members: use 'quorate join'".into());
                        }
                        (None, ConfirmedBy::Responder(cause)) => return Some(cause.clone()),
                    }
                }
                (_, report) => report.describe(),
            };
            let blocks_forming =
                contact.has_data && matches!(contact.reason, Reason::Caller { .. });
            Some(if blocks_forming { format!("{text}. {DISCARD_CALLER}") } else { text })
        };
        let rows = self.seen.rows(BootQuery::Place);
        rows.filter_map(|(url, report)| Some((url.to_string(), obstacle(url, report?)?))).collect()
    }

    fn unannounced_move(&self, restarter: &Restarter) -> Option<(String, String)> {
        let urls = quote(&join_urls(restarter.moved_to()?));
        let (Member { id, name: owner, .. }, dir) = (&restarter.recorded, &self.settings.data_dir);
        let cause = format!(
            "{dir} belongs to member {owner} ({id}), but has another -name and other peer URLs, so \
             it may be a clone. If it is, start it with an empty directory. If {owner} has moved \
             and no longer runs, start it with -name {}, or run: quorate member update {id} \
             --peer-urls {urls}",
            quote(owner)
        );
        Some((restarter.name.clone(), cause))
    }
}

/// Whether a member listens only on loopback, as by default, but advertises another address. That
/// works only behind a local proxy, or with a host name that resolves to the listener.
fn listens_only_locally(listeners: &[Url], advertised: &[Url]) -> bool {
    let misses = |listener: &Url, url: &Url| {
        !url.is_local() || listener.ip().zip(url.ip()).is_some_and(|(one, other)| one != other)
    };
    !listeners.is_empty()
        && listeners
            .iter()
            .all(|it| it.is_loopback() && advertised.iter().all(|url| misses(it, url)))
}

fn describe_voter(founder: &Founder, voter: &Member, report: &MembersReport) -> String {
    let responder = match report {
        MembersReport::Empty(peer) => peer.responder,
        _ => report.running().and_then(|info| info.responder),
    };
    describe_other_list(founder, report).unwrap_or_else(|| match (responder, report) {
        (Some(other), _) if other != voter.id => {
            format!("member {other} responds there instead of {}", voter.id)
        }
        (_, MembersReport::Empty(_)) => "it has -initial-cluster-state existing".into(),
        _ => report.describe(),
    })
}

fn describe_other_list(founder: &Founder, report: &MembersReport) -> Option<String> {
    let MembersReport::Empty(peer) = report else { return None };
    (!founder.has_id(peer.cluster) && !peer.founders.is_empty()).then(|| {
        let spelling = spelling_mismatch(&founder.listed_urls(), &peer.founders);
        format!(
            "its member list or token differs: cluster ID {} for {}; here it is {}{}",
            peer.cluster,
            describe_members(&peer.founders),
            founder.cluster,
            spelling.map(|hint| format!("; {hint}")).unwrap_or_default()
        )
    })
}

fn describe_doubt(
    doubt: Doubt,
    applicant: &Applicant,
    search: &Search,
    offer: &Offer,
    info: &ClusterInfo,
) -> String {
    let no_founder = |cause| {
        format!(
            "its cluster has none of the initial members, and may be a copy: {cause}. If it has \
             the data that you want to keep, add them to it with 'quorate join'"
        )
    };
    match doubt {
        Doubt::UrlReused => {
            "one cluster lists this URL, but another cluster runs there. If that one \
            is right, add this member with 'quorate join'"
                .into()
        }
        Doubt::UnrelatedCaller => "its cluster has no other listed member, and the token is the \
            default. If that cluster is the right one, add this member with 'quorate join'"
            .into(),
        Doubt::NoFounderLeft => no_founder(match offer.source {
            _ if !search.has_own_token => {
                "the token is the default, so these addresses may have been reused"
            }
            _ if !offer.has_listed_cluster_id => "it was restored, or formed from another list",
            OfferSource::Caller { is_only_cluster: false, .. } => {
                "another peer has had the data of another cluster"
            }
            _ => "it no longer contacts this member",
        }),
        Doubt::FounderMayHaveData => no_founder(
            "they join it by themselves only once all of them run without data, and without \
             -initial-cluster-state existing",
        ),
        Doubt::OtherMembers if let Some((listed, member)) = applicant.other_name_in(info) => {
            let own = info.member_at(&applicant.request.urls);
            let remedy = match own.filter(|own| own.name != applicant.request.name) {
                Some(own) => format!("and set -name to that of member {}", own.id),
                None => "or add this member with 'quorate member add'".into(),
            };
            format!(
                "it may belong to another cluster: its member at {} is called {}, not {listed}, and \
                 -initial-cluster-token is the default. Correct the addresses in -initial-cluster. If \
                 that cluster is the right one, use its names in -initial-cluster, {remedy}",
                join_urls(&member.peer_urls),
                member.name
            )
        }
        Doubt::OtherMembers => format!(
            "it may belong to another cluster: its cluster ID is {}, not {}, and it has only {} of the \
             {} listed members. Correct the list. If that cluster is the right one, add this member \
             with 'quorate member add'",
            info.cluster,
            applicant.listed_cluster_id(),
            applicant.founders_in(info),
            applicant.founders.len()
        ),
    }
}

fn join_urls(urls: &[Url]) -> String {
    Vec::from_iter(urls.iter().map(Url::to_string)).join(",")
}
