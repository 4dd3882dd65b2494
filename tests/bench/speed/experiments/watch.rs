//! Many watchers: what each costs, and how long a write takes to reach all.

use std::thread::sleep;
use std::time::{Duration, Instant};

use super::{Experiment, Figures};
use crate::ask::ask;
use crate::contender::Contender;
use crate::figure::{Goal, Row, Unit, digits};
use crate::request::What;
use crate::servers::Servers;
use crate::settings::Settings;
use crate::streams::Streams;

/// Writes in one measurement.
const WRITES: u64 = 20;
/// How long a server may take until its memory has settled.
const SETTLING: Duration = Duration::from_millis(300);

pub(super) fn experiment(settings: &Settings) -> Experiment {
    let watchers = format!("{} watch streams", digits(settings.watchers as f64));
    let rows = vec![
        Row::new(
            format!("{watchers}: a write is answered"),
            Unit::Seconds,
            Goal::LessThanEtcd(1.0),
        ),
        Row::new(format!("{watchers}: all have the event"), Unit::Seconds, Goal::LessThanEtcd(0.5)),
        Row::new("memory of an idle watcher", Unit::Bytes, Goal::LessThanEtcd(0.3)),
    ];
    Experiment::new("watch", rows, measure).with_limit()
}

fn measure(contender: &Contender, settings: &Settings) -> Figures {
    let (servers, _) = Servers::start(contender, 1, &[])?;
    let address = servers.addresses()[0];
    sleep(SETTLING);
    let before = servers.memory()?;
    let mut streams = Streams::open(address, settings.watchers)?;
    sleep(SETTLING);
    let memory = (servers.memory()? - before) / settings.watchers as f64;
    let (mut answered, mut told) = (Vec::new(), Vec::new());
    let mut request = What::Put.request();
    for key in 0..WRITES {
        let begun = Instant::now();
        ask(address, request.about(key))?;
        answered.push(begun.elapsed());
        streams.await_event()?;
        told.push(begun.elapsed());
    }
    Ok(vec![median(answered), median(told), memory])
}

pub(super) fn median(mut times: Vec<Duration>) -> f64 {
    times.sort_unstable();
    times.get(times.len() / 2).copied().unwrap_or_default().as_secs_f64()
}
