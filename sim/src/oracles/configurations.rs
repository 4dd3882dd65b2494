//! The Raft configuration after each entry, computed from the committed log alone.
//!
//! The oracles compare members with this history, not with what the members believe. So the rules
//! are implemented here independently: a change takes effect once it is applied, and a change that
//! conflicts with the membership has no effect.

use std::collections::{BTreeMap, BTreeSet};

use quorate_core::base::id::{LogId, MemberId};
use quorate_core::base::url::Url;
use quorate_core::raft::{Entry, EntryKind};
use quorate_core::state::cluster::json::ConfChangeContext;
use quorate_core::state::cluster::record::{VERSION_KEY, member_of_attributes};
use quorate_core::state::entry::conf_change::{ConfChange, ConfChangeKind};
use quorate_core::state::entry::safeguard::SafeguardEntry;
use quorate_core::state::v2::store::{Command, Verb};

/// The maximum number of learners: once all members run Quorate, and in a mixed cluster.
const MAX_LEARNERS: [usize; 2] = [8, 1];

/// The voters and the learners.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Configuration {
    /// Members with a vote.
    pub voters: BTreeSet<MemberId>,
    /// Members that only receive the log.
    pub learners: BTreeSet<MemberId>,
}

/// The configurations of a run.
#[derive(Debug, Default)]
pub struct ConfigHistory {
    /// The index of the last entry that was processed.
    last: u64,
    /// Committed entries that cannot be processed yet, because an earlier one is still unknown.
    out_of_order: BTreeMap<u64, Entry>,
    /// Each configuration, with the index of the entry that made it.
    configs: Vec<(u64, Configuration)>,
    /// The peer URLs of the current members.
    urls: BTreeMap<MemberId, Vec<Url>>,
    /// The removed members, with the index of the entry that removed each.
    removed: BTreeMap<MemberId, u64>,
    /// The entries with which members published their attributes, in order.
    publications: Vec<(u64, MemberId)>,
    /// Whether the log has the nonce entry, which the leader writes once all members run Quorate.
    all_quorate: bool,
    /// Whether the cluster has a version.
    has_version: bool,
    /// The nonce entry, if it came before the cluster version and v3 is not enabled yet.
    nonce_without_v3: Option<LogId>,
}

impl ConfigHistory {
    /// Processes a committed entry. Each entry is reported once.
    pub(super) fn on_commit(&mut self, entry: &Entry) {
        if entry.index != self.last + 1 {
            self.out_of_order.insert(entry.index, entry.clone());
            return;
        }
        self.process(entry);
        while let Some(next) = self.out_of_order.remove(&(self.last + 1)) {
            self.process(&next);
        }
    }

    fn process(&mut self, entry: &Entry) {
        self.last = entry.index;
        match entry.kind {
            EntryKind::Normal => {
                self.has_version =
                    self.has_version || command_with(entry, VERSION_KEY.as_bytes()).is_some();
                if !self.all_quorate && is_nonce_entry(entry) {
                    self.all_quorate = true;
                    self.nonce_without_v3 = (!self.has_version).then(|| entry.id());
                }
                self.nonce_without_v3
                    .take_if(|_| enables_v3(entry) || SafeguardEntry::from_entry(entry).is_some());
                // A publication has no effect if its member is not in the cluster.
                let member = published_member(entry).filter(|member| self.contains(*member));
                self.publications.extend(member.map(|member| (entry.index, member)));
            }
            EntryKind::ConfChange => {
                let Ok(change) = ConfChange::decode(entry.data.clone()) else { return };
                let mut config =
                    self.configs.last().map(|(_, last)| last.clone()).unwrap_or_default();
                if self.apply_change(&change, &mut config, entry.index) {
                    self.configs.push((entry.index, config));
                }
            }
        }
    }

    /// Applies a change. Returns whether it changed the voters or learners.
    fn apply_change(
        &mut self,
        change: &ConfChange,
        config: &mut Configuration,
        index: u64,
    ) -> bool {
        let id = change.node;
        if self.removed.contains_key(&id) {
            return false;
        }
        let Some((urls, promote)) = context(change) else { return false };
        match change.kind {
            ConfChangeKind::RemoveNode => {
                let removed = config.voters.remove(&id) || config.learners.remove(&id);
                if removed {
                    self.urls.remove(&id);
                    self.removed.insert(id, index);
                }
                removed
            }
            ConfChangeKind::UpdateNode => {
                if self.urls.contains_key(&id) && !self.is_url_taken(id, &urls) {
                    self.urls.insert(id, urls);
                }
                false
            }
            _ if promote => config.learners.remove(&id) && config.voters.insert(id),
            _ if self.urls.contains_key(&id) || self.is_url_taken(id, &urls) => false,
            ConfChangeKind::AddNode if !self.all_quorate => {
                self.urls.insert(id, urls);
                config.voters.insert(id)
            }
            ConfChangeKind::AddNode | ConfChangeKind::AddLearner => {
                let fits = config.learners.len() < MAX_LEARNERS[usize::from(!self.all_quorate)];
                if fits {
                    self.urls.insert(id, urls);
                    config.learners.insert(id);
                }
                fits
            }
        }
    }

