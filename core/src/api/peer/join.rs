//! Admits a process with `-auto-join` as a learner: in place of any member that it was before, as the
//! successor of a silent member, or as a further member. The same route takes the request of a member that
//! has moved.
//!
//! The driver calls [`JoinPolicy::begin`], and follows each [`JoinStep`] until it has a reply.
//!
//! Only the leader admits, because it alone knows whether the old member still runs at an address
//! that its URL no longer leads to. Every admission creates a new member ID, and only its sender is
//! told to use it. So two processes with the same flags never share an ID.

mod vacancy;

use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use crate::api::peer::access::PeerAccess;
use crate::api::peer::secret;
use crate::base::http::{Method, Reply, RequestHead, reply};
use crate::base::tls::Certificate;
use crate::config::Config;
use crate::config::auto_join::SuccessionWaits;
use crate::config::first_start::DEFAULT_CLUSTER_TOKEN;
use crate::interface::{MembersRequest, Request, Response, View};
use crate::peer::join::{
    JoinRequest, MOVE_OBSTACLE_HEADER, OTHER_TOKEN_HEADER, READMITS_HEADER, STANDBY_HEADER,
    STATUS_OWN_REQUEST, SUCCEEDS_HEADER, process_id,
};
use crate::peer::members::CONFIRMED_BY_QUORUM;
use crate::state::cluster::learner::needs_manual_promotion;
use crate::state::cluster::list::InitialCluster;
use vacancy::{Application, Obstacle, Vacancy};

const NO_LEADER: &str = "it has data, but no leader. Start the other members that have data. If a \
    majority has permanently lost its data, restart the member with the newest data once with \
    -force-new-cluster, which discards the writes that it lacks";

const CHANGED: &str = "the members have changed";

/// The settings that decide which processes a member admits. By default, it admits none.
#[derive(Clone, Debug, Default)]
pub struct JoinPolicy {
    /// Set with `-auto-join`.
    token: Option<String>,
    /// See [`Config::stated_token`].
    stated_token: Option<String>,
    process: String,
    requires_certificate: bool,
    checks_certificate_hosts: bool,
    access: PeerAccess,
    founders: InitialCluster,
    waits: SuccessionWaits,
}

/// The next action for a request to [`JOIN_PATH`](crate::peer::join::JOIN_PATH).
#[derive(Debug)]
#[non_exhaustive]
pub struct JoinStep {
    /// The request for the node.
    pub request: Request,
    /// Handles the node's response.
    pub admission: JoinAdmission,
}

/// An authorized request that waits for the node.
#[derive(Debug)]
pub struct JoinAdmission {
    request: JoinRequest,
    is_dry_run: bool,
    /// Whether the replaced member was a learner that only a client may promote.
    stays_learner: bool,
    waits: SuccessionWaits,
    /// Why the sender may succeed no member at another URL.
    bars_succession: Option<&'static str>,
    /// The headers that tell the sender about its place.
    headers: Vec<(&'static str, String)>,
}

impl JoinPolicy {
    /// The policy of a member with this configuration.
    pub fn of(config: &Config) -> Self {
        // A member with data ignores a malformed list.
        let founders = config.given_initial_cluster().and_then(|it| InitialCluster::parse(it).ok());
        Self {
            access: PeerAccess::of(config),
            founders: founders.unwrap_or_default(),
            waits: config.succession_waits(),
            token: config.auto_join_token(),
            stated_token: config.stated_token(),
            process: process_id(&config.entropy),
            requires_certificate: config.security.client.demand || config.security.peer.demand,
            checks_certificate_hosts: config.peer_links.checks_certificate_hosts,
        }
    }

    /// What the flags of the peer port prove about a caller.
    pub const fn access(&self) -> PeerAccess {
        self.access
    }

    /// Authorizes a request. `certificate` is the caller's, if the handshake has verified one.
    ///
    /// # Errors
    /// The reply, if the node need not be asked.
    pub fn begin(
        &self,
        head: &RequestHead,
        certificate: Option<&Certificate>,
        view: &View,
    ) -> Result<JoinStep, Reply> {
        self.begin_with(self.access, head, certificate, view)
    }

