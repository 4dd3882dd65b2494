//! Interns the member states, messages and transitions of the model checker.
//!
//! Most states of a cluster combine the same few states of its members. Each member state is kept
//! once, and the result of each input is computed once. So a state of the cluster is only a few
//! numbers.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Mutex, MutexGuard, PoisonError, RwLock};

use quorate_core::base::id::MemberId;
use quorate_core::raft::{MemberChange, Message};

use crate::model::invariant::{NO_PANIC, Violated};
use crate::model::member::{Input, Member};
use crate::model::scope::Scope;
use crate::model::slots::Slots;

/// The interned ID of a member state, a message or a transition.
pub(crate) type InternId = u32;

/// An input, with numbers in place of messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum InputKey {
    /// See [`Input::Deliver`].
    Deliver(InternId),
    /// See [`Input::Tick`].
    Tick,
    /// See [`Input::Campaign`].
    Campaign,
    /// See [`Input::Propose`].
    Propose(u8),
    /// See [`Input::Change`].
    Change,
    /// See [`Input::Sync`].
    Sync,
    /// See [`Input::Crash`].
    Crash,
}

/// The result of an input for a member.
#[derive(Debug)]
pub(crate) struct Transition {
    /// The member afterwards.
    pub(crate) member: InternId,
    /// The messages that were sent.
    pub(crate) sent: Vec<(MemberId, InternId)>,
    /// See [`Outcome::commits`](crate::model::member::Outcome::commits).
    pub(crate) commits: Vec<(u64, BTreeSet<MemberId>)>,
    /// The single-member invariant that this transition violated, if any.
    pub(crate) violation: Option<Violated>,
}

/// Items that were seen, each with a number.
#[derive(Debug)]
struct Interner<T> {
    keys: Mutex<BTreeMap<u64, InternId>>,
    items: Slots<T>,
}

impl<T: Hash> Interner<T> {
    fn new() -> Self {
        Self { keys: Mutex::default(), items: Slots::new() }
    }

    /// Returns the ID of an item. Items with the same digest count as equal. With 64 bits and a
    /// million items, the probability of any collision is one in ten million.
    fn intern(&self, item: T) -> InternId {
        let mut keys = lock(&self.keys);
        let next = InternId::try_from(keys.len()).expect("fewer than 2^32 items are interned");
        *keys.entry(digest(&item)).or_insert_with(|| {
            self.items.put(next, item);
            next
        })
    }
}

/// No thread panics while it holds a lock here. Even then, the map would be intact.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// A digest, the same in every process.
pub(crate) fn digest(item: &impl Hash) -> u64 {
    let mut digest = DefaultHasher::new();
    item.hash(&mut digest);
    digest.finish()
}

/// All members, messages and transitions that were seen.
#[derive(Debug)]
pub(crate) struct Table {
    members: Interner<Member>,
    messages: Interner<Message>,
    cache: RwLock<BTreeMap<(InternId, InputKey), InternId>>,
    transitions: Slots<Transition>,
}

impl Table {
    /// An empty table.
    pub(crate) fn new() -> Self {
        Self {
            members: Interner::new(),
            messages: Interner::new(),
            cache: RwLock::default(),
            transitions: Slots::new(),
        }
    }

    /// The interned ID of a member state.
    pub(crate) fn add(&self, member: Member) -> InternId {
        self.members.intern(member)
    }

    /// The member with this number.
    pub(crate) fn member(&self, key: InternId) -> &Member {
        self.members.items.get(key)
    }

    /// The message with this number.
    pub(crate) fn message(&self, key: InternId) -> &Message {
        self.messages.items.get(key)
    }

    /// How many different member states were seen.
    pub(crate) fn member_count(&self) -> usize {
        lock(&self.members.keys).len()
    }

    /// The result of an input for a member.
    pub(crate) fn transition(
        &self,
        member: InternId,
        input: InputKey,
        scope: &Scope,
    ) -> &Transition {
        let at = (member, input);
        let cached = self.cache.read().unwrap_or_else(PoisonError::into_inner).get(&at).copied();
        let key = cached.unwrap_or_else(|| {
            let transition = self.compute(member, input, scope);
            let mut cache = self.cache.write().unwrap_or_else(PoisonError::into_inner);
            let next = InternId::try_from(cache.len()).expect("fewer than 2^32 items are interned");
            *cache.entry(at).or_insert_with(|| {
                self.transitions.put(next, transition);
                next
            })
        });
        self.transitions.get(key)
    }

    fn compute(&self, member: InternId, input: InputKey, scope: &Scope) -> Transition {
        let input = match input {
            InputKey::Deliver(key) => Input::Deliver(self.message(key).clone()),
            InputKey::Tick => Input::Tick,
            InputKey::Campaign => Input::Campaign,
            InputKey::Propose(number) => Input::Propose(number),
            InputKey::Change => Input::Change(change(scope)),
            InputKey::Sync => Input::Sync,
            InputKey::Crash => Input::Crash,
        };
        let before = self.member(member);
        match catch_unwind(AssertUnwindSafe(|| before.step(input, scope))) {
            Ok(outcome) => Transition {
                member: self.add(outcome.member),
                sent: outcome.sent.into_iter().map(|m| (m.to, self.messages.intern(m))).collect(),
                commits: outcome.commits,
                violation: outcome.violation,
            },
            Err(panic) => {
                let text = panic.downcast_ref::<&str>().map(|s| (*s).to_owned());
                let message = panic.downcast_ref::<String>().cloned().or(text);
                let violation = Some((NO_PANIC, message.unwrap_or_default()));
                Transition { member, sent: Vec::new(), commits: Vec::new(), violation }
            }
        }
    }
}

fn change(scope: &Scope) -> MemberChange {
    scope.change.expect("a change is proposed only where the scope has one")
}
