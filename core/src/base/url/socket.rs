//! The URLs of Unix sockets: `unix://NAME:PORT` and `unix:///PATH`, or `unixs://…` with TLS.
//!
//! The first form is the file `NAME:PORT` in the working directory. Wherever a host is expected, a
//! socket is represented by its path. The path always has a slash, which no host name has.

use alloc::format;
use alloc::string::String;

use percent_encoding::percent_decode_str;

use super::Scheme;

/// Whether `host` is the path of a Unix socket.
pub fn is_socket_path(host: &str) -> bool {
    host.contains('/')
}

/// Returns the name that the certificate of the server at `host` must have. For a socket, that is
/// the file name without its `:PORT`, as in etcd.
pub fn server_name(host: &str) -> &str {
    match host.rsplit_once('/') {
        Some((_, file)) => file.rsplit_once(':').map_or(file, |(name, _)| name),
        // The zone of an IPv6 address is part of the route, not of the name.
        None => host.split_once('%').map_or(host, |(address, _)| address),
    }
}

/// Splits the URL of a socket into the protocol that is spoken on it, and the text after `://`.
/// Returns `None` for any other URL.
pub fn split_socket_url(url: &str) -> Option<(Scheme, &str)> {
    let (name, address) = url.split_once("://")?;
    let mut schemes = [Scheme::Http, Scheme::Https].into_iter();
    Some((schemes.find(|it| name.eq_ignore_ascii_case(scheme_name(*it)))?, address))
}

/// Converts the text after `://` to the path of the socket.
///
/// # Errors
/// Why the text names no file.
pub fn socket_path(address: &str) -> Result<String, &'static str> {
    if address.contains(['?', '#']) {
        return Err("a socket has no query or fragment");
    }
    if address.split('/').next().is_some_and(|first| first.contains('@')) {
        return Err("a socket has no user, and abstract sockets are not supported");
    }
    let path = percent_decode_str(address).decode_utf8().ok();
    let path = path.filter(|path| !path.contains(char::is_control)).ok_or("invalid socket path")?;
    match path.rsplit_once('/') {
        _ if path.is_empty() => Err("the path of the socket is missing"),
        Some((_, "")) => Err("the path of the socket must not end with a slash"),
        Some(_) => Ok(path.into_owned()),
        None => Ok(format!("./{path}")),
    }
}

pub(in crate::base) const fn scheme_name(scheme: Scheme) -> &'static str {
    match scheme {
        Scheme::Http => "unix",
        Scheme::Https => "unixs",
    }
}

/// The URL of a resource at a socket. The slashes of the socket's path are escaped, so that it
/// cannot be confused with the resource's.
pub(in crate::base) fn join(scheme: Scheme, socket: &str, resource: &str) -> String {
    let escaped = percent_encoding::utf8_percent_encode(socket, percent_encoding::NON_ALPHANUMERIC);
    format!("{}://{escaped}{resource}", scheme_name(scheme))
}

#[cfg(test)]
mod tests {
    use alloc::string::ToString as _;

    use super::*;
    use crate::base::server_url::ServerUrl;
    use crate::base::url::Url;

    #[test]
    fn both_forms_name_a_file() {
        for (text, printed, scheme, path, name) in [
            ("unix://node1:2379", "unix://node1:2379", Scheme::Http, "./node1:2379", "node1"),
            (" UNIXS://Node1:1 ", "unixs://Node1:1", Scheme::Https, "./Node1:1", "Node1"),
            ("unix:///run/a.sock", "unix:///run/a.sock", Scheme::Http, "/run/a.sock", "a.sock"),
            ("unix:///u@1/a b", "unix:///u@1/a%20b", Scheme::Http, "/u@1/a b", "a b"),
            ("unix://run/a:1", "unix://run/a:1", Scheme::Http, "run/a:1", "a"),
        ] {
            let url = Url::parse(text).unwrap();
            assert_eq!((url.as_str(), url.scheme()), (printed, scheme));
            assert_eq!(url.to_string(), printed);
            assert_eq!((url.socket_path(), server_name(url.host())), (Some(path), name));
            assert!(url.is_local() && !url.is_unspecified());
            assert_eq!(Url::parse(printed).as_ref(), Ok(&url));

            let (server, rest) = ServerUrl::parse(printed).unwrap();
            assert_eq!((server.scheme, server.host.as_str(), rest), (scheme, path, ""));
            assert_eq!((server.to_string(), server.join("/x")), (printed.into(), url.join("/x")));
        }
    }

    #[test]
    fn socket_differs_from_host_and_from_other_case() {
        let canonical = |text| Url::parse(text).unwrap().canonical();
        assert_ne!(canonical("unix://a:1"), canonical("http://a:1"));
        assert_ne!(canonical("unix://a:1"), canonical("unix://A:1"));
        assert_eq!(canonical("unix://a:1"), canonical("unix://./a:1"));
    }

    #[test]
    fn url_without_a_file_is_refused() {
        for text in ["unix://", "unix:///", "unix://@a", "unix:///a?b", "unix:///%00", "unix://%ff"]
        {
            assert!(Url::parse(text).is_err() && ServerUrl::parse(text).is_err(), "{text}");
        }
    }

    #[test]
    fn only_the_first_form_can_be_a_peer_url() {
        let is_peer = |text| Url::parse(text).and_then(Url::into_peer_url).is_ok();
        assert!(is_peer("unix://a:1") && is_peer("http://a:1"));
        assert!(!is_peer("unix:///run/a:1") && !is_peer("unix://%2Frun%2Fa:1"));
    }
}
