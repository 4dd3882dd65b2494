//! Decides which place the leader has for a process without data.
//!
//! | the cluster has | the process |
//! |---|---|
//! | a silent member with its name and URLs | replaces it at once |
//! | a silent member with its name, at other URLs | succeeds it after a short silence |
//! | a silent voter that its list does not name | succeeds it after a long silence |
//! | any other silent voter | waits, because one more voter beside it would tolerate no failure |
//! | none of these | joins as a further member |
//!
//! Causes go into a header, so they name members by their IDs.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use crate::base::id::MemberId;
use crate::base::member::Member;
use crate::base::time::Duration;
use crate::base::units::format_seconds;
use crate::config::auto_join::SuccessionWaits;
use crate::interface::View;
use crate::interface::progress::{MemberProgress, Progress};
use crate::peer::join::JoinRequest;
use crate::state::cluster::learner::needs_manual_promotion;

/// A place in the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Vacancy {
    /// No member makes way. `readmits` is set if the process has itself made way for another.
    Further { readmits: bool },
    /// This member is removed first, because two members cannot share a URL.
    AtSameUrl(MemberId),
    /// This member is removed once the process has caught up. Any earlier successor is removed first.
    AsSuccessor(MemberId),
}

/// Why a process must wait.
#[derive(Debug)]
pub(super) struct Obstacle {
    pub(super) cause: String,
    /// The member whose place it waits for.
    pub(super) predecessor: Option<MemberId>,
}

impl From<String> for Obstacle {
    fn from(cause: String) -> Self {
        Self { cause, predecessor: None }
    }
}

/// A request for a place, with all that the leader knows.
pub(super) struct Application<'a> {
    pub(super) request: &'a JoinRequest,
    pub(super) view: &'a View,
    pub(super) progress: &'a Progress,
    pub(super) waits: SuccessionWaits,
    /// Why the process may succeed no member at another URL.
    pub(super) bar: Option<&'static str>,
}