    /// Like [`Self::begin`], for a driver that knows more about the `access` than the flags show.
    ///
    /// # Errors
    /// The reply, if the node need not be asked.
    pub fn begin_with(
        &self,
        access: PeerAccess,
        head: &RequestHead,
        certificate: Option<&Certificate>,
        view: &View,
    ) -> Result<JoinStep, Reply> {
        let error = |status, message: &str| reply::text_error(status, format!("{message}\n"));
        let refuse_token = |message| {
            let mut reply = error(403, message);
            let differs = |token| JoinRequest::decode(&head.query, token).is_none();
            if self.stated_token.as_deref().is_some_and(differs) {
                reply.headers.push((OTHER_TOKEN_HEADER, "true".into()));
            }
            reply
        };
        if !matches!(head.method, Method::Get | Method::Post | Method::Put) {
            return Err(reply::method_not_allowed(&[Method::Get, Method::Post, Method::Put]));
        }
        let request = self.token.as_ref().map(|token| JoinRequest::decode(&head.query, token));
        let request = match request {
            _ if JoinRequest::is_from(&head.query, &self.process) => {
                return Err(error(STATUS_OWN_REQUEST, "this URL points to the requesting member"));
            }
            _ if !view.formed => return Err(error(503, "it is starting, or has no data")),
            None => {
                return Err(refuse_token("it runs without -auto-join: restart it with that flag"));
            }
            Some(None) => return Err(refuse_token("it has a different -initial-cluster-token")),
            Some(Some(request)) => request,
        };
        let moves = request.moves.filter(|_| head.method == Method::Put);
        // A member with data can show the peer secret instead.
        let is_member = moves.is_some()
            && secret::required(view).is_some()
            && secret::check(access, head, certificate, view).is_ok();
        // Only its host then tells a member from a client, so no flag turns that check off.
        let may_be_client = access.may_admit_clients(view) && !is_member;
        plant!(AdmitClientCertificate, let may_be_client = false);
        match certificate {
            None if is_member => {}
            None if moves.is_some()
                && (self.requires_certificate || view.auth.enabled || view.users.enabled()) =>
            {
                return Err(error(
                    403,
                    "with auth or client certificates, a move needs a peer certificate",
                ));
            }
            None if self.requires_certificate || view.auth.enabled || view.users.enabled() => {
                return Err(error(
                    403,
                    "with auth or client certificates, -auto-join needs a peer certificate: set \
                     -peer-client-cert-auth on all members, or use 'quorate join'",
                ));
            }
            Some(certificate)
                if (self.checks_certificate_hosts || may_be_client)
                    && !request.urls.iter().all(|url| certificate.is_valid_for(url)) =>
            {
                return Err(error(
                    403,
                    "the peer certificate is not valid for the advertised URLs",
                ));
            }
            Some(_) if may_be_client && !self.is_expected(&request, view) => {
                return Err(error(
                    403,
                    "with auth and one CA for peers and clients, only current and initial members \
                     may join: run 'quorate member add' as root, or set -peer-cert-allowed-cn on \
                     all members",
                ));
            }
            _ => {}
        }
        let cause = match view.leader {
            None => NO_LEADER,
            // Until then, the view may not show that auth is on.
            _ if !view.ready => "it is catching up",
            _ if view.migration().is_some() => "it is migrating from etcd: use 'quorate join'",
            _ => {
                let first = match moves {
                    Some(id) => Request::Move { id, peer_urls: request.urls.clone() },
                    None if head.method == Method::Put => {
                        return Err(error(400, "no member is named"));
                    }
                    None => Request::Progress,
                };
                let admission = JoinAdmission {
                    is_dry_run: head.method == Method::Get,
                    stays_learner: request.is_standby,
                    waits: self.waits,
                    bars_succession: self.bars_succession(may_be_client, view),
                    headers: Vec::new(),
                    request,
                };
                return Ok(JoinStep { request: first, admission });
            }
        };
        Err(members_reply(view, cause))
    }