    /// Whether another member has one of these URLs.
    fn is_url_taken(&self, id: MemberId, urls: &[Url]) -> bool {
        let mut others = self.urls.iter().filter(|(other, _)| **other != id);
        others.any(|(_, theirs)| theirs.iter().any(|url| urls.contains(url)))
    }

    /// The configuration of a member that has applied everything up to `index`, if known.
    pub fn at(&self, index: u64) -> Option<&Configuration> {
        if index > self.last {
            return None;
        }
        self.configs.iter().rev().find(|(from, _)| *from <= index).map(|(_, config)| config)
    }

    /// The latest committed configuration, if known.
    pub fn latest(&self) -> Option<&Configuration> {
        self.configs.last().filter(|_| self.out_of_order.is_empty()).map(|(_, config)| config)
    }

    /// The number of voters before and after each effective change. Leaves out the first `listed`
    /// entries, with which every log of the cluster begins.
    pub fn voter_counts(&self, listed: u64) -> impl Iterator<Item = [usize; 2]> {
        let count = |(_, config): &(u64, Configuration)| config.voters.len();
        let later = self.configs.windows(2).filter(move |configs| configs[1].0 > listed);
        later.map(move |configs| [count(&configs[0]), count(&configs[1])])
    }

    /// The members of the latest committed configuration, with their peer URLs.
    pub fn members(&self) -> impl Iterator<Item = (MemberId, &[Url])> {
        self.urls.iter().map(|(id, urls)| (*id, urls.as_slice()))
    }

    /// Whether a member is in the latest committed configuration.
    pub fn contains(&self, member: MemberId) -> bool {
        self.urls.contains_key(&member)
    }

    /// Whether a member is a voter in the latest committed configuration.
    pub fn is_voter(&self, member: MemberId) -> bool {
        self.configs.last().is_some_and(|(_, config)| config.voters.contains(&member))
    }

    /// The voters just after the removal of a voter.
    pub(crate) fn voters_after_removal(&self, member: MemberId) -> Option<&BTreeSet<MemberId>> {
        let index = *self.removed.get(&member)?;
        self.at(index - 1).filter(|before| before.voters.contains(&member))?;
        Some(&self.at(index)?.voters)
    }

    /// Whether the removal of a member is committed.
    pub fn was_removed(&self, member: MemberId) -> bool {
        self.removed.contains_key(&member)
    }

    /// The last entry up to `index` with which a member published its name and client URLs; 0 if
    /// there is none, and `None` if that is unknown.
    pub fn publication(&self, member: MemberId, index: u64) -> Option<u64> {
        let of_member = |(at, of): &&(u64, MemberId)| *of == member && *at <= index;
        let last = self.publications.iter().rev().find(of_member);
        self.out_of_order.is_empty().then_some(last.map_or(0, |(at, _)| *at))
    }

    /// The entry with which the first leader wrote the nonce, as long as v3 is not enabled.
    pub const fn nonce_without_v3(&self) -> Option<LogId> {
        self.nonce_without_v3
    }

    /// Whether the log says that all members run Quorate. Then new members start as learners.
    pub const fn all_quorate(&self) -> bool {
        self.all_quorate
    }
}

fn is_nonce_entry(entry: &Entry) -> bool {
    command_with(entry, b"QUORATE").is_some_and(|command| {
        command.verb == Verb::Quorate && SafeguardEntry::from_command(&command).is_none()
    })
}

fn enables_v3(entry: &Entry) -> bool {
    command_with(entry, b"QUORATE").is_some_and(|command| command.path == "v3")
}

/// The member whose name and client URLs the entry publishes.
fn published_member(entry: &Entry) -> Option<MemberId> {
    let command = command_with(entry, b"/attributes")?;
    member_of_attributes(&command.path).filter(|_| command.verb == Verb::Put)
}

/// Decodes the command of an entry that contains `text`. The search avoids decoding most entries.
fn command_with(entry: &Entry, text: &[u8]) -> Option<Command> {
    let contains_text = entry.data.windows(text.len()).any(|window| window == text);
    contains_text.then(|| Command::decode(&entry.data).ok()).flatten()
}

/// The URLs in a change, and whether it promotes a learner. `None` if the context is invalid.
fn context(change: &ConfChange) -> Option<(Vec<Url>, bool)> {
    if change.context.is_empty() {
        return Some((Vec::new(), false));
    }
    let ConfChangeContext { member, promote } = ConfChangeContext::decode(&change.context).ok()?;
    (member.id == change.node).then_some((member.peer_urls, promote))
}

#[cfg(test)]
mod tests {
    use quorate_core::base::member::Member;
    use quorate_core::state::cluster::record::attributes_path;

    use super::*;

    #[derive(Default)]
    struct Log {
        history: ConfigHistory,
        index: u64,
        /// Whether the next entries are withheld from the history.
        withholds: bool,
        withheld: Vec<Entry>,
    }

