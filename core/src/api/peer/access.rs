//! Decides when a certificate of the peers' CA is not enough to act as a peer.
//!
//! A peer gets all keys, and can change everything. With auth on, a client must not get that by
//! presenting its own certificate at the peer port. So if the peers' CA also signs clients, and no
//! allow list tells them apart, only the hosts of members count as peers. Once the
//! [peer secret](super::secret) is enforced, such a caller needs that too.

use crate::base::fitness::Impairment;
use crate::base::http::{Reply, reply};
use crate::base::id::MemberId;
use crate::base::tls::{AllowedCerts, Certificate};
use crate::config::Config;
use crate::interface::View;
use crate::interface::condition::OpenAccess;

/// What the settings of the peer port prove about a caller.
#[derive(Clone, Copy, Debug, Default)]
pub struct PeerAccess {
    /// Whether the TLS listeners require a certificate from the port's CAs.
    verifies_certificates: bool,
    /// Whether the port requires a certificate, and takes any from its CAs.
    accepts_any_name: bool,
    /// Whether those CAs also sign the certificates of clients.
    has_shared_ca: bool,
    /// Whether a caller can connect without a certificate.
    is_open: bool,
    /// Whether the client port refuses certificates, or their lack, that this port may admit.
    has_stricter_client_port: bool,
    checks_hosts: bool,
}

impl PeerAccess {
    /// The access of a member with this configuration, as far as its flags show.
    pub fn of(config: &Config) -> Self {
        let (peer, client) = (&config.security.peer, &config.security.client);
        Self {
            verifies_certificates: peer.demand,
            accepts_any_name: peer.demand && peer.allowed == AllowedCerts::All,
            has_shared_ca: client.authorities.is_some() && client.authorities == peer.authorities,
            is_open: config.has_open_peer_port(),
            has_stricter_client_port: config.has_stricter_client_port(),
            checks_hosts: config.peer_links.checks_certificate_hosts,
        }
    }

    /// Adds whether the two CA files have a CA in common. Their names cannot show that.
    #[must_use]
    pub const fn with_shared_ca(self, is_shared: bool) -> Self {
        Self { has_shared_ca: self.has_shared_ca || is_shared, ..self }
    }

    /// Whether a caller can reach the port without a certificate that only members have. Loopback
    /// counts too, because auth also keeps the other users of a machine out.
    pub const fn admits_strangers(self) -> bool {
        self.is_open || self.accepts_any_name && self.has_shared_ca
    }

    /// Whether a caller of the peer port may lack the login or the certificate that clients need.
    pub(crate) fn restricts_clients(self, view: &View) -> bool {
        has_auth(view) || self.has_stricter_client_port && self.admits_strangers()
    }

    /// Whether the handshake has verified this certificate, and no client can have such a one.
    pub(super) const fn proves_membership(self, certificate: Option<&Certificate>) -> bool {
        certificate.is_some()
            && self.verifies_certificates
            && !(self.accepts_any_name && self.has_shared_ca)
    }

    /// Whether auth is on, and the handshake may have accepted the certificate of a client.
    pub(crate) fn may_admit_clients(self, view: &View) -> bool {
        self.accepts_any_name && self.has_shared_ca && has_auth(view)
    }

    /// Checks a request that does not name its sender, and that only members send.
    ///
    /// # Errors
    /// The reply that rejects the request, with a status after which etcd keeps retrying.
    pub fn check_member(self, certificate: Option<&Certificate>, view: &View) -> Result<(), Reply> {
        // Without the check of hosts, the certificates of real members need not match their URLs.
        if !self.checks_hosts || !self.may_admit_clients(view) {
            return Ok(());
        }
        let Some(certificate) = certificate else { return Ok(()) };
        let mut urls = view.cluster.iter().flat_map(|member| &member.peer_urls);
        if urls.any(|url| certificate.is_valid_for(url)) {
            return Ok(());
        }
        Err(reply::text_error(401, "the certificate is for no member, and its CA signs clients\n"))
    }

