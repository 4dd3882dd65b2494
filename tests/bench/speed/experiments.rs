//! The list of experiments, and their selection by name.

mod failover;
mod growth;
mod isolation;
mod kubernetes;
mod large;
mod lone_write;
mod operations;
mod paired;
mod recording;
mod snapshot;
mod store;
mod throughput;
mod v3;
mod watch;

use std::error::Error;

use crate::contender::Contender;
use crate::metric::MetricSpec;
use crate::settings::BenchSettings;

/// The values of one measurement, in the order of the rows. NaN means not measured, and infinity
/// means that the operation timed out.
type MeasureResult = Result<Vec<f64>, Box<dyn Error>>;
type MeasureFn = dyn Fn(&Contender, &BenchSettings) -> MeasureResult;

/// One measurement, which yields one or more rows of the table.
pub(crate) struct Experiment {
    /// The name that selects it on the command line.
    pub(crate) name: String,
    /// The metrics that it yields.
    pub(crate) rows: Vec<MetricSpec>,
    /// Whether a contender is measured.
    pub(crate) applies_to: fn(&Contender) -> bool,
    /// Measures a contender once.
    pub(crate) measure: Box<MeasureFn>,
}

impl Experiment {
    fn new(
        name: impl Into<String>,
        rows: Vec<MetricSpec>,
        measure: impl Fn(&Contender, &BenchSettings) -> MeasureResult + 'static,
    ) -> Self {
        let applies_to = |contender: &Contender| contender.has_v2 && !contender.is_baseline();
        Self { name: name.into(), rows, applies_to, measure: Box::new(measure) }
    }

    fn with_baseline(self) -> Self {
        Self { applies_to: |contender| contender.has_v2, ..self }
    }

    fn without_v2(self) -> Self {
        Self { applies_to: |contender| !contender.is_baseline(), ..self }
    }

    /// For an experiment that needs no v2 API, and that the baseline can serve.
    fn for_all(self) -> Self {
        Self { applies_to: |_| true, ..self }
    }

    fn quorate_only(self) -> Self {
        Self { applies_to: Contender::is_quorate, ..self }
    }

    /// For an experiment that starts its own control.
    fn current_quorate_only(self) -> Self {
        Self { applies_to: Contender::is_current_quorate, ..self }
    }
}

/// Returns the experiments whose names start with one of the filters, or all without filters.
///
/// # Errors
/// A filter matches no experiment.
pub(crate) fn select(
    filters: &[&str],
    settings: &BenchSettings,
) -> Result<Vec<Experiment>, String> {
    let mut all = throughput::all();
    all.extend(v3::all(settings));
    all.extend(lone_write::all());
    all.extend(operations::all(settings));
    all.extend(kubernetes::all(settings));
    all.extend(failover::all());
    all.extend([
        isolation::experiment(settings),
        watch::experiment(settings),
        store::experiment(settings),
        growth::experiment(settings),
        snapshot::experiment(settings),
        recording::experiment(),
    ]);
    all.extend(paired::all().into_iter().map(Experiment::current_quorate_only));
    all.extend(large::all(settings));
    for filter in filters {
        if !all.iter().any(|experiment| experiment.name.starts_with(filter)) {
            let mut names: Vec<&str> = all.iter().map(|it| it.name.as_str()).collect();
            names.dedup();
            return Err(format!(
                "no experiment begins with {filter}; there are {}",
                names.join(", ")
            ));
        }
    }
    let is_selected =
        |name: &str| filters.is_empty() || filters.iter().any(|filter| name.starts_with(filter));
    all.retain(|experiment| is_selected(&experiment.name));
    Ok(all)
}
