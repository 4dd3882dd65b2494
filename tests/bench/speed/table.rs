//! The table of all results, as Markdown.

use crate::contender::Contender;
use crate::figure::{Goal, Row, digits};

/// A row with the figures of all contenders.
pub(crate) struct Line {
    row: Row,
    /// Rounds and their figures, for each contender.
    figures: Vec<Vec<(usize, f64)>>,
}

/// The middle and the extremes of some figures.
#[derive(Clone, Copy)]
struct Spread {
    least: f64,
    median: f64,
    most: f64,
}

impl Line {
    /// A row without figures.
    pub(crate) fn new(row: Row, contenders: usize) -> Self {
        Self { row, figures: vec![Vec::new(); contenders] }
    }

    /// Adds a figure of the contender at this place.
    pub(crate) fn add(&mut self, contender: usize, round: usize, figure: f64) {
        if !figure.is_nan() {
            self.figures[contender].push((round, figure));
        }
    }

    fn spread(&self, contender: usize) -> Option<Spread> {
        Spread::of(self.figures[contender].iter().map(|(_, figure)| *figure))
    }

    /// The contender that Quorate has to beat: the faster etcd, or the limit.
    fn rival(&self, contenders: &[Contender]) -> Option<usize> {
        let places = 0..contenders.len();
        match self.row.goal {
            Goal::AtMost(_) => None,
            Goal::OfLimit(_) => places.into_iter().find(|place| contenders[*place].is_limit()),
            Goal::MoreThanEtcd(_) | Goal::LessThanEtcd(_) => {
                let etcd = places.filter(|place| contenders[*place].is_etcd());
                let medians = etcd.filter_map(|place| Some((place, self.spread(place)?.median)));
                let sign = if self.row.goal.wants_less() { -1.0 } else { 1.0 };
                let best = medians.max_by(|(_, a), (_, b)| (a * sign).total_cmp(&(b * sign)));
                best.map(|(place, _)| place)
            }
        }
    }

    /// Quorate's figure as a part of its rival's in the same round.
    fn ratio(&self, contenders: &[Contender]) -> Option<Spread> {
        let theirs = &self.figures[self.rival(contenders)?];
        Spread::of(self.figures[0].iter().filter_map(|(round, ours)| {
            let (_, theirs) = theirs.iter().find(|(other, _)| other == round)?;
            (*theirs > 0.0).then_some(ours / theirs)
        }))
    }

    fn render(&self, contenders: &[Contender]) -> String {
        let mut cells = vec![self.row.title.clone()];
        let figures = (0..contenders.len()).map(|place| self.spread(place));
        cells.extend(figures.map(|spread| text(spread, |figure| self.row.unit.text(figure))));
        let ratio = self.ratio(contenders);
        cells.push(text(ratio, digits));
        let judged = if matches!(self.row.goal, Goal::AtMost(_)) { self.spread(0) } else { ratio };
        cells.push(self.row.goal.bound().map_or_else(String::new, |bound| {
            let less = self.row.goal.wants_less();
            let verdict = match judged.map(|judged| judged.median) {
                None => "not measured",
                Some(figure) if (figure <= bound) == less || figure == bound => "reached",
                Some(_) => "missed",
            };
            format!("{} {bound}: {verdict}", if less { "≤" } else { "≥" })
        }));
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
        Some(Self { least: *sorted.first()?, median, most: *sorted.last()? })
    }
}

/// The median, and the extremes if they differ.
fn text(spread: Option<Spread>, text: impl Fn(f64) -> String) -> String {
    let Some(Spread { least, median, most }) = spread else { return "–".into() };
    let (least, median, most) = (text(least), text(median), text(most));
    if least == most { median } else { format!("{median} ({least} to {most})") }
}

/// Renders all lines.
pub(crate) fn render(lines: &[Line], contenders: &[Contender]) -> String {
    let names = contenders.iter().map(|contender| contender.name.as_str());
    let heads: Vec<&str> = ["figure"].into_iter().chain(names).chain(["ratio", "goal"]).collect();
    let mut table = format!("| {} |\n|{}\n", heads.join(" | "), "---|".repeat(heads.len()));
    table.extend(lines.iter().map(|line| line.render(contenders)));
    table += "\nMedians, with the extremes of all rounds. A ratio is Quorate's figure over that of the \
              better etcd, or of the limit, in the same round. Values have 256 bytes unless a row \
              says otherwise, and every write is synced.\n";
    table
}
