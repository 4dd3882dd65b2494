//! Renders the results as a Markdown table.

use crate::contender::Contender;
use crate::metric::{Comparison, MetricSpec, format_number};

/// A row with the figures of all contenders.
pub(crate) struct ResultRow {
    /// The name of the experiment that yields the row.
    pub(crate) experiment: String,
    row: MetricSpec,
    /// Rounds and their figures, for each contender.
    figures: Vec<Vec<(usize, f64)>>,
}

/// The minimum, median and maximum of a series.
#[derive(Clone, Copy)]
pub(crate) struct Spread {
    pub(crate) min: f64,
    pub(crate) median: f64,
    pub(crate) max: f64,
}

impl ResultRow {
    /// A row without figures.
    pub(crate) fn new(experiment: &str, row: MetricSpec, contenders: usize) -> Self {
        Self { experiment: experiment.into(), row, figures: vec![Vec::new(); contenders] }
    }

    pub(crate) fn title(&self) -> &str {
        &self.row.title
    }

    /// Adds a figure for the contender at this index.
    pub(crate) fn add(&mut self, contender: usize, round: usize, figure: f64) {
        if !figure.is_nan() {
            self.figures[contender].push((round, figure));
        }
    }

    fn spread(&self, contender: usize) -> Option<Spread> {
        Spread::of(self.figures[contender].iter().map(|(_, figure)| *figure))
    }

    /// Returns the contender that Quorate is compared with: the better etcd, or the baseline.
    fn reference(&self, contenders: &[Contender]) -> Option<usize> {
        let indexes = 0..contenders.len();
        match self.row.comparison {
            Comparison::None => None,
            Comparison::Baseline => {
                indexes.into_iter().find(|index| contenders[*index].is_baseline())
            }
            Comparison::HigherIsBetter | Comparison::LowerIsBetter => {
                let etcd = indexes.filter(|index| contenders[*index].is_etcd());
                let medians = etcd.filter_map(|index| Some((index, self.spread(index)?.median)));
                let sign =
                    if self.row.comparison == Comparison::LowerIsBetter { -1.0 } else { 1.0 };
                let best = medians.max_by(|(_, a), (_, b)| (a * sign).total_cmp(&(b * sign)));
                best.map(|(index, _)| index)
            }
        }
    }

    /// Returns the ratio of Quorate's figure to the reference's in the same round.
    fn ratio(&self, contenders: &[Contender]) -> Option<Spread> {
        let theirs = &self.figures[self.reference(contenders)?];
        Spread::of(self.figures[0].iter().filter_map(|(round, ours)| {
            let (_, theirs) = theirs.iter().find(|(other, _)| other == round)?;
            (*theirs > 0.0).then_some(ours / theirs)
        }))
    }

    /// Returns how many times better Quorate is than etcd.
    pub(crate) fn advantage(&self, contenders: &[Contender]) -> Option<Spread> {
        let ratio @ Spread { min, median, max } = self.ratio(contenders)?;
        match self.row.comparison {
            Comparison::HigherIsBetter => Some(ratio),
            Comparison::LowerIsBetter => {
                Some(Spread { min: max.recip(), median: median.recip(), max: min.recip() })
            }
            Comparison::Baseline | Comparison::None => None,
        }
    }

    fn render(&self, contenders: &[Contender]) -> String {
        let mut cells = vec![self.row.title.clone()];
        let figures = (0..contenders.len()).map(|index| self.spread(index));
        cells.extend(figures.map(|spread| text(spread, |figure| self.row.unit.format(figure))));
        cells.push(text(self.ratio(contenders), format_number));
        format!("| {} |\n", cells.join(" | "))
    }
}

impl Spread {
    fn of(figures: impl Iterator<Item = f64>) -> Option<Self> {
        let mut sorted: Vec<f64> = figures.collect();
        sorted.sort_by(f64::total_cmp);
        let middle = sorted.len() / 2;
        let median = if sorted.len().is_multiple_of(2) {
            f64::midpoint(*sorted.get(middle.checked_sub(1)?)?, sorted[middle])
        } else {
            sorted[middle]
        };
        Some(Self { min: *sorted.first()?, median, max: *sorted.last()? })
    }
}

/// The median, and the extremes if they differ.
fn text(spread: Option<Spread>, text: impl Fn(f64) -> String) -> String {
    let Some(Spread { min, median, max }) = spread else { return "–".into() };
    let [min, median, max] = [min, median, max].map(text);
    if min == max { median } else { format!("{median} ({min} to {max})") }
}

/// Renders all lines.
pub(crate) fn render(lines: &[ResultRow], contenders: &[Contender]) -> String {
    let names = contenders.iter().map(|contender| contender.name.as_str());
    let heads: Vec<&str> = ["figure"].into_iter().chain(names).chain(["ratio"]).collect();
    let mut table = format!("| {} |\n|{}\n", heads.join(" | "), "---|".repeat(heads.len()));
    table.extend(lines.iter().map(|line| line.render(contenders)));
    table += "\nMedians, with the extremes of all rounds. A ratio is Quorate's figure over that of the \
              better etcd, or of the baseline, in the same round. Values have 256 bytes unless a row \
              says otherwise, and every write is synced.\n";
    table
}
