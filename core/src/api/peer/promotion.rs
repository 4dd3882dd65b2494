//! `POST /members/promote/ID`: promotions that followers forward to the leader, as etcd does.
//!
//! The resource exists only while the cluster is migrating from etcd. The driver calls
//! [`PromotionQuery::read`], waits for an up-to-date view, identifies the caller by its token, sends
//! [`PromotionQuery::node_request`], and responds with [`PromotionQuery::reply`].

use alloc::format;

use crate::api::v3::Caller;
use crate::api::v3::caller::strip_bearer;
use crate::base::http::{Method, Reply, RequestHead, reply};
use crate::base::id::MemberId;
use crate::base::json::JsonWriter;
use crate::interface::response::failure_message;
use crate::interface::{MembersRequest, Request, Response, View};
use crate::peer::members::{PROMOTE_PREFIX, UNKNOWN_MEMBER};

/// etcd's followers recognize these two refusals by their text.
const NOT_A_LEARNER: &str = "membership: can only promote a learner member";
const NOT_READY: &str =
    "etcdserver: can only promote a learner member which is in sync with leader";

/// A promotion that another member has forwarded.
#[derive(Clone, Copy)]
pub struct PromotionQuery<'a> {
    learner: MemberId,
    token: Option<&'a str>,
}

impl core::fmt::Debug for PromotionQuery<'_> {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.debug_struct("PromotionQuery").field("learner", &self.learner).finish_non_exhaustive()
    }
}

impl<'a> PromotionQuery<'a> {
    /// Parses a request for a path below [`PROMOTE_PREFIX`].
    ///
    /// # Errors
    /// The reply to a malformed request, or if the cluster is not migrating.
    pub fn read(head: &'a RequestHead, view: &View) -> Result<Self, Reply> {
        if view.migration().is_none() {
            return Err(reply::not_found());
        }
        let id = head.path.strip_prefix(PROMOTE_PREFIX).ok_or_else(reply::not_found)?;
        if head.method != Method::Post {
            return Err(reply::method_not_allowed(&[Method::Post]));
        }
        let learner = MemberId(id.parse().map_err(|_| refusal(404, UNKNOWN_MEMBER))?);
        Ok(Self { learner, token: head.header("authorization").map(strip_bearer) })
    }

    /// The token of the client that has asked the follower.
    pub const fn token(self) -> Option<&'a str> {
        self.token
    }

    /// Returns the request for the node. `view` must include all acknowledged changes.
    ///
    /// # Errors
    /// The reply if this member does not lead, the caller is not root, or there is no such learner.
    pub fn node_request(self, caller: &Caller, view: &View) -> Result<Request, Reply> {
        if view.leader != view.member {
            return Err(refusal(503, "etcdserver: not leader"));
        }
        if let Err(error) = caller.may_administer_v3(view) {
            return Err(refusal(401, &format!("{error}")));
        }
        match view.cluster.members.get(&self.learner) {
            None => Err(refusal(404, UNKNOWN_MEMBER)),
            Some(member) if !member.learner => Err(refusal(412, NOT_A_LEARNER)),
            Some(_) => Ok(Request::Members(MembersRequest::Promote { id: self.learner })),
        }
    }

    /// Renders the outcome. `view` must be read after the node has responded.
    pub fn reply(self, response: &Response, view: &View) -> Reply {
        match (response, view.cluster.members.get(&self.learner)) {
            (Response::Failed(failure), _) => refusal(503, failure_message(failure)),
            (_, None) => refusal(404, UNKNOWN_MEMBER),
            (_, Some(member)) if member.learner => refusal(412, NOT_READY),
            (_, Some(_)) => {
                let mut body = JsonWriter::default();
                body.array(view.cluster.iter(), super::write_member);
                reply::with_cluster(reply::json(200, body.finish_line()), view.cluster_id)
            }
        }
    }
}

fn refusal(status: u16, message: &str) -> Reply {
    reply::text_error(status, format!("{message}\n"))
}