    impl Log {
        fn push(&mut self, kind: EntryKind, data: bytes::Bytes) {
            self.index += 1;
            let entry = Entry { term: 1, index: self.index, kind, data };
            if self.withholds {
                self.withheld.push(entry);
            } else {
                self.history.on_commit(&entry);
            }
        }

        fn change(&mut self, kind: ConfChangeKind, node: u64, url: &str, promote: bool) {
            let peer_urls = Url::parse(url).into_iter().collect();
            let id = MemberId(node);
            let name = String::new();
            let member = Member { id, name, peer_urls, client_urls: Vec::new(), learner: false };
            let context = match kind {
                ConfChangeKind::RemoveNode => String::new(),
                _ => ConfChangeContext { member, promote }.encode(),
            };
            let change = ConfChange { id: 1, kind, node: id, context: context.into() };
            self.push(EntryKind::ConfChange, change.encode());
        }

        fn latest(&self) -> (Vec<u64>, Vec<u64>) {
            let config = self.history.latest().expect("a configuration");
            let numbers = |ids: &BTreeSet<MemberId>| ids.iter().map(|id| id.0).collect();
            (numbers(&config.voters), numbers(&config.learners))
        }
    }

    #[test]
    fn late_entry_delays_only_later_configurations() {
        use ConfChangeKind::AddNode;
        let mut log = Log::default();
        log.change(AddNode, 1, "http://a:1", false);
        log.withholds = true;
        log.change(AddNode, 2, "http://b:1", false);
        log.withholds = false;
        log.change(AddNode, 3, "http://c:1", false);
        assert_eq!(log.history.at(1).map(|config| config.voters.len()), Some(1));
        assert!(log.history.at(2).is_none() && log.history.at(3).is_none());
        assert_eq!(log.history.latest(), None);
        let withheld = std::mem::take(&mut log.withheld);
        for entry in &withheld {
            log.history.on_commit(entry);
        }
        assert_eq!(log.latest(), (vec![1, 2, 3], vec![]));
    }

    #[test]
    fn valid_changes_apply_and_conflicting_ones_are_ignored() {
        use ConfChangeKind::{AddLearner, AddNode, RemoveNode, UpdateNode};
        let mut log = Log::default();
        log.change(AddNode, 1, "http://a:1", false);
        log.change(AddLearner, 2, "http://b:1", false);
        log.change(AddLearner, 3, "http://c:1", false);
        assert_eq!(log.latest(), (vec![1], vec![2]), "a mixed cluster allows only one learner");
        let request = Command::new(Verb::Quorate, "nonce");
        log.push(EntryKind::Normal, request.encode());
        log.change(AddLearner, 3, "http://a:1", false);
        assert_eq!(log.latest(), (vec![1], vec![2]), "the URL is taken");
        log.change(AddLearner, 3, "http://c:1", false);
        log.change(AddNode, 2, "http://b:1", false);
        assert_eq!(log.latest(), (vec![1], vec![2, 3]), "member 2 exists already");
        log.change(AddNode, 2, "", true);
        log.change(AddNode, 2, "", true);
        assert_eq!(log.latest(), (vec![1, 2], vec![3]));
        log.change(AddNode, 4, "http://f:1", false);
        assert_eq!(log.latest(), (vec![1, 2], vec![3, 4]), "new members now start as learners");
        log.change(RemoveNode, 4, "", false);
        log.change(UpdateNode, 3, "http://d:1", false);
        log.change(RemoveNode, 1, "", false);
        log.change(AddNode, 1, "http://e:1", false);
        assert_eq!(log.latest(), (vec![2], vec![3]), "a removed member never comes back");
        assert!(log.history.was_removed(MemberId(1)) && log.history.all_quorate());
        let urls: Vec<&str> =
            log.history.members().flat_map(|(_, urls)| urls).map(Url::as_str).collect();
        assert_eq!(urls, ["http://b:1", "http://d:1"]);
        let counts: Vec<[usize; 2]> = log.history.voter_counts(0).collect();
        assert_eq!(counts[counts.len() - 4..], [[1, 2], [2, 2], [2, 2], [2, 1]]);
        let before = log.history.at(2).expect("known");
        assert!(before.voters.contains(&MemberId(1)) && before.learners.contains(&MemberId(2)));
    }

    #[test]
    fn publication_counts_only_after_the_member_is_added() {
        let mut log = Log::default();
        let publish = |log: &mut Log, id| {
            let command = Command::new(Verb::Put, attributes_path(MemberId(id)));
            log.push(EntryKind::Normal, command.encode());
        };
        publish(&mut log, 1);
        log.change(ConfChangeKind::AddNode, 1, "http://a:1", false);
        let newest = |log: &Log, id, index| log.history.publication(MemberId(id), index);
        assert_eq!(newest(&log, 1, 9), Some(0), "member 1 published before it was added");
        publish(&mut log, 1);
        publish(&mut log, 1);
        assert_eq!([2, 3, 4, 9].map(|at| newest(&log, 1, at)), [0, 3, 4, 4].map(Some));
        assert_eq!(newest(&log, 2, 9), Some(0));
        log.index += 1;
        publish(&mut log, 1);
        assert_eq!(newest(&log, 1, 9), None, "an entry was never seen");
    }
}
