//! The layout of help pages. The commands of the client and those of the daemon share it.

mod short;

use std::fmt::{self, Display, Formatter};

/// The length of a line, unless one word is longer.
const WIDTH: usize = 100;
/// A longer name gets a line of its own, so that it does not squeeze the text of all rows.
const MAX_NAME_WIDTH: usize = 28;
const HELP_FLAGS: &str = "-h, --help";

/// The help of one command.
#[derive(Clone, Debug)]
pub struct HelpPage {
    summary: String,
    usage: String,
    description: String,
    sections: Vec<(String, Vec<(String, String)>)>,
}

impl HelpPage {
    /// Creates a page. An empty line separates the paragraphs of `description`.
    pub fn new(summary: &str, usage: &str, description: &str) -> Self {
        Self {
            summary: sentence(summary),
            usage: usage.split_whitespace().collect::<Vec<_>>().join(" "),
            description: description.to_owned(),
            sections: Vec::new(),
        }
    }

    /// Appends a section of names and their texts, unless it has none.
    #[must_use]
    pub fn section(mut self, heading: &str, rows: impl Iterator<Item = (String, String)>) -> Self {
        let rows: Vec<_> = rows.collect();
        if !rows.is_empty() {
            self.sections.push((heading.to_owned(), rows));
        }
        self
    }

    /// Appends the command's own flags, and the help flag.
    #[must_use]
    pub fn flags(self, rows: impl Iterator<Item = (String, String)>) -> Self {
        self.section("Flags", rows.chain([(HELP_FLAGS.into(), "Print this help.".into())]))
    }

    /// Appends the exit statuses.
    #[must_use]
    pub fn statuses(self, statuses: &[(u8, &str)]) -> Self {
        let rows = statuses.iter().map(|(status, text)| (status.to_string(), (*text).to_owned()));
        self.section("Exit status", rows)
    }

    /// Returns the text of `quorate COMMAND -h`: only the flags that most people need, and examples.
    pub fn into_short(mut self, command: &str) -> String {
        let examples = short::examples(command);
        let (shows_own, common) = short::common_flags(command);
        let is_common = |name: &str| {
            let mut words = common.split(' ').chain(examples.split_whitespace());
            name.starts_with("--") && words.any(|word| word == name)
        };
        let mut flags = Vec::new();
        for (heading, rows) in self.sections.extract_if(.., |(heading, _)| heading != "Commands") {
            let shows_all = shows_own && heading == "Flags";
            let rows = rows.into_iter().filter(|(names, _)| names != HELP_FLAGS);
            flags.extend(rows.filter(|(names, _)| shows_all || names.split(' ').any(is_common)));
        }
        let footer = match flags.is_empty() {
            true => String::new(),
            false => format!("\n'quorate {command} --help' has all flags and details.\n"),
        };
        format!("{}\nExamples:\n{examples}{footer}", self.section("Flags", flags.into_iter()))
    }
}

impl Display for HelpPage {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write_wrapped(f, "", &self.summary)?;
        writeln!(f, "\nUsage: {}", self.usage)?;
        for paragraph in self.description.split("\n\n").filter(|it| !it.is_empty()) {
            writeln!(f)?;
            write_wrapped(f, "", paragraph)?;
        }
        for (heading, rows) in &self.sections {
            writeln!(f, "\n{heading}:")?;
            let widths = rows.iter().map(|(name, _)| name.len());
            let width = widths.filter(|it| *it <= MAX_NAME_WIDTH).max().unwrap_or(MAX_NAME_WIDTH);
            for (name, text) in rows {
                let fits = name.len() <= width;
                if !fits {
                    writeln!(f, "  {name}")?;
                }
                write_wrapped(f, &format!("  {:width$}  ", if fits { name } else { "" }), text)?;
            }
        }
        Ok(())
    }
}

/// Writes `text` after `lead`, and indents its further lines as far.
fn write_wrapped(f: &mut Formatter<'_>, lead: &str, text: &str) -> fmt::Result {
    let indent = lead.len();
    let mut line = lead.to_owned();
    for word in text.split_whitespace() {
        if line.len() > indent && line.len() + word.len() > WIDTH {
            writeln!(f, "{}", line.trim_end())?;
            line = " ".repeat(indent);
        }
        line.extend([word, " "]);
    }
    writeln!(f, "{}", line.trim_end())
}

/// Adds the capital and the full stop that the client's tables omit, as `etcdctl` does.
pub(crate) fn sentence(text: &str) -> String {
    let mut chars = text.trim_end_matches('.').chars();
    chars.next().into_iter().flat_map(char::to_uppercase).chain(chars).chain(['.']).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_names_and_texts_continue_in_their_column() {
        let (name, word) = ("n".repeat(MAX_NAME_WIDTH + 1), "w".repeat(WIDTH - 8));
        let rows = [("--a".to_owned(), format!("{word} more")), (name.clone(), "b".to_owned())];
        let page = HelpPage::new("do it", "x  y ", "one\n   two\n\nthree");
        let page = page.section("None", [].into_iter()).section("Rows", rows.into_iter());
        let expected = format!(
            "Do it.\n\nUsage: x y\n\none two\n\nthree\n\nRows:\n  --a  {word}\n       more\n  \
             {name}\n       b\n"
        );
        assert_eq!(page.to_string(), expected);
    }
}