    /// Why no process may succeed a member at another URL. Only a name, or nothing at all, ties the two.
    fn bars_succession(&self, may_be_client: bool, view: &View) -> Option<&'static str> {
        if self.token.as_deref() == Some(DEFAULT_CLUSTER_TOKEN) {
            Some("-initial-cluster-token is the default")
        } else if may_be_client {
            Some("a client may have such a certificate (see -peer-cert-allowed-cn)")
        } else {
            view.status.runs_old_release.then_some("a member runs a release before 0.10")
        }
    }

    /// Whether the sender has exactly the peer URLs of a member or of a founder. An operator has
    /// chosen those, whereas anyone can claim a name.
    fn is_expected(&self, request: &JoinRequest, view: &View) -> bool {
        let members = view.cluster.iter().map(|member| member.peer_urls.as_slice());
        let founders = self.founders.iter().map(|(_, urls)| urls);
        members.chain(founders).any(|urls| request.has_exactly(urls))
    }
}

impl JoinAdmission {
    /// Continues with the node's response. `view` must be read after the node has responded.
    ///
    /// # Errors
    /// The final reply, also after a success.
    pub fn resume(mut self, response: &Response, view: &View) -> Result<JoinStep, Reply> {
        let reply = |status: &str| members_reply(view, status);
        let request = match response {
            Response::Progress(None) => return Err(reply("it is not the leader")),
            Response::Progress(Some(progress)) => {
                let Self { request, waits, bars_succession, .. } = &self;
                let application =
                    Application { request, view, progress, waits: *waits, bar: *bars_succession };
                let has_made_way =
                    request.former.iter().any(|id| view.cluster.replaced.contains(id));
                let made_way = has_made_way.then(|| (READMITS_HEADER, "true".into()));
                match application.find_vacancy() {
                    Ok(vacancy @ Vacancy::AsSuccessor(_)) => {
                        self.headers.extend(made_way);
                        self.fill(vacancy, view)?
                    }
                    Ok(vacancy) => self.fill(vacancy, view)?,
                    Err(Obstacle { cause, predecessor }) => {
                        let mut reply = reply(&cause);
                        reply
                            .headers
                            .extend(predecessor.map(|id| (SUCCEEDS_HEADER, id.to_string())));
                        reply.headers.extend(made_way);
                        return Err(reply);
                    }
                }
            }
            // A member has made way.
            Response::Members(Ok(None)) => Request::Progress,
            Response::Members(Ok(Some(added))) if view.cluster.members.contains_key(&added.id) => {
                return Err(reply(CONFIRMED_BY_QUORUM));
            }
            Response::Members(Ok(Some(_))) => return Err(reply(CHANGED)),
            Response::Members(Err(failure)) => return Err(reply(&failure.to_string())),
            Response::Move(obstacle) => {
                let mut reply = super::members(view);
                // The cause may quote a response, and a header takes only printable ASCII.
                let printable = |it: &String| it.replace(|c| !matches!(c, ' '..='~'), "?");
                reply
                    .headers
                    .extend(obstacle.iter().map(|it| (MOVE_OBSTACLE_HEADER, printable(it))));
                return Err(reply);
            }
            _ => {
                let mut reply = super::quorum_check_reply(view, response);
                reply.headers.extend(self.stays_learner.then(|| (STANDBY_HEADER, "true".into())));
                reply.headers.append(&mut self.headers);
                return Err(reply);
            }
        };
        Ok(JoinStep { request, admission: self })
    }

