//! The rules that keep a client's password off connections without TLS.

use alloc::format;
use alloc::string::String;

use crate::base::error::Refusal;
use crate::base::server_url::ServerUrl;
use crate::base::url::{Scheme, is_socket_path};

fn server(url: &str) -> Option<ServerUrl> {
    Some(ServerUrl::parse(url).ok()?.0)
}

/// Whether the network can read what is sent to `url`.
fn is_cleartext(url: &str) -> bool {
    server(url).is_some_and(|it| it.scheme == Scheme::Http && !is_socket_path(&it.host))
}

/// Whether a member's `advertised` URL lacks TLS, although all `given` endpoints have it. The user
/// has then never agreed to a connection in clear.
pub fn is_downgrade(given: &[String], advertised: &str) -> bool {
    let has_tls = |url: &String| server(url).is_some_and(|it| it.scheme == Scheme::Https);
    given.iter().all(has_tls) && is_cleartext(advertised)
}

/// Checks `endpoints` that were given beside the flag `ca_flag`. Only flags contradict each other:
/// a variable may have been exported for another cluster.
///
/// # Errors
/// A password, of the user or in an endpoint, would be sent in clear.
pub fn check_endpoints_beside_ca(
    ca_flag: &str,
    endpoints: &str,
    has_user: bool,
) -> Result<(), Refusal> {
    // The list is not parsed, because a password may have a comma.
    let has_http = endpoints.to_ascii_lowercase().contains("http://");
    if !has_http || !has_user && !endpoints.contains('@') {
        return Ok(());
    }
    Err(Refusal::new(format!(
        "{ca_flag} asks for TLS, but --endpoints has an http:// URL, which would get the password \
         in clear"
    ))
    .hint("use https:// in --endpoints")
    .hint(format!("if the cluster has no TLS, remove {ca_flag}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn advertised_url_is_a_downgrade_only_if_all_endpoints_have_tls() {
        let given = ["https://a:1".into(), "unixs:///b".into(), "http://c:1".into()];
        assert!(is_downgrade(&given[..2], "http://d:1"));
        assert!(!is_downgrade(&given, "http://d:1"));
        assert!(!is_downgrade(&given[..2], "https://d:1"));
        assert!(!is_downgrade(&given[..2], "unix:///d"));
    }

    #[test]
    fn http_beside_a_ca_is_refused_only_with_a_password() {
        let is_refused = |list, has_user| check_endpoints_beside_ca("-ca", list, has_user).is_err();
        assert!(is_refused("https://a,HTTP://b", true) && is_refused("http://u:p,q@a", false));
        assert!(!is_refused("http://a", false) && !is_refused("https://u:p@a,unix:///b", true));
    }
}
