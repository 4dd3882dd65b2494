//! Serves the promotions of learners that followers forward to the leader.

use quorate_core::api::peer::promotion::PromotionQuery;
use quorate_core::api::v3::caller::Credentials;
use quorate_core::base::http::{Reply, RequestHead};
use quorate_core::interface::v3::NodeRequest;
use quorate_core::interface::{Request, Response};
use quorate_core::state::v3::auth::jwt::UnverifiedJwt;

use super::handle::PeerContext;
use super::replies::not_found;
use crate::platform::Platform;
use crate::shared::Shared;

pub(super) async fn handle<P: Platform>(
    context: &PeerContext<P>,
    head: &RequestHead,
) -> Result<Reply, Reply> {
    let Shared { published, node, options, .. } = &context.shared;
    let view = || published.view().ok_or_else(not_found);
    let query = PromotionQuery::read(head, &*view()?)?;
    let mut response = node.request(None, Request::V3(Box::new(NodeRequest::Latest))).await;
    if !matches!(response, Response::Failed(_)) {
        let token = query.token();
        let claims = token.zip(options.signer.as_ref()).and_then(|(token, signer)| {
            let jwt = UnverifiedJwt::read(token, signer.terms().algorithm)?;
            signer.verifies(jwt.signed.as_bytes(), &jwt.signature).then(|| jwt.claims())?
        });
        let credentials = Credentials { token, signed: claims.as_ref(), ..Credentials::default() };
        let view = view()?;
        let identified =
            credentials.identify(&view, context.platform.now(), options.v3.session_ttl);
        let request = query.node_request(&identified.caller, &view)?;
        response = node.request(None, request).await;
    }
    Ok(query.reply(&response, &*view()?))
}
