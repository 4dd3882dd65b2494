//! `sim replay`: runs one scenario and prints its event log.

use sim::report::record::{Actor, HostNames, TraceEntry, TraceLine, Traced};
use sim::runner::FailedRun;
use sim::runner::explanation::Explanation;

use super::CommandResult;
use super::output::print_line;
use super::source::ScenarioArgs;

/// Run once and print the event log.
#[derive(clap::Args)]
pub(crate) struct Replay {
    #[command(flatten)]
    source: ScenarioArgs,
    /// Print all counters. Excuses are always printed.
    #[arg(long)]
    stats: bool,
    #[command(flatten)]
    filter: Filter,
}

/// Selects the events to print.
#[derive(clap::Args)]
struct Filter {
    /// Print only the events of these hosts, such as n0,n2, and the faults and steps that concern them.
    #[arg(long, value_name = "HOSTS", value_delimiter = ',', value_parser = parse_host)]
    member: Vec<usize>,
    /// Print only events of these kinds, separated by commas.
    #[arg(long, value_delimiter = ',', value_parser = Traced::NAMES)]
    kind: Vec<String>,
    /// Print no events before this second.
    #[arg(long, value_name = "SECONDS", default_value_t = 0.0)]
    from: f64,
    /// Print no events after this second.
    #[arg(long, value_name = "SECONDS")]
    until: Option<f64>,
}

fn parse_host(text: &str) -> Result<usize, String> {
    text.trim_start_matches('n').parse().map_err(|_| "name a host as the log does: n2".to_owned())
}

impl Filter {
    fn admits(&self, entry: &TraceEntry) -> bool {
        let host = match (entry.actor, &entry.event) {
            (Actor::Node(host), _) | (_, &Traced::Request { host, .. }) => Some(host),
            (_, Traced::Fault(fault)) => fault.host(),
            (Actor::Client(_), _) if !self.member.is_empty() => return false,
            _ => None,
        };
        let second = entry.time as f64 / 1e9;
        (self.member.is_empty() || host.is_none_or(|host| self.member.contains(&host)))
            && (self.kind.is_empty() || self.kind.iter().any(|kind| kind == entry.event.name()))
            && (self.from..=self.until.unwrap_or(f64::INFINITY)).contains(&second)
    }
}

impl Replay {
    pub(crate) fn run(self) -> CommandResult {
        let (world, report) = self.source.record()?;
        let hosts = HostNames::of(&report.recording);
        for recorded in report.recording.iter().filter(|entry| self.filter.admits(entry)) {
            print_line(hosts.apply(&TraceLine(recorded).to_string()));
        }
        let scenario = &report.scenario;
        print_line(format_args!("\nseed {}, options:\n{}", scenario.seed, scenario.options));
        let counters = report.stats.summary(self.stats);
        print_line(format_args!("{counters}\ndigest {:016x}", report.digest));
        if let Some(excused) = &report.excused {
            print_line(format_args!("\nno verdict: {excused}"));
        }
        let Some((_, violation)) = &report.violation else { return Ok(None) };
        let kind = violation.kind;
        // The explanation abbreviates long values.
        print_line(hosts.apply(&format!("\n{violation}\n")));
        if self.source.is_script() {
            print_line(Explanation(world, &report));
        } else {
            print_line(FailedRun(world, report));
        }
        Ok(Some(kind))
    }
}
