//! The responses of a member to `quorate status` in the `lockstep` world.
//!
//! The core renders them from the view and the statistics, as it does for the driver. This world has
//! no metrics, and `/health` makes no linearizable read.

use quorate_core::api::diagnosis::SURVEY_PATHS;
use quorate_core::api::diagnosis::relay::{PeerSurvey, RelayedReport, report_reply};
use quorate_core::api::discovery_service::to_response;
use quorate_core::api::health::HealthReport;
use quorate_core::api::status::{self, MemberVariables, ProcessInfo};
use quorate_core::api::{Route, progress, route};
use quorate_core::base::http::{CallResponse, Method, Reply, RequestHead};
use quorate_core::base::time::Now;
use quorate_core::base::url::Url;
use quorate_core::interface::condition::HostInfo;
use quorate_core::interface::stats::MemberStats;
use quorate_core::interface::{Input, LinkEvent, Output, PeerMessage, Response};

use super::http::not_found;
use super::{Event, MS, World};
use crate::environment::members::{has_host_name, host_number};
use crate::worlds::hosts::operator;
use crate::worlds::hosts::status::{StatusReading, StatusSource, SurveyResults};

impl StatusSource for World {
    fn read_status(&mut self, mut reading: StatusReading) {
        loop {
            let urls = reading.take_urls();
            if urls.is_empty() {
                for host in reading.take_relays() {
                    reading.record_relay(self.relay(host).as_ref());
                }
                let has_ended = operator::on_status(self, reading);
                self.done |= has_ended;
                return;
            }
            for (url, host) in urls {
                let results = host.and_then(|host| self.survey_results(host));
                reading.record(&url, results.unwrap_or_else(|| vec![Err("no response".into())]));
            }
        }
    }
}

impl World {
    /// Schedules the next reading among faults, if the run has such readings.
    pub(super) fn schedule_status_sample(&mut self) {
        if self.options.status_interval_ms > 0 {
            self.queue.push(self.time + self.options.status_interval_ms * MS, Event::SampleStatus);
        }
    }

    pub(super) fn sample_status(&mut self) {
        if self.healthy.is_none() {
            let reading = StatusReading::sample(self);
            self.read_status(reading);
            self.schedule_status_sample();
        }
    }

    /// The response of a host with the reports of its peers.
    fn relay(&self, host: usize) -> Option<CallResponse> {
        let mut survey = PeerSurvey::new(self.hosts[host].view()?);
        loop {
            let urls = survey.take_urls();
            if urls.is_empty() {
                return Some(to_response(RelayedReport::reply(&survey.into_reports())));
            }
            for (url, _) in urls {
                let peer = Url::parse(&url).ok().filter(|url| !self.is_dead(url)).and_then(|url| {
                    let peer = host_number(url.host(), self.hosts.len())?;
                    self.can_dial(host, peer, has_host_name(&url)).then_some(peer)
                });
                let report = peer.and_then(|peer| self.survey_results(peer)).map(report_reply);
                survey.record(url, report.map(to_response).as_ref());
            }
        }
    }

    fn survey_results(&self, host: usize) -> Option<SurveyResults> {
        if !self.hosts[host].is_listening() || self.hosts[host].is_paused() {
            return None;
        }
        SURVEY_PATHS
            .iter()
            .map(|path| Some(Ok(to_response(self.status_reply(host, path)?))))
            .collect()
    }

    fn status_reply(&self, host: usize, target: &str) -> Option<Reply> {
        let (path, query) = target.split_once('?').unwrap_or((target, ""));
        let running = self.hosts[host].running.as_ref()?;
        let (view, stats) = (running.view.as_deref()?, running.member_stats.as_ref()?);
        let head = RequestHead {
            method: Method::Get,
            path: path.to_owned(),
            query: query.to_owned(),
            headers: Vec::new(),
        };
        Some(match route(&head) {
            Route::Resource(resource) => resource.reply(view),
            Route::Progress => {
                let progress = running.node()?.progress().map(Box::new);
                progress::reply(&Response::Progress(progress), view, stats)
            }
            Route::Variables => {
                let now = self.hosts[host].clock.now(self.time);
                let condition = stats.condition(HostInfo::default());
                let health = HealthReport::new(view, &[].into(), &[], now.wall);
                let losses = stats.leader_losses();
                let mut variables = MemberVariables::default();
                variables.condition = Some(&condition);
                variables.health = Some(&health);
                variables.leader_losses = &losses;
                let process = ProcessInfo { command_line: &[], memory: 0, descriptors: 0 };
                status::member_variables(view, process, variables)
            }
            _ => not_found(),
        })
    }

    /// Updates the statistics of a process from an input, as the driver does.
    pub(super) fn count_input(&mut self, host: usize, input: &Input) {
        match input {
            Input::Peer { message, .. } => {
                self.update_member_stats(host, |stats, now| stats.record_received(now, message));
            }
            Input::Link { peer, event: LinkEvent::Unreachable } => {
                self.update_member_stats(host, |stats, _| stats.record_lost(*peer));
            }
            _ => {}
        }
    }

    /// Updates them from an output. They exist from the first view on.
    pub(super) fn count_output(&mut self, host: usize, output: &Output) {
        match output {
            Output::Note(note) => {
                self.update_member_stats(host, |stats, now| stats.note(now, note));
            }
            Output::Send(PeerMessage::Raft(message)) => {
                self.update_member_stats(host, |stats, now| stats.record_sent(now, message));
            }
            Output::Publish(_) => self.update_member_stats(host, |_, _| {}),
            _ => {}
        }
    }

    fn update_member_stats(&mut self, host: usize, update: impl FnOnce(&mut MemberStats, Now)) {
        let now = self.hosts[host].clock.now(self.time);
        if let Some(running) = &mut self.hosts[host].running {
            update(running.member_stats.get_or_insert_with(|| MemberStats::new(now)), now);
        }
    }
}
