//! The operator's requests. In a run without faults, each must succeed at once.

use std::time::Duration;

use bytes::Bytes;
use http_body_util::{BodyExt as _, Full};
use hyper::Request;
use hyper::header::{AUTHORIZATION, CONTENT_TYPE, HOST};
use prost::Message as _;
use quorate_core::proto::kv::{RangeRequest, RangeResponse};
use quorate_shell::Endpoint;
use quorate_shell::grpc_client::{ChannelOptions, GrpcChannel};
use quorate_shell::timer::with_timeout;
use serde_json::Value;

use super::super::MS;
use super::super::http::{client_endpoint, connect};
use super::{Operator, Verdict};
use crate::oracles::guide::{NAME, Outcome};
use crate::report::Violation;
use crate::scenario::deployment::Spare;

pub(super) const TIMEOUT: Duration = Duration::from_secs(10);
/// Among faults, a write must not hold up the run.
pub(super) const BRIEF_TIMEOUT: Duration = Duration::from_millis(300);
const REQUEST_INTERVAL: u64 = 100 * MS;

/// The user `root` with the password `root`.
const ROOT_CREDENTIALS: &str = "Basic cm9vdDpyb290";

/// The status and the body of a response; `None` if there is none.
type Response = Option<(u16, Value)>;

impl Operator {
    /// Waits for all outcomes, and checks what each member and proxy serves.
    pub(super) async fn check_cluster(&mut self) -> Verdict {
        self.await_outcomes().await?;
        let servers = self.servers();
        for &host in &servers {
            // After its own write, a member has applied all earlier changes.
            self.write(host).await?;
            let members = self.request(host, "GET /v2/members", "", &[200]).await?;
            self.guide(|guide| guide.check_members(&members)).map_err(at(host))?;
        }
        // This is a proxy, if there is one.
        let host = *servers.last().expect("a cluster has a member");
        let writes = self.guide(|guide| guide.writes.clone());
        let listing = self.request(host, "GET /v2/keys/log?quorum=true", "", &[200]).await?;
        writes.check(&listing).map_err(at(host))?;
        let deadline = self.retry_deadline();
        loop {
            match self.read_v3(host).await {
                Some(id) => {
                    return self.guide(|guide| guide.check_cluster_id(id)).map_err(at(host));
                }
                None => self.before_retry(host, deadline, "serves no v3 read".to_owned()).await?,
            }
        }
    }

    /// Writes through random processes that serve, whatever the result is.
    pub(super) async fn write_until(&mut self, end: u64) {
        while self.now() < end {
            let mut hosts = self.servers();
            hosts.retain(|host| self.world.lock().has_reached_outcome(*host));
            // The last one may be a proxy, which must not repeat a write whose response is lost.
            let any = hosts.get(self.rng.index(hosts.len()));
            if let Some(host) = self.rng.pick(&[any, hosts.last(), hosts.last()]) {
                self.try_write(*host, BRIEF_TIMEOUT).await;
            }
            self.sleep(REQUEST_INTERVAL).await;
        }
    }

    /// Writes through a host. A read-only proxy must refuse that.
    pub(super) async fn write(&mut self, host: usize) -> Verdict {
        let (expected, deadline) =
            (if self.is_readonly(host) { 501 } else { 201 }, self.retry_deadline());
        loop {
            match self.try_write(host, TIMEOUT).await {
                Some((status, _)) if status == expected => return Ok(()),
                other => {
                    self.before_retry(host, deadline, mismatch("a write", other, expected)).await?;
                }
            }
        }
    }

    pub(super) fn is_readonly(&self, host: usize) -> bool {
        self.deployment.options.proxy == 2
            && host == self.deployment.host(Spare::Proxy)
            && self.guide(|guide| guide.outcomes[host] == Outcome::Proxy)
    }

    pub(super) async fn try_write(&mut self, host: usize, timeout: Duration) -> Response {
        let number = self.guide(|guide| guide.writes.next_number());
        let form = format!("value={number}");
        let (query, body) = self.rng.pick(&[("", &*form), (&*form, "")]);
        let line = format!("POST /v2/keys/log?{query}");
        let response = self.send(host, &line, body, timeout).await;
        if let Some((201, _)) = response {
            self.guide(|guide| guide.writes.acknowledged.insert(number));
            self.world.lock().stats.acknowledged += 1;
        }
        response
    }

