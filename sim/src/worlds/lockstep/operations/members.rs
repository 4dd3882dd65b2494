//! The operator's membership changes and health checks.

use std::collections::BTreeMap;

use quorate_core::base::http::Method;
use quorate_core::base::id::MemberId;
use quorate_core::base::member::Member;
use quorate_core::base::url::Url;
use quorate_core::interface::{MembersFailure, MembersRequest, Request, Response};
use serde_json::{Value, json};

use super::http::HttpRequest;
use super::{Failure, Operator, expect};
use crate::environment::members::peer_url_at;
use crate::worlds::hosts::Hosts as _;

type Members = BTreeMap<MemberId, Member>;

/// An ID that no member has ever had.
const UNKNOWN: MemberId = MemberId(7);

/// Fewer learners than a cluster may have.
const MAX_LEARNERS: usize = 6;

impl Operator<'_> {
    /// Promotes the learners that wait for a request. They have caught up, so none is refused.
    pub(super) fn promote_learners(&mut self) -> Result<(), Failure> {
        for host in self.hosts.clone() {
            let Some(id) = self.view(host)?.member.filter(|_| self.is_learner(host)) else {
                continue;
            };
            self.check_probes(host)?;
            // A follower, if there is one, forwards the request.
            let is_follower = |it: &usize| !self.is_learner(*it) && !self.world.is_leader(*it);
            let via =
                self.hosts.iter().copied().find(is_follower).unwrap_or_else(|| self.any_voter());
            let response = self.request(via, Request::Members(MembersRequest::Promote { id }))?;
            self.await_replication(via)?;
            expect(("is a learner", id, response), &self.is_learner(host), &false)?;
            self.world.stats.promotions += 1;
        }
        Ok(())
    }

    /// Checks that all members are healthy, and agree on the members and the leader.
    pub(super) fn check_health(&mut self) -> Result<(), Failure> {
        for host in self.hosts.clone() {
            self.check_probes(host)?;
        }
        let leader = self.hosts.iter().find(|host| self.world.is_leader(**host));
        let leader = leader.and_then(|host| self.world.host_states[*host].member);
        let reported = self.call(&HttpRequest::new(Method::Get, "/v2/members/leader"), 200)?;
        expect("the leader", &id_of(&reported), &leader)
    }

    fn check_probes(&mut self, host: usize) -> Result<(), Failure> {
        let refuses = self.is_learner(host) && self.world.options.learner_serves == 0;
        for path in ["/health", "/livez", "/readyz", "/readyz?exclude=non_learner"] {
            let reply = self.call_at(host, &HttpRequest::new(Method::Get, path))?;
            let status = if refuses && path == "/readyz" { 503 } else { 200 };
            expect((host, path, &reply.body), &reply.status, &status)?;
        }
        Ok(())
    }

    /// Adds, updates and removes members that never start.
    pub(super) fn change_members(&mut self) -> Result<(), Failure> {
        let mut ids = vec![UNKNOWN];
        for step in 0..self.world.options.operations / 8 {
            let view = self.view(self.hosts[0])?;
            let mut members = view.cluster.members.clone();
            // A member's ID derives from its first URL, so a free URL is never used twice.
            let mut url = peer_url_at(&self.world.options, &format!("vacant{step}"));
            let taken: Vec<_> = view.cluster.iter().flat_map(|member| &member.peer_urls).collect();
            if self.rng.below(3) == 0 {
                url = self.pick(&taken).clone();
            }
            let has_room = members.values().filter(|it| it.learner).count() < MAX_LEARNERS;
            let id = self.pick(&ids);
            let missing = if view.cluster.removed.contains(&id) { 410 } else { 404 };
            match self.rng.below(5) {
                0 | 1 if has_room => ids.extend(self.add_member(&mut members, url)?),
                2 => self.update_member(&mut members, id, url, missing)?,
                3 => {
                    let status = if members.remove(&id).is_some() { 204 } else { missing };
                    let request = HttpRequest::new(Method::Delete, format!("/v2/members/{id}"));
                    self.call(&request, status)?;
                }
                _ => self.check_refused_promotion(id)?,
            }
            self.check_members(&members)?;
        }
        Ok(())
    }

    fn add_member(&mut self, members: &mut Members, url: Url) -> Result<Option<MemberId>, Failure> {
        let is_taken = members.values().any(|member| member.peer_urls.contains(&url));
        let request = HttpRequest::new(Method::Post, "/v2/members").with_json(&peer_urls(&url));
        let added = id_of(&self.call(&request, if is_taken { 409 } else { 201 })?);
        if let Some(id) = added {
            let (name, client_urls) = Default::default();
            let member = Member { id, name, peer_urls: vec![url], client_urls, learner: true };
            members.insert(id, member);
        }
        Ok(added)
    }

    /// `missing` is the status that is expected if there is no such member.
    fn update_member(
        &mut self,
        members: &mut Members,
        id: MemberId,
        url: Url,
        missing: u16,
    ) -> Result<(), Failure> {
        let is_taken = members.values().any(|it| it.id != id && it.peer_urls.contains(&url));
        let request = HttpRequest::new(Method::Put, format!("/v2/members/{id}"));
        let request = request.with_json(&peer_urls(&url));
        let status = match members.get_mut(&id) {
            None if missing == 410 || !is_taken => missing,
            Some(member) if !is_taken => {
                member.peer_urls = vec![url];
                204
            }
            _ => 409,
        };
        self.call(&request, status).map(drop)
    }

    fn check_refused_promotion(&mut self, id: MemberId) -> Result<(), Failure> {
        let via = self.any_voter();
        let response = self.request(via, Request::Members(MembersRequest::Promote { id }))?;
        let is_refused = matches!(response, Response::Members(Err(MembersFailure::NotFound)));
        expect(("is refused", id, response), &is_refused, &true)
    }

    fn check_members(&mut self, members: &Members) -> Result<(), Failure> {
        let expected: Vec<_> = members.values().map(without_provisional_name).collect();
        for host in self.hosts.clone() {
            let view = self.view(host)?;
            let actual: Vec<_> = view.cluster.iter().map(without_provisional_name).collect();
            expect(("members at", host), &actual, &expected)?;
        }
        let json = |member: &Member| {
            json!({
                "id": member.id.to_string(),
                "name": member.name,
                "peerURLs": member.peer_urls.iter().map(Url::as_str).collect::<Vec<_>>(),
                "clientURLs": member.client_urls,
            })
        };
        let host = self.any_voter();
        let reply = self.call_at(host, &HttpRequest::new(Method::Get, "/v2/members"))?;
        let listed: Value = serde_json::from_slice(&reply.body).unwrap_or_default();
        let known = self.view(host)?.cluster.iter().map(json).collect();
        expect("the member list", &listed["members"], &known)
    }
}

/// An initial member that has never started has a name only at members that loaded no snapshot.
fn without_provisional_name(member: &Member) -> Member {
    let name = if member.client_urls.is_empty() { String::new() } else { member.name.clone() };
    Member { name, ..member.clone() }
}

fn peer_urls(url: &Url) -> Value {
    json!({ "peerURLs": [url.as_str()] })
}

fn id_of(member: &Value) -> Option<MemberId> {
    member["id"].as_str().and_then(MemberId::parse_hex)
}
