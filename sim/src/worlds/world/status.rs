//! Runs `quorate status` on the clients' host of `world`, against the members' real client ports.

use bytes::Bytes;
use http_body_util::{BodyExt as _, Full};
use hyper::Request;
use hyper::header::HOST;
use quorate_core::api::diagnosis::SURVEY_PATHS;
use quorate_core::api::diagnosis::relay::RELAY_PATH;
use quorate_core::base::http::CallResponse;
use quorate_core::base::http::prefer::PREFER_NO_WAIT;
use quorate_shell::join::join_all;

use super::http::{Connection, client_endpoint, connect};
use super::platform::SimPlatform;
use super::sleep::Sleep;
use super::{Event, MS, World, WorldState};
use crate::environment::members::{CLIENT_PORT, host_name};
use crate::worlds::hosts::operator;
use crate::worlds::hosts::status::{StatusReading, StatusSource, SurveyResults};

/// The time for all requests to one member, as on the status page.
const TIMEOUT: u64 = 3000 * MS;

/// A member first waits for its peers.
const RELAY_TIMEOUT: u64 = 5000 * MS;

/// The member list and the variables. A member that breaks off before is treated as unreachable,
/// because the oracle could not say what the status must show for it.
const ESSENTIAL_PATHS: usize = 2;

impl StatusSource for WorldState {
    fn read_status(&mut self, reading: StatusReading) {
        self.schedule(0, Event::Survey(Box::new(reading)));
    }
}

impl WorldState {
    /// Schedules the next reading among faults, if the run has such readings.
    pub(super) fn schedule_status_sample(&mut self) {
        if self.options().status_interval_ms > 0 {
            self.schedule(self.options().status_interval_ms * MS, Event::SampleStatus);
        }
    }

    pub(super) fn sample_status(&mut self) {
        if self.healthy.is_none() {
            let reading = StatusReading::sample(self);
            self.read_status(reading);
            self.schedule_status_sample();
        }
    }
}

impl World {
    /// Starts the task that completes a reading.
    pub(super) fn survey(&self, mut reading: StatusReading) {
        let Some(platform) = self.client_platform() else { return };
        let spawner = platform.spawner.clone();
        drop(spawner.spawn(async move {
            loop {
                let urls = reading.take_urls();
                if urls.is_empty() {
                    break;
                }
                let queries = Vec::from_iter(urls.iter().map(|(_, host)| query(&platform, *host)));
                let results = join_all(queries.into_iter()).await;
                for ((url, _), results) in urls.iter().zip(results) {
                    reading.record(url, results);
                }
            }
            let relays = Vec::from_iter(
                reading.take_relays().into_iter().map(|host| relay(&platform, host)),
            );
            for response in join_all(relays.into_iter()).await {
                reading.record_relay(response.as_ref());
            }
            let state = &mut *platform.world.lock();
            let has_ended = operator::on_status(state, reading);
            state.done |= has_ended;
        }));
    }
}

/// Requests the paths of the survey from a host, over one connection.
async fn query(platform: &SimPlatform, host: Option<usize>) -> SurveyResults {
    let mut results = Vec::new();
    let requests = async {
        let name = host_name(host?);
        let mut connection = connect(platform, &client_endpoint(name.clone())).await?;
        for path in SURVEY_PATHS {
            results.push(Ok(get(&mut connection, &name, path).await?));
        }
        Some(())
    };
    let completed = tokio::select! {
        biased;
        completed = requests => completed,
        () = Sleep::new(platform.world.clone(), TIMEOUT) => None,
    };
    if results.len() < ESSENTIAL_PATHS {
        results.clear();
    }
    if completed.is_none() {
        results.push(Err("no response".into()));
    }
    results
}

/// Requests the reports of a host's peers.
async fn relay(platform: &SimPlatform, host: usize) -> Option<CallResponse> {
    let request = async {
        let name = host_name(host);
        get(&mut connect(platform, &client_endpoint(name.clone())).await?, &name, RELAY_PATH).await
    };
    tokio::select! {
        biased;
        response = request => response.filter(|response| response.status == 200),
        () = Sleep::new(platform.world.clone(), RELAY_TIMEOUT) => None,
    }
}

async fn get(connection: &mut Connection, name: &str, path: &str) -> Option<CallResponse> {
    let request = Request::get(path).header(HOST, format!("{name}:{CLIENT_PORT}"));
    let request =
        request.header(PREFER_NO_WAIT.0, PREFER_NO_WAIT.1).body(Full::new(Bytes::new())).ok()?;
    connection.ready().await.ok()?;
    let (head, body) = connection.send_request(request).await.ok()?.into_parts();
    let headers = head.headers.iter().map(|(name, value)| {
        (name.as_str().to_owned(), String::from_utf8_lossy(value.as_bytes()).into_owned())
    });
    let headers = headers.collect();
    let body = body.collect().await.ok()?.to_bytes();
    Some(CallResponse { status: head.status.as_u16(), headers, body })
}
