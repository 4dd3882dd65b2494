//! The names, addresses and ports of one process.

use std::net::IpAddr;

use super::{Flags, Shape};
use crate::environment::network::SECOND_PORT;
use crate::options::Options;

/// Where the process of a host runs. Two hosts may share their names and addresses, as containers do.
#[derive(Debug)]
pub(crate) struct Machine {
    /// `-name`
    pub(crate) name: String,
    /// The host name, and an alias.
    pub(crate) dns_names: [String; 2],
    pub(crate) addresses: Vec<IpAddr>,
    pub(crate) peer_ports: [u16; 2],
    pub(crate) client_port: u16,
    /// The peer URLs as the list, the registration or the SRV record has them.
    pub(crate) peer_urls: Vec<String>,
    pub(crate) client_url: String,
    /// The flags that say nothing about other members.
    pub(crate) flags: Flags,
}

impl Machine {
    pub(super) fn draw(host: usize, is_shared: bool, options: &Options, shape: &mut Shape) -> Self {
        let (number, offset) =
            if is_shared { (host / 2, 10_000 * (1 + host as u16 % 2)) } else { (host, 0) };
        let [client_port, peer_port, second_port] =
            [2379, 2380, SECOND_PORT].map(|port| port + offset);
        let last = 10 + number as u8;
        let mut addresses = vec![IpAddr::from([10, 0, 1, last])];
        let mut address = addresses[0].to_string();
        let mut hostname = format!("infra{number}.example.com");
        let alias = format!("node{number}.example.org");
        if !is_shared && shape.one_in(6) {
            addresses = vec![IpAddr::from([0xfd00, 0, 0, 0, 0, 0, 0, u16::from(last)])];
            address = format!("[{}]", addresses[0]);
        }
        if shape.one_in(6) {
            hostname = hostname.replace("infra", "Infra");
        }
        let listed = if options.srv > 0 { &hostname } else { shape.pick(&[&address, &hostname]) };
        // A registration has the advertised URLs, and `-auto-join` compares URLs as text.
        let may_differ = options.discovery + options.auto_join == 0;
        let advertised =
            if may_differ { shape.pick(&[listed, &address, &hostname, &alias]) } else { listed };
        let bound = shape.pick(&[&*address, &*hostname, "0.0.0.0"]);
        addresses.extend(shape.one_in(3).then_some(IpAddr::from([10, 0, 2, last])));

        let scheme = if options.tls > 0 { "https" } else { "http" };
        // Each SRV record stands for a member, which therefore has only one URL.
        let second = addresses.get(1).filter(|_| options.srv == 0);
        let peer_urls = |host: &str| -> Vec<String> {
            let second = second.map(|address| format!("{scheme}://{address}:{second_port}"));
            second.into_iter().chain([format!("{scheme}://{host}:{peer_port}")]).collect()
        };
        let name = format!("infra{host}");
        let client_url = format!("http://{advertised}:{client_port}");
        let flags = common_flags(&name, options);
        let flags = if second.is_none() && options.tls == 0 && shape.one_in(4) {
            let flags = flags
                .with("peer-addr", format!("{advertised}:{peer_port}"))
                .with("addr", format!("{advertised}:{client_port}"))
                .with("bind-addr", format!("{bound}:{client_port}"));
            flags.with_optional(
                "peer-bind-addr",
                shape.one_in(2).then_some(&format!("{bound}:{peer_port}")),
            )
        } else {
            flags
                .with("initial-advertise-peer-urls", peer_urls(advertised).join(","))
                .with("listen-peer-urls", peer_urls(bound).join(","))
                .with("advertise-client-urls", &client_url)
                .with("listen-client-urls", format!("http://{bound}:{client_port}"))
        };
        let (peer_urls, peer_ports) = (peer_urls(listed), [peer_port, second_port]);
        Self {
            name,
            dns_names: [hostname, alias],
            addresses,
            peer_ports,
            client_port,
            peer_urls,
            client_url,
            flags,
        }
    }

    /// Each name or address with each port. Names are in lower case.
    pub(crate) fn ports(&self) -> impl Iterator<Item = (String, u16)> {
        let names = self.dns_names.iter().map(|name| name.to_ascii_lowercase());
        let ports = [self.client_port, self.peer_ports[0], self.peer_ports[1]];
        let hosts = names.chain(self.addresses.iter().map(IpAddr::to_string));
        hosts.flat_map(move |host| ports.map(|port| (host.clone(), port)))
    }
}

fn common_flags(name: &str, options: &Options) -> Flags {
    // A run is shorter than the default interval.
    let flags = Flags::default()
        .with("name", name)
        .with("data-dir", "/var/lib/etcd")
        .with("proxy-refresh-interval", "500")
        .with_optional("bcrypt-cost", (options.auth > 0).then_some("4"));
    if options.tls == 0 {
        return flags;
    }
    flags
        .with("peer-cert-file", "peer.pem")
        .with("peer-key-file", "peer.key")
        .with("peer-trusted-ca-file", "ca.pem")
        .with("peer-client-cert-auth", "true")
}