    /// Checks the caller that delivers a Raft message of `from`.
    ///
    /// A member that lags may not know the new leader or a candidate yet, so it must hear strangers
    /// unless it hears a leader. A removed sender passes, because the next check tells it to stop.
    ///
    /// # Errors
    /// As [`Self::check_member`].
    pub fn check_message(
        self,
        from: MemberId,
        certificate: Option<&Certificate>,
        view: &View,
    ) -> Result<(), Reply> {
        let has_leader =
            view.leader.is_some() && !view.status.fitness.has(Impairment::LeaderSilent);
        if !has_leader || view.cluster.removed.contains(&from) {
            return Ok(());
        }
        self.check_member(certificate, view)
    }

    /// The warning for the status, if the certificate of a client is a way around auth.
    pub fn opening(self, view: &View) -> Option<OpenAccess> {
        let is_guarded = view.status.peer_secret.required.is_some();
        (self.may_admit_clients(view) && !is_guarded).then(|| OpenAccess {
            what: "has auth on, but its peer port accepts the certificates of clients".into(),
            remedy: "set -peer-cert-allowed-cn or -peer-cert-allowed-hostname on all members, or \
                     give the peers a CA of their own"
                .into(),
        })
    }
}

fn has_auth(view: &View) -> bool {
    view.auth.enabled || view.users.enabled()
}

#[cfg(test)]
mod tests {
    use alloc::sync::Arc;

    use super::*;
    use crate::api::v2::fixture::{view, with_cluster};
    use crate::base::fitness::Fitness;
    use crate::config::Settings;

    const SHARED_CA: &str = "peer-cert-file=c peer-key-file=k peer-trusted-ca-file=ca \
        peer-client-cert-auth=true trusted-ca-file=ca listen-peer-urls=https://192.0.2.1:1";

    fn access(flags: &str) -> PeerAccess {
        let flags =
            SHARED_CA.split(' ').chain(flags.split(' ')).filter_map(|it| it.split_once('='));
        let settings = flags.fold(Settings::new(), |all, (flag, value)| all.flag(flag, value));
        PeerAccess::of(&Config::validate(settings, [0; 32]).unwrap())
    }

    fn view_with_auth() -> View {
        let mut view = view();
        Arc::make_mut(&mut view.auth).enabled = true;
        view
    }

    #[test]
    fn only_a_certificate_that_no_client_can_have_proves_membership() {
        for (flags, is_shared, admits_strangers, proves) in [
            ("", false, true, false),
            ("trusted-ca-file=copy", true, true, false),
            ("trusted-ca-file=other", false, false, true),
            ("peer-cert-allowed-cn=member", true, false, true),
            (
                "trusted-ca-file=other listen-peer-urls=https://[::1]:1,http://[::1]:2",
                false,
                true,
                true,
            ),
        ] {
            let access = access(flags).with_shared_ca(is_shared);
            assert_eq!(access.admits_strangers(), admits_strangers, "{flags}");
            assert_eq!(access.proves_membership(Some(&Certificate::default())), proves, "{flags}");
            assert!(!access.proves_membership(None), "{flags}");
            assert_eq!(access.opening(&view_with_auth()).is_some(), !proves, "{flags}");
            assert_eq!(access.opening(&view()), None, "{flags}");
        }
    }

    #[test]
    fn stranger_is_heard_only_by_a_member_that_may_lag() {
        let stranger = MemberId(7);
        let accepts = |flags, address: &str, view: &View| {
            let addresses = [address.parse().unwrap()].into();
            let certificate = Certificate { addresses, ..Certificate::default() };
            access(flags).check_message(stranger, Some(&certificate), view).is_ok()
        };
        let (led, client) = (view_with_auth(), "192.0.2.9");
        assert!(!accepts("", client, &led));
        assert!(accepts("", "127.0.0.1", &led), "the host of a member");
        assert!(accepts("", client, &view()), "auth is off");
        assert!(accepts("peer-cert-allowed-cn=member", client, &led));
        assert!(accepts("peer-skip-client-san-verification=true", client, &led));
        assert!(accepts("", client, &View { leader: None, ..led.clone() }));
        let mut silent = led.clone();
        silent.status.fitness = Fitness::default().with(Impairment::LeaderSilent, true);
        assert!(accepts("", client, &silent));
        assert!(accepts("", client, &with_cluster(&led, |it| _ = it.removed.insert(stranger))));
    }
}