impl Application<'_> {
    pub(super) fn find_vacancy(&self) -> Result<Vacancy, Obstacle> {
        let Self { request, view, .. } = *self;
        if request.urls.iter().any(|url| url.is_unspecified()) {
            let cause =
                "peers cannot reach a wildcard address: correct -initial-advertise-peer-urls";
            return Err(String::from(cause).into());
        }
        let at_url = Vec::from_iter(view.cluster.iter().filter(|it| request.shares_url_with(it)));
        // A successor has the name of its predecessor, or one that matters only once it has the place.
        let is_successor = |it: &Member| view.cluster.predecessors.contains_key(&it.id);
        let mut named =
            view.cluster.iter().filter(|it| it.name == request.name && !is_successor(it));
        match (&at_url[..], named.find(|it| !request.shares_url_with(it))) {
            ([], None) => self.find_place_for_new_name(),
            ([], Some(old)) => self.succeed(old),
            ([own], _) if is_successor(own) => self.replace(own),
            ([own], None) if self.is_same(own) => self.replace(own),
            ([own, ..], Some(other)) => Err(format!(
                "member {} has this name or these peer URLs, but not both: set -name to that of member {}",
                other.id, own.id
            )
            .into()),
            ([other, ..], None) => {
                let remedy = match self.silence(other) {
                    None => "it is running, so correct -name or -initial-advertise-peer-urls".into(),
                    Some(_) => format!(
                        "correct -name or -initial-advertise-peer-urls, or {}",
                        removal(other)
                    ),
                };
                let id = other.id;
                Err(format!("member {id} has this name or these peer URLs, but not both: {remedy}").into())
            }
        }
    }

    fn is_same(&self, member: &Member) -> bool {
        // A member has a provisional name, or none, until it publishes its client URLs.
        (member.name == self.request.name || member.client_urls.is_empty())
            && self.request.has_exactly(&member.peer_urls)
    }

    fn progress_of(&self, member: MemberId) -> Option<&MemberProgress> {
        self.progress.members.iter().find(|it| it.id == member)
    }

    fn silence(&self, member: &Member) -> Option<Duration> {
        self.progress_of(member.id)?.silence
    }

    fn replace(&self, old: &Member) -> Result<Vacancy, Obstacle> {
        let is_running =
            self.progress_of(old.id).and_then(|it| it.followed).is_some_and(|it| it.heard);
        plant!(ReplaceRunningMember, let is_running = false);
        if is_running {
            return Err(still_responds(old));
        }
        plant!(ReplaceBeforeListening, return Ok(Vacancy::AtSameUrl(old.id)));
        self.check_listened(old)?;
        Ok(Vacancy::AtSameUrl(old.id))
    }

    fn check_listened(&self, silent: &Member) -> Result<(), Obstacle> {
        if self.view.status.is_new_leader {
            return Err(format!(
                "it has just been elected, and member {} may yet respond",
                silent.id
            )
            .into());
        }
        Ok(())
    }

    fn succeed(&self, old: &Member) -> Result<Vacancy, Obstacle> {
        let Some(silence) = self.silence(old) else { return Err(still_responds(old)) };
        let (id, removal) = (old.id, removal(old));
        if let Some(bar) = self.bar {
            return Err(format!(
                "member {id} is silent, but has no successor while {bar}: {removal}"
            )
            .into());
        }
        let wait = self.waits.before_succeeding(old, &self.request.name);
        let cause = match self.active_successor(old) {
            Some(successor) => format!("member {successor} is about to succeed member {id}"),
            None if silence < wait => format!(
                "member {id} is silent, and this process succeeds it after {} of silence. To hurry: {removal}",
                format_seconds(wait.as_secs())
            ),
            None => return Ok(Vacancy::AsSuccessor(id)),
        };
        Err(Obstacle { cause, predecessor: Some(id) })
    }

    /// The successor of a member, unless that has had its chance.
    fn active_successor(&self, old: &Member) -> Option<MemberId> {
        let successor = self.view.cluster.successor_of(old.id)?;
        self.progress_of(successor).is_none_or(|it| !it.is_stuck_successor).then_some(successor)
    }

    fn find_place_for_new_name(&self) -> Result<Vacancy, Obstacle> {
        let (request, cluster) = (self.request, &self.view.cluster);
        let has_made_way = |id: &MemberId| cluster.replaced.contains(id);
        // The process has had its earlier self removed, so it only refills that place.
        if request.replaces.is_some_and(|id| cluster.removed.contains(&id) && !has_made_way(&id)) {
            return Ok(Vacancy::Further { readmits: false });
        }
        let voters = || cluster.iter().filter(|it| !it.learner);
        let is_silent = |it: &&Member| {
            plant!(GrowBesideSilentVoter, return false);
            self.silence(it).is_some()
        };
        let is_unlisted = |it: &&Member| {
            plant!(SucceedListedVoter, return true);
            !request.lists(it)
        };
        let silent = || voters().filter(is_silent);
        let unlisted = silent().filter(is_unlisted);
        let first =
            unlisted.max_by_key(|it| (self.active_successor(it).is_none(), self.silence(it)));
        if let Some(old) = first {
            self.check_listened(old)?;
            return self.succeed(old);
        }
        // A late founder needs a response from every voter. If a new voter lost its data before
        // that, neither could start, and the others might be no quorum.
        let unstarted = voters().find(|it| it.client_urls.is_empty());
        plant!(GrowBeforeFounders, return Ok(Vacancy::Further { readmits: false }));
        if let Some(founder) = unstarted {
            return Err(
                format!("member {} has never started: start or remove it", founder.id).into()
            );
        }
        if let Some(listed) = silent().next() {
            self.check_listened(listed)?;
            return Err(format!(
                "member {} is silent, and the list of this process names it. One more voter beside \
                 it would tolerate no failure, so start it, or {}",
                listed.id,
                removal(listed)
            )
            .into());
        }
        let readmits = request.former.iter().any(has_made_way);
        let is_removed = |id: &MemberId| cluster.removed.contains(id) && !has_made_way(id);
        // The group that has started this process will end the voter, although that has returned.
        let has_returned = request.former.iter().any(|id| cluster.members.contains_key(id));
        plant!(GrowBesideReturnedVoter, let has_returned = false);
        let is_surplus = (readmits || has_returned) && !request.former.iter().any(is_removed);
        let lists_all = request.listed.iter().any(|url| request.has_url(url))
            && voters().all(|voter| request.lists(voter))
            // The place of the former member may be between its removal and a promotion.
            && cluster.iter().all(|it| !it.learner || request.lists(it) || self.is_standby(it));
        plant!(GrowAfterDisplacement, let lists_all = true);
        if is_surplus && !lists_all {
            let cause = "another member has taken the place of this process, or has returned to it. To add it \
                         anyway, name it and every voter in its -initial-cluster or SRV records";
            return Err(String::from(cause).into());
        }
        Ok(Vacancy::Further { readmits })
    }

    fn is_standby(&self, member: &Member) -> bool {
        needs_manual_promotion(&self.view.store, member.id)
    }
}

fn still_responds(member: &Member) -> Obstacle {
    format!("member {} has this name, and still responds", member.id).into()
}

fn removal(member: &Member) -> String {
    format!("if its machine is gone for good, run: quorate member remove {}", member.id)
}

#[cfg(test)]
mod tests;
