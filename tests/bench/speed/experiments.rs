//! What is measured.

mod growth;
mod large;
mod leader;
mod program;
mod recording;
mod snapshot;
mod store;
mod throughput;
mod v3;
mod watch;

use std::error::Error;

use crate::contender::Contender;
use crate::figure::Row;
use crate::settings::Settings;

/// The figures of one measurement, in the order of the rows. NaN is a figure that was not measured.
/// Infinity is the time of an operation that timed out.
type Figures = Result<Vec<f64>, Box<dyn Error>>;
type Measure = dyn Fn(&Contender, &Settings) -> Figures;

/// One measurement, which gives one or several figures.
pub(crate) struct Experiment {
    /// The word that selects it.
    pub(crate) name: String,
    /// What the figures are.
    pub(crate) rows: Vec<Row>,
    /// Whether a contender is measured.
    pub(crate) applies_to: fn(&Contender) -> bool,
    /// Measures a contender once, on an empty data directory.
    pub(crate) measure: Box<Measure>,
}

impl Experiment {
    fn new(
        name: impl Into<String>,
        rows: Vec<Row>,
        measure: impl Fn(&Contender, &Settings) -> Figures + 'static,
    ) -> Self {
        let applies_to = |contender: &Contender| contender.has_v2 && !contender.is_limit();
        Self { name: name.into(), rows, applies_to, measure: Box::new(measure) }
    }

    fn with_limit(self) -> Self {
        Self { applies_to: |contender| contender.has_v2, ..self }
    }

    fn without_v2(self) -> Self {
        Self { applies_to: |contender| !contender.is_limit(), ..self }
    }

    fn quorate_only(self) -> Self {
        Self { applies_to: Contender::is_quorate, ..self }
    }
}

/// The experiments whose names begin with one of the words; all of them if there is none.
///
/// # Errors
/// A word selects nothing.
pub(crate) fn choose(words: &[&str], settings: &Settings) -> Result<Vec<Experiment>, String> {
    let mut all = throughput::all();
    all.extend(v3::all(settings).into_iter().map(Experiment::without_v2));
    all.extend([
        watch::experiment(settings),
        store::experiment(settings),
        leader::experiment(),
        growth::experiment(settings),
        snapshot::experiment(settings),
        program::experiment(),
        recording::experiment(),
    ]);
    all.extend(large::all(settings));
    for word in words {
        if !all.iter().any(|experiment| experiment.name.starts_with(word)) {
            let names: Vec<&str> = all.iter().map(|experiment| experiment.name.as_str()).collect();
            return Err(format!(
                "no experiment begins with {word}; there are {}",
                names.join(", ")
            ));
        }
    }
    let is_chosen =
        |name: &str| words.is_empty() || words.iter().any(|word| name.starts_with(word));
    all.retain(|experiment| is_chosen(&experiment.name));
    Ok(all)
}
