//! Serves the request that finishes a migration from etcd.

use quorate_core::api::migration::{self, BODY_LIMIT};
use quorate_core::api::readiness::CallNeeds;
use quorate_core::base::http::{Reply, RequestHead};
use quorate_core::state::v2::auth::Access;

use super::ClientPort;
use crate::http::Incoming;
use crate::platform::{ConnectInfo, Platform};

impl<P: Platform> ClientPort<P> {
    /// Handles `/quorate/migration/finish`. It needs root in each API that has auth on.
    pub(super) async fn handle_finish(
        &self,
        head: &RequestHead,
        caller: &ConnectInfo,
        body: &mut Incoming<'_>,
    ) -> Result<Reply, Reply> {
        migration::admit_finish(head)?;
        let view = self.await_v2(CallNeeds::V2_STATE, head).await?;
        if !self.has_access(head, caller, &view, Access::Root).await?
            || !self.is_v3_root(head, caller, &view).await?
        {
            return Err(migration::unauthorized());
        }
        let body = self.read_body(body, BODY_LIMIT).await?;
        let response = self.send_to_node(migration::parse_finish(&body, &view)?).await;
        Ok(migration::finish_reply(&response, &*self.wait_for_view(|_| true).await?))
    }
}
