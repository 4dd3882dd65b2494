//! Applies the flags that disable parts of the client API, and reports unprotected access.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::Route;
use super::v2::KEYS_DIR;
use super::v2::error::{V2Code, V2Error};
use crate::base::http::{Method, Reply, reply};
use crate::config::environment::PASSWORD_VARIABLE;
use crate::config::{Exposure, V2Keys};
use crate::interface::View;
use crate::interface::condition::OpenAccess;
use crate::state::v2::auth::Access;

impl Exposure {
    /// Returns `route`, or a 404 as in etcd if a flag disables it.
    pub fn filter(&self, route: Route) -> Route {
        let cause = match route {
            Route::Keys(_) if self.v2_keys == V2Keys::Off => {
                "the v2 keys are turned off by -enable-v2=false or -v2-deprecation"
            }
            Route::V3(_) if !self.gateway => {
                "the JSON gateway is turned off by -enable-grpc-gateway=false; use gRPC"
            }
            route => return route,
        };
        turned_off(cause)
    }

    /// Returns the permission that a v2 key request needs. If v3 auth is on and no v2 keys exist,
    /// only root may start using v2: the operator does not expect a second, unprotected API.
    pub fn required_access<'a>(&self, view: &View, access: Access<'a>) -> Access<'a> {
        let is_closed = self.is_v2_unprotected(view) && !view.store.has_children(KEYS_DIR);
        if is_closed { Access::Root } else { access }
    }

    /// Lists the settings that admit more clients than the operator may expect.
    pub fn openings(&self, view: &View) -> Vec<OpenAccess> {
        let certificates = self.optional_certificates.iter().map(|prefix| OpenAccess {
            what: format!("has -{prefix}trusted-ca-file, but does not require client certificates"),
            remedy: format!("set -{prefix}client-cert-auth, or remove -{prefix}trusted-ca-file"),
        });
        let is_open = self.is_v2_unprotected(view) && view.store.has_children(KEYS_DIR);
        let v2 = is_open.then(|| OpenAccess {
            what: String::from("serves the v2 keys without a login, although v3 has auth on"),
            remedy: String::from(
                "turn on auth for the v2 API, or set -enable-v2=false; -enable-v2 accepts this",
            ),
        });
        let password = (self.has_password_variable && !view.users.enabled()).then(|| OpenAccess {
            what: format!("ignores {PASSWORD_VARIABLE}, and serves all keys without a login"),
            remedy: String::from("write the password to a file, and set -root-password-file"),
        });
        certificates.chain(v2).chain(password).collect()
    }

    fn is_v2_unprotected(&self, view: &View) -> bool {
        self.v2_keys == V2Keys::Default && view.users.enabled() && !view.auth.enabled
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
    cause.map_or(route, turned_off)
}

fn turned_off(cause: &str) -> Route {
    Route::Reply(reply::text(404, format!("404 page not found\nhint: {cause}\n")))
}

/// The reply to a v2 key request that [`Exposure::required_access`] restricts to root, if the
/// client is not root.
pub fn v2_keys_closed(view: &View) -> Reply {
    let cause = "Insufficient credentials: the v3 API has auth on, and this cluster has no v2 \
                 keys; start the members with -enable-v2 to serve them without a login";
    V2Error::new(V2Code::Unauthorized, cause).reply(view.cluster_id)
}
