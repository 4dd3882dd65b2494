//! The `peer_secret` oracle: while auth is on, the peer ports close, and stay closed to strangers. No
//! member is locked out by that, and no stranger gets the secret or takes it from a member.

use std::collections::{BTreeMap, BTreeSet};

use quorate_core::api::peer::access::PeerAccess;
use quorate_core::api::peer::secret;
use quorate_core::base::http::{Method, RequestHead};
use quorate_core::base::id::MemberId;
use quorate_core::base::peer_secret::{SecretHash, SecretRecord};
use quorate_core::interface::View;

use super::Violation;

const NAME: &str = "peer_secret";

/// No member has this ID.
const STRANGER: MemberId = MemberId(1);

#[derive(Debug, Default)]
pub(super) struct PeerSecrets {
    /// The members that had started when the first view had a record that was not enforced.
    early_members: Option<BTreeSet<MemberId>>,
    /// Each member, with each secret that it has ever held.
    holders: Vec<(MemberId, SecretHash)>,
    /// The processes that hold the enforced secret, by their hosts.
    has_secret: BTreeSet<usize>,
    /// The booting processes by their hosts, and whether each has held the secret that its roster requires.
    booting: BTreeMap<usize, bool>,
    /// Whether a view has had an enforced record.
    pub(super) was_enforced: bool,
}

fn has_auth(view: &View) -> bool {
    view.auth.enabled || view.users.enabled()
}

impl PeerSecrets {
    pub(super) fn on_start(&mut self, node: usize) {
        self.has_secret.remove(&node);
        self.booting.insert(node, false);
    }

    pub(super) fn on_booted(&mut self, node: usize) {
        self.booting.remove(&node);
    }

    /// A running member returns to its saved secret after a wrong loan, but a booting one does not. It
    /// needs the secret to fetch the records for a repair.
    fn check_boot(&mut self, node: usize, view: &View) -> Result<(), Violation> {
        let Some((has_held, required)) = self.booting.get_mut(&node).zip(secret::required(view))
        else {
            return Ok(());
        };
        let holds = secret::held(view).is_some_and(|held| held.hash() == required);
        if std::mem::replace(has_held, holds) && !holds {
            let detail = "has given up the secret for a wrong one while it boots".to_owned();
            return Err(Violation::safety(NAME, node, detail));
        }
        Ok(())
    }

    pub(super) fn on_publish(&mut self, node: usize, view: &View) -> Result<(), Violation> {
        self.check_boot(node, view)?;
        let held = secret::held(view).map(|secret| secret.hash());
        if let Some(holder) = view.member.zip(held).filter(|it| !self.holders.contains(it)) {
            self.holders.push(holder);
        }
        let record = view.store.safeguards().peer_secret;
        if record.is_none() && has_auth(view) {
            let started =
                view.cluster.iter().filter(|it| !it.client_urls.is_empty()).map(|it| it.id);
            self.early_members.get_or_insert_with(|| started.collect());
        }
        let Some(SecretRecord { hash, is_enforced: true }) = record else { return Ok(()) };
        let fail =
            |detail: &str| Err(Violation::safety(NAME, node, detail.to_owned()).at(view.applied));
        if !std::mem::replace(&mut self.was_enforced, true) {
            let early = self.early_members.iter().flatten();
            let early = Vec::from_iter(early.filter(|id| view.cluster.members.contains_key(id)));
            // The only member that has started may crash before it has saved the secret. That locks no
            // peer out, and it draws another.
            if early.len() > 1
                && let Some(id) = early.iter().find(|id| !self.holders.contains(&(***id, hash)))
            {
                return fail(&format!("enforces a secret that member {id} has never had"));
            }
        }
        if secret::header_for(view, STRANGER, None).is_some() {
            return fail("would send the secret to a caller that has only claimed to be a member");
        }
        if !view.ready || hash == SecretHash::REVOKED {
            return Ok(());
        }
        if held == Some(hash) {
            self.has_secret.insert(node);
        } else if self.has_secret.contains(&node) {
            return fail("has given up the secret for a wrong one");
        }
        let head = RequestHead {
            method: Method::Get,
            path: String::new(),
            query: String::new(),
            headers: Vec::new(),
        };
        let is_listed = view.member.is_some_and(|id| view.cluster.members.contains_key(&id));
        if is_listed
            && has_auth(view)
            && secret::check(PeerAccess::default(), &head, None, view).is_ok()
        {
            return fail("admits a caller without the secret");
        }
        Ok(())
    }
}

/// Describes a peer port that is still open, although all `healthy` members are in this view.
/// Members with certificates of their own need no secret.
pub(crate) fn open_peer_port(view: &View, healthy: usize) -> Option<String> {
    let is_due =
        has_auth(view) && view.cluster.nonce.is_some() && view.cluster.members.len() == healthy;
    (is_due && secret::required(view).is_none())
        .then(|| "auth is on, but the peer secret is not enforced".to_owned())
}
