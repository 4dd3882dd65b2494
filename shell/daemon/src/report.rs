//! The result of `backup` or `restore`, for people or as JSON.

use quorate_core::base::error::Refusal;
use serde_json::Value;

use crate::flags::CommandLine;

pub(crate) struct Report {
    pub(crate) lines: Vec<String>,
    /// An object. In JSON, it gets the lines as `messages`.
    pub(crate) fields: Value,
}

impl Report {
    /// Whether the command line asks for JSON.
    ///
    /// # Errors
    /// It names an unknown format.
    pub(crate) fn is_json(cli: &CommandLine) -> Result<bool, Refusal> {
        match cli.subcommand_flag("write-out").map(str::to_lowercase).as_deref() {
            None | Some("simple") => Ok(false),
            Some("json") => Ok(true),
            Some(other) => {
                Err(Refusal::new(format!("invalid value {other:?} for flag -write-out"))
                    .hint("specify simple or json")
                    .into_syntax_error())
            }
        }
    }

    pub(crate) fn into_lines(mut self, is_json: bool) -> Vec<String> {
        if !is_json {
            return self.lines;
        }
        self.fields["messages"] = self.lines.into();
        vec![self.fields.to_string()]
    }
}