    /// Sends `METHOD PATH` until it gets the first of the `statuses`. The others show that an earlier
    /// attempt has taken effect.
    pub(super) async fn request(
        &self,
        host: usize,
        line: &str,
        body: &str,
        statuses: &[u16],
    ) -> Verdict<Value> {
        let (mut accepted, deadline) = (&statuses[..1], self.retry_deadline());
        loop {
            match self.send(host, line, body, TIMEOUT).await {
                Some((status, body)) if accepted.contains(&status) => return Ok(body),
                other => {
                    self.before_retry(host, deadline, mismatch(line, other, statuses[0])).await?;
                }
            }
            accepted = statuses;
        }
    }

    /// Until when a request that begins now may be repeated.
    ///
    /// Faults have late effects: a connection to a machine that has lost power breaks only when it is used.
    fn retry_deadline(&self) -> u64 {
        if self.has_faults() || self.now() < self.stale_until { self.deadline() } else { 0 }
    }

    async fn before_retry(&self, host: usize, deadline: u64, failure: String) -> Verdict {
        if self.now() > deadline {
            return Err(at(host)(failure));
        }
        self.sleep(REQUEST_INTERVAL).await;
        Ok(())
    }

    /// Sends `METHOD PATH` once.
    pub(super) async fn send(
        &self,
        host: usize,
        line: &str,
        body: &str,
        timeout: Duration,
    ) -> Response {
        let (method, path) = line.split_once(' ').expect("a method and a path");
        let to = self.endpoint(host);
        let format = if body.starts_with('{') { "json" } else { "x-www-form-urlencoded" };
        let is_service = host == self.deployment.host(Spare::Service);
        let mut request = Request::builder().method(method).uri(path);
        if self.deployment.options.auth > 0 && !path.contains("/keys/") && !is_service {
            request = request.header(AUTHORIZATION, ROOT_CREDENTIALS);
        }
        let request = request
            .header(HOST, format!("{}:{}", to.host, to.port))
            .header(CONTENT_TYPE, format!("application/{format}"))
            .body(Full::new(Bytes::from(body.to_owned())))
            .expect("the simulator's requests are valid");
        let exchange = async {
            let mut connection = connect(&self.platform, &to).await?;
            let (head, body) = connection.send_request(request).await.ok()?.into_parts();
            let body = body.collect().await.ok()?.to_bytes();
            let body = serde_json::from_slice(&body)
                .unwrap_or_else(|_| Value::from(String::from_utf8_lossy(&body)));
            Some((head.status.as_u16(), body))
        };
        let response = with_timeout(&self.platform, timeout, exchange).await.flatten();
        self.record(|| format!("n{host} {line} {body}: {:?}", response.as_ref().map(|it| it.0)));
        response
    }

    /// Reads over gRPC. Returns the cluster ID in the response, if there is one in time.
    pub(super) async fn read_v3(&self, host: usize) -> Option<u64> {
        with_timeout(&self.platform, TIMEOUT, self.v3_cluster_id(host)).await.flatten()
    }

    async fn v3_cluster_id(&self, host: usize) -> Option<u64> {
        let (to, options) = (self.endpoint(host), ChannelOptions::new(TIMEOUT));
        let channel = GrpcChannel::connect(&self.platform, &to, &options).await.ok()?;
        let range = RangeRequest { key: "key".into(), ..RangeRequest::default() }.encode_to_vec();
        let response = channel.unary("/etcdserverpb.KV/Range", &[], range.into()).await.ok()?;
        Some(RangeResponse::decode(response).ok()?.header?.cluster_id)
    }

    pub(super) fn endpoint(&self, host: usize) -> Endpoint {
        let machine = &self.deployment.machines[host];
        Endpoint { port: machine.client_port, ..client_endpoint(machine.dns_names[0].clone()) }
    }
}

pub(super) fn at(host: usize) -> impl Fn(String) -> Violation {
    move |detail| Violation::safety(NAME, host, detail)
}

fn mismatch(request: &str, response: Response, expected: u16) -> String {
    let found = response
        .map_or_else(|| "no response".to_owned(), |(status, body)| format!("{status} {body}"));
    format!("{request} must get the status {expected}, but gets {found}")
}
