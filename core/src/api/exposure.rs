//! Applies the flags that disable parts of the client API, or restrict them to root.

use alloc::format;

use super::Route;
use super::v2::error::{V2Code, V2Error};
use crate::base::http::{Method, Reply, reply};
use crate::config::{Exposure, V2Keys};
use crate::interface::View;
use crate::state::v2::auth::{Access, Auth};
use crate::state::v3::auth::UsersImage;

impl Exposure {
    /// Returns `route`, or a 404 as in etcd if a flag disables it.
    pub fn filter(&self, route: Route) -> Route {
        self.refusal(&route).map_or(route, Route::Reply)
    }

    /// The 404 if a flag disables `route`. A proxy applies its own flags with this.
    pub fn refusal(&self, route: &Route) -> Option<Reply> {
        let cause = match route {
            Route::Keys(_) if self.v2_keys == V2Keys::Off => {
                "the v2 keys are turned off by -enable-v2=false or -v2-deprecation"
            }
            Route::V3(_) if !self.gateway => {
                "the JSON gateway is turned off by -enable-grpc-gateway=false; use gRPC"
            }
            _ => return None,
        };
        Some(turned_off(cause))
    }

    /// Returns the permission that a v2 key request needs. If only v3 has auth on, that is root:
    /// the operator does not expect a second, unprotected API.
    pub fn required_access<'a>(&self, view: &View, access: Access<'a>) -> Access<'a> {
        if self.closes_v2_keys(&view.auth, &view.users) { Access::Root } else { access }
    }

    pub(crate) fn closes_v2_keys(&self, v2: &Auth, v3: &UsersImage) -> bool {
        self.v2_keys == V2Keys::Default && v3.enabled() && !v2.enabled
    }
}

/// Returns `route`, or a 404 if it uses the v2 API and the migration from etcd forbids that.
pub fn filter_during_migration(route: Route, method: Method, view: &View) -> Route {
    let uses_v2 = match route {
        Route::Keys(_) => true,
        Route::Auth(_) => method != Method::Get,
        _ => false,
    };
    let cause = view.migration().and_then(|status| status.v2_refusal).filter(|_| uses_v2);
    cause.map(turned_off).map_or(route, Route::Reply)
}

fn turned_off(cause: &str) -> Reply {
    reply::text(404, format!("404 page not found\nhint: {cause}\n"))
}

/// The reply to a v2 key request that [`Exposure::required_access`] restricts to root, if the
/// client is not root.
pub fn v2_keys_closed(view: &View) -> Reply {
    let cause = "Insufficient credentials: the v3 API has auth on, so the v2 keys need its \
                 root. Enable auth for the v2 API too, or start the members with -enable-v2 to \
                 serve the v2 keys without a login";
    V2Error::new(V2Code::Unauthorized, cause).reply(view.cluster_id)
}