    /// The next request that gives the sender this place.
    fn fill(&mut self, vacancy: Vacancy, view: &View) -> Result<Request, Reply> {
        let (old, predecessor, leaving) = match vacancy {
            Vacancy::Further { readmits } => {
                self.headers.extend(readmits.then(|| (READMITS_HEADER, "true".into())));
                (None, None, None)
            }
            Vacancy::AtSameUrl(old) if self.is_dry_run || Some(old) == self.request.replaces => {
                (Some(old), None, Some(old))
            }
            Vacancy::AtSameUrl(_) => return Err(members_reply(view, CHANGED)),
            Vacancy::AsSuccessor(old) => {
                self.headers.push((SUCCEEDS_HEADER, old.to_string()));
                (Some(old), Some(old), view.cluster.successor_of(old))
            }
        };
        if let Some(old) = old {
            self.stays_learner = needs_manual_promotion(&view.store, old);
        }
        let (peer_urls, stays_learner) = (self.request.urls.clone(), self.stays_learner);
        Ok(Request::Members(match (leaving, predecessor) {
            _ if self.is_dry_run => return Ok(Request::Confirm),
            (Some(id), _) => MembersRequest::Remove { id },
            // A mixed cluster would add a voter.
            _ if !view.mode().is_pure() => {
                return Err(members_reply(view, "not all members are known to run Quorate"));
            }
            (None, Some(predecessor)) => {
                MembersRequest::AddSuccessor { peer_urls, predecessor, stays_learner }
            }
            (None, None) if stays_learner => MembersRequest::AddLearner { peer_urls },
            (None, None) => MembersRequest::Add { peer_urls },
        }))
    }
}

fn members_reply(view: &View, status: &str) -> Reply {
    let mut reply = super::members(view);
    reply.headers.push(("X-Quorate-Confirmed", status.into()));
    reply
}

#[cfg(test)]
mod tests {
    use alloc::sync::Arc;

    use super::*;
    use crate::api::v2::fixture::{head, view};
    use crate::base::url::Url;
    use crate::config::Settings;

    const FLAGS: &str = "auto-join=true initial-cluster-token=t peer-cert-file=c peer-key-file=k \
        peer-trusted-ca-file=ca peer-client-cert-auth=true trusted-ca-file=ca \
        initial-cluster=founder=https://192.0.2.1:2380";

    /// Whether a member with auth lets a process with the name of that member ask its node.
    fn admits(flag: &str, urls: &str, certified: &str) -> bool {
        let flags = FLAGS.split(' ').chain([flag]).filter_map(|it| it.split_once('='));
        let settings = flags.fold(Settings::new(), |all, (flag, value)| all.flag(flag, value));
        let policy = JoinPolicy::of(&Config::validate(settings, [0; 32]).unwrap());
        let urls = Url::parse_list(urls).unwrap();
        let query = JoinRequest { name: "n1".into(), urls, ..JoinRequest::default() }.encode("t");
        let addresses = [certified.parse().unwrap()].into();
        let certificate = Certificate { addresses, ..Certificate::default() };
        let mut view = view();
        Arc::make_mut(&mut view.auth).enabled = true;
        policy.begin(&head(Method::Post, &format!("/?{query}")), Some(&certificate), &view).is_ok()
    }

    #[test]
    fn succession_needs_a_token_a_certificate_of_no_client_and_new_releases() {
        let policy =
            |token: &str| JoinPolicy { token: Some(token.into()), ..JoinPolicy::default() };
        let mut view = view();
        assert_eq!(policy("t").bars_succession(false, &view), None);
        assert!(policy(DEFAULT_CLUSTER_TOKEN).bars_succession(false, &view).is_some());
        assert!(policy("t").bars_succession(true, &view).is_some());
        view.status.runs_old_release = true;
        assert!(policy("t").bars_succession(false, &view).is_some());
    }

    #[test]
    fn shared_ca_admits_only_the_hosts_of_members_and_founders() {
        let (member, stranger) = ("http://127.0.0.1:2380", "https://192.0.2.9:2380");
        for (flag, urls, certified, expected) in [
            ("", member, "127.0.0.1", true),
            ("", "https://192.0.2.1:2380", "192.0.2.1", true),
            ("", stranger, "192.0.2.9", false),
            ("", "https://192.0.2.1:2381", "192.0.2.1", false),
            ("", "https://192.0.2.1:2380,https://192.0.2.1:2381", "192.0.2.1", false),
            ("", member, "192.0.2.9", false),
            ("peer-skip-client-san-verification=true", member, "192.0.2.9", false),
            ("peer-cert-allowed-cn=member", stranger, "192.0.2.9", true),
            ("trusted-ca-file=other", stranger, "192.0.2.9", true),
        ] {
            assert_eq!(admits(flag, urls, certified), expected, "{flag} {urls} {certified}");
        }
    }
}
