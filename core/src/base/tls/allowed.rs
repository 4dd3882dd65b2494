//! Allow lists for the certificates of peers and clients.

use alloc::format;
use alloc::string::{String, ToString as _};

use super::Certificate;

/// Restricts which certificates from a trusted CA are accepted.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum AllowedCerts {
    /// Every certificate.
    #[default]
    All,
    /// A comma-separated list of common names: `-peer-cert-allowed-cn`, `-client-cert-allowed-cn`.
    CommonName(String),
    /// A comma-separated list of host names or addresses, one of which the certificate must cover:
    /// `-peer-cert-allowed-hostname`, `-client-cert-allowed-hostname`.
    Host(String),
}

impl AllowedCerts {
    /// Checks whether a certificate is accepted.
    ///
    /// # Errors
    /// A message with the presented and the allowed names.
    pub fn check(&self, certificate: &Certificate) -> Result<(), String> {
        let common_name = certificate.common_name.as_deref().filter(|name| !name.is_empty());
        // Before etcd 3.5.15, the value was a single name, which may contain a comma.
        let is_listed = |list: &str| {
            common_name.is_some_and(|name| list == name || list.split(',').any(|one| one == name))
        };
        match self {
            Self::All => Ok(()),
            Self::CommonName(name) if is_listed(name) => Ok(()),
            Self::CommonName(name) => {
                let presented = common_name
                    .map_or_else(|| "none".to_string(), |presented| format!("{presented:?}"));
                Err(format!("its common name is {presented}, but only {name:?} is allowed here"))
            }
            Self::Host(hosts)
                if hosts.split(',').any(|host| certificate.is_valid_for_host(host)) =>
            {
                Ok(())
            }
            Self::Host(host) => {
                let names = certificate.names();
                Err(format!("it is for {names}, but only certificates for {host} are allowed here"))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn certificate() -> Certificate {
        Certificate {
            common_name: Some("infra".into()),
            dns_names: ["*.example.com".into()].into(),
            addresses: ["10.0.0.1".parse().unwrap()].into(),
        }
    }

    #[test]
    fn common_name_must_match_exactly() {
        let check = |name: &str| AllowedCerts::CommonName(name.into()).check(&certificate());
        assert_eq!(check("infra"), Ok(()));
        assert_eq!(
            check("Infra").unwrap_err(),
            "its common name is \"infra\", but only \"Infra\" is allowed here"
        );
        assert!(check("*.example.com").is_err());
        assert!(AllowedCerts::CommonName(String::new()).check(&Certificate::default()).is_err());
    }

    #[test]
    fn allowed_host_matches_dns_or_ip_san() {
        let check = |host: &str| AllowedCerts::Host(host.into()).check(&certificate());
        for host in ["a.example.com", "A.Example.com.", "10.0.0.1", "[::ffff:10.0.0.1]"] {
            assert_eq!(check(host), Ok(()), "{host}");
        }
        for host in ["infra", "example.com", "a.b.example.com", "10.0.0.2", ""] {
            assert!(check(host).is_err(), "{host}");
        }
    }

    #[test]
    fn any_entry_of_the_allow_list_may_match() {
        let accepts = |allowed: AllowedCerts| allowed.check(&certificate()).is_ok();
        assert!(accepts(AllowedCerts::CommonName("other,infra".into())));
        assert!(!accepts(AllowedCerts::CommonName("other,infra2,".into())));
        assert!(accepts(AllowedCerts::Host("other.test,10.0.0.1".into())));
        assert!(!accepts(AllowedCerts::Host("other.test,,10.0.0.2".into())));
    }
}
