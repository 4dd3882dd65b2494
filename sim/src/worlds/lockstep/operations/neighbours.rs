//! Processes at new addresses that reach the cluster, and must not take part in it.

use quorate_core::base::http::Method;
use quorate_core::config::Settings;
use serde_json::json;

use super::http::HttpRequest;
use super::{Failure, Operator};
use crate::environment::members::{self, FirstStart, peer_url};
use crate::worlds::hosts::Hosts as _;
use crate::worlds::lockstep::{MS, World};

/// Long enough for a start and an admission.
const VISIT_TIME: u64 = 2500 * MS;

/// The flags of a process with `-auto-join` on a host, whose list has the hosts `listed`.
pub(super) fn pod_flags(world: &World, host: usize, listed: &[usize]) -> Settings {
    let list = listed.iter().map(|host| format!("m{host}={}", peer_url(&world.options, *host)));
    members::flags(&world.options, host, host, &FirstStart::Bootstrap)
        .flag("initial-cluster", Vec::from_iter(list).join(","))
        .flag("auto-join", "true")
}

/// Whether a process of a world has formed or joined a cluster.
pub(super) fn has_member(world: &World) -> bool {
    world.hosts.iter().any(|host| host.view().is_some_and(|view| view.formed))
}

impl Operator<'_> {
    /// Leaves the cluster as it was, so that another last phase can follow.
    pub(super) fn meet_neighbours(&mut self) -> Result<(), Failure> {
        self.start_clone()?;
        if self.world.options.auto_joins() { self.refuse_strangers() } else { Ok(()) }
    }

    /// Starts a copy of a running member's directory under a new name and new URLs.
    fn start_clone(&mut self) -> Result<(), Failure> {
        let (original, host) = (self.any_voter(), self.world.hosts.len());
        if self.world.files(original).has_damage() {
            return Ok(());
        }
        let mut other = self.neighbour(0);
        other.files(host).replace(self.world.files(original).durable_copy());
        other.hosts[host].flags = Some(pod_flags(&other, host, &self.hosts));
        self.world.stats.clones += 1;
        self.operate(&mut other, |this, other| {
            this.run_beside(other, VISIT_TIME, |_| false).map(drop)
        })
    }

    /// Lets processes ask a cluster with `-auto-join` for places that they must not get.
    pub(super) fn refuse_strangers(&mut self) -> Result<(), Failure> {
        let (voter, new) = (self.any_voter(), self.world.hosts.len());
        if self.world.options.default_token > 0 {
            self.world.stats.stale_lists += 1;
            self.refuse(
                "a founder with one stale address",
                &[new, new + 1],
                &[voter, new, new + 1],
            )?;
            self.refuse_other_names(new)?;
        }
        self.add_root_user()?;
        // The clients of the workload have no password.
        let all = json!({ "kv": { "read": ["/*"], "write": ["/*"] } });
        let guest = json!({ "role": "guest", "permissions": all });
        self.call(&HttpRequest::new(Method::Put, "/v2/auth/roles/guest").with_json(&guest), 201)?;
        self.call(&HttpRequest::new(Method::Put, "/v2/auth/enable"), 200)?;
        self.world.stats.client_joins += self.world.options.tls;
        self.refuse("a client without any permission", &[new], &self.hosts.clone())?;
        for resource in ["enable", "users/root", "roles/guest"] {
            let request = HttpRequest::new(Method::Delete, format!("/v2/auth/{resource}"));
            self.call(&request, 200)?;
        }
        Ok(())
    }

    /// Adds the v2 user `root`, without enabling auth.
    pub(super) fn add_root_user(&mut self) -> Result<(), Failure> {
        let root = json!({ "user": "root", "password": "secret" });
        let request = HttpRequest::new(Method::Put, "/v2/auth/users/root").with_json(&root);
        self.call(&request, 201).map(drop)
    }

    fn refuse(&mut self, subject: &str, hosts: &[usize], listed: &[usize]) -> Result<(), Failure> {
        let mut other = self.neighbour(0);
        for &host in hosts {
            other.hosts[host].flags = Some(pod_flags(&other, host, listed));
        }
        self.expect_no_member(subject, other)
    }

    /// Starts a founder of another deployment, whose other addresses the members now have.
    fn refuse_other_names(&mut self, host: usize) -> Result<(), Failure> {
        let mut other = self.neighbour(0);
        let entry =
            |name: &str, host: usize| format!("{name}{host}={}", peer_url(&other.options, host));
        let list = self.hosts.iter().map(|it| entry("staging", *it)).chain([entry("m", host)]);
        let flags =
            pod_flags(&other, host, &[]).flag("initial-cluster", Vec::from_iter(list).join(","));
        other.hosts[host].flags = Some(flags);
        self.expect_no_member("a founder whose list has other names", other)
    }

    fn expect_no_member(&mut self, subject: &str, mut other: World) -> Result<(), Failure> {
        self.operate(&mut other, |this, other| {
            match this.run_beside(other, VISIT_TIME, has_member)? {
                true => Err(this.violation(format!("{subject} has become a member"))),
                false => Ok(()),
            }
        })
    }
}
