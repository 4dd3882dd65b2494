//! Parses a command line as `etcdctl` does for v3.
//!
//! Flags may stand anywhere before `--`, and a unique prefix names a command. Arguments stay bytes,
//! because keys and values need not be UTF-8.

use bytes::Bytes;
use quorate_core::config::closest;

use super::commands::{COMMANDS, GLOBAL_FLAGS, binary_commands, extra_commands, unsupported};
use super::error::{BAD_ARGUMENTS, FAILED, bad_arguments, error};
use crate::ProgramName;
use crate::args::{self, Command, Flag, FlagKind, ParsedArgs, ValueError, looks_like_flag};
use crate::commands::{self as v2, find};
use crate::failure::CliError;

/// A parsed command line.
#[derive(Debug, Default)]
pub(crate) struct CommandLine {
    /// The group, if there is one, and the command. Empty if the line has only flags.
    pub(crate) path: Vec<&'static Command>,
    /// Whether only the v2 syntax has this command, like `status` and `export`.
    pub(crate) is_v2_command: bool,
    pub(crate) program: ProgramName,
    /// Whether `quorate ctl` has chosen v3 only because of a command or flag.
    pub(crate) is_api_implied: bool,
    /// Whether the line has `-3`, which asks for the syntax of `etcdctl` for v3.
    pub(crate) has_dash_3: bool,
    /// Whether the line has `-h`, and not only `--help`.
    pub(crate) wants_short_help: bool,
    pub(crate) global: ParsedArgs,
    pub(crate) flags: ParsedArgs,
    pub(crate) arguments: Vec<Bytes>,
    /// The number of arguments before `--`, if the line has that separator.
    pub(crate) separator: Option<usize>,
}

impl CommandLine {
    /// Parses the words after `quorate ctl`.
    pub(crate) fn parse(words: &[Bytes]) -> Result<Self, CliError> {
        Self::parse_as(ProgramName::QuorateCtl, words)
    }

    /// Parses the words after `program`.
    pub(crate) fn parse_as(program: ProgramName, words: &[Bytes]) -> Result<Self, CliError> {
        let line = Self { program, ..Self::default() }.parse_rest(words)?;
        if program == ProgramName::Quorate && line.global.value("api").is_some_and(|it| it != "3") {
            return Err(error(FAILED, format!("quorate {} always uses the v3 API", line.name()))
                .hint("for the v2 API, use 'quorate ctl'"));
        }
        Ok(line)
    }

    /// Parses the words after a command of the binary, which `group` describes.
    pub(super) fn parse_below(group: &'static Command, words: &[Bytes]) -> Result<Self, CliError> {
        Self { path: vec![group], program: ProgramName::Quorate, ..Self::default() }
            .parse_rest(words)
    }

    fn parse_rest(self, words: &[Bytes]) -> Result<Self, CliError> {
        let mut line = self;
        let rest = line.take_path(words)?;
        let mut rest = rest.iter();
        while let Some(word) = rest.next() {
            let text = String::from_utf8_lossy(word);
            if text == "--" {
                line.separator = Some(line.arguments.len());
                line.arguments.extend(rest.by_ref().cloned());
            } else if looks_like_flag(&text) {
                let next = || rest.next().map(|word| String::from_utf8_lossy(word).into_owned());
                line.parse_flag(&text, next)?;
            } else {
                line.arguments.push(word.clone());
            }
        }
        Ok(line)
    }

    /// Finds the command, and returns all other words.
    fn take_path(&mut self, words: &[Bytes]) -> Result<Vec<Bytes>, CliError> {
        let mut rest = Vec::new();
        let mut words = words.iter();
        while self.command().is_none_or(|command| !command.commands.is_empty()) {
            let Some(word) = words.next() else { break };
            let text = String::from_utf8_lossy(word);
            match &*text {
                "-3" => self.has_dash_3 = true,
                "--" if self.path.is_empty() => {}
                "help" | "h" => self.global.push("help", "true"),
                _ if looks_like_flag(&text) => {
                    rest.push(word.clone());
                    let next = words.as_slice().first().map(|next| String::from_utf8_lossy(next));
                    if takes_next_word(&self.next_commands(), &text, next.as_deref()) == Some(true)
                    {
                        rest.extend(words.next().cloned());
                    }
                }
                name => self.descend(name)?,
            }
        }
        rest.extend(words.cloned());
        Ok(rest)
    }

    /// The commands that can continue the path.
    fn next_commands(&self) -> Vec<&'static Command> {
        match self.command() {
            Some(group) => group.commands.iter().collect(),
            None => COMMANDS.iter().chain(extra_commands(self.program)).collect(),
        }
    }

    fn descend(&mut self, name: &str) -> Result<(), CliError> {
        let is_top = self.path.is_empty();
        let commands = self.command().map_or(&COMMANDS[..], |group| group.commands);
        let exact = find(commands, name);
        let of_v2 = find(&v2::COMMANDS, name).filter(|_| is_top && exact.is_none());
        let extra = extra_commands(self.program).into_iter().find(|it| is_top && it.name == name);
        let prefixed: Vec<_> = commands.iter().filter(|it| it.name.starts_with(name)).collect();
        let unique = prefixed.first().copied().filter(|_| prefixed.len() == 1);
        if let Some(command) = extra.or(exact).or(of_v2).or(unique) {
            self.is_v2_command = of_v2.is_some();
            self.path.push(command);
            return Ok(());
        }
        let program = self.program.as_str();
        if let Some(remedies) = unsupported(self.program, name).filter(|_| is_top) {
            let refusal = error(FAILED, format!("{program} does not support {name}"));
            return Err(remedies.iter().fold(refusal, CliError::hint));
        }
        let parent = format!("{program} {}", self.name());
        let unknown =
            error(FAILED, format!("unknown command {name:?} for {:?}", parent.trim_end()));
        let extras = extra_commands(self.program).into_iter().filter(|_| is_top);
        let names = commands.iter().chain(extras).map(|it| it.name);
        let suggestion = closest(name, names).map(|name| format!("did you mean '{name}'?"));
        Err(suggestion.into_iter().chain([self.help_hint()]).fold(unknown, CliError::hint))
    }

    /// Parses one flag. `next` takes the following word.
    fn parse_flag(
        &mut self,
        word: &str,
        next: impl FnOnce() -> Option<String>,
    ) -> Result<(), CliError> {
        let own = self.command().map(|command| command.flags).unwrap_or_default();
        let lookup = |word: &str| match args::find(own, word) {
            Some((flag, _)) => Some((flag, true)),
            None => global_flag(word).map(|flag| (flag, false)),
        };
        let (name, value) = args::split_value(word);
        // A shorthand and its value may form one word: `-wjson`.
        let joined = || {
            let (short, value) = word.split_at_checked(2)?;
            let found = lookup(short).filter(|(flag, _)| flag.kind != FlagKind::Switch)?;
            Some((found, Some(value)))
        };
        let Some(((flag, is_own), value)) = lookup(name).map(|it| (it, value)).or_else(joined)
        else {
            let cause = match name.chars().nth(1) {
                Some('-') | None => format!("unknown flag: {name}"),
                Some(short) => format!("unknown shorthand flag: '{short}' in {name}"),
            };
            let names = own.iter().chain(&GLOBAL_FLAGS).map(|flag| flag.names[0]);
            let suggestion = closest(name.trim_start_matches('-'), names.filter(|it| it.len() > 1));
            let hints = suggestion.map(|name| format!("did you mean --{name}?")).into_iter();
            return Err(hints.chain([self.help_hint()]).fold(error(FAILED, cause), CliError::hint));
        };
        let value = flag.take_value(value, next);
        let value =
            value.ok_or_else(|| self.usage_error(&format!("flag needs an argument: {name}")))?;
        check_value(flag, &value).map_err(|cause| {
            let name = flag.names[0];
            self.usage_error(&format!("invalid argument {value:?} for \"--{name}\" flag: {cause}"))
        })?;
        self.wants_short_help |= word == "-h";
        let parsed = if is_own { &mut self.flags } else { &mut self.global };
        parsed.push(flag.names[0], value);
        Ok(())
    }

    pub(super) fn usage_error(&self, cause: &str) -> CliError {
        error(FAILED, cause).hint(self.help_hint())
    }

    /// Points to the help, if the arguments were refused without a remedy.
    pub(crate) fn with_help_hint(&self, error: CliError) -> CliError {
        let lacks_remedy = error.status == BAD_ARGUMENTS && error.hints.is_empty();
        if lacks_remedy { error.hint(self.help_hint()) } else { error }
    }

    fn help_hint(&self) -> String {
        // Without `-3`, `quorate ctl` would print the help of the v2 command with that name.
        let api = if self.program == ProgramName::QuorateCtl { " -3" } else { "" };
        let command = format!("{}{api} {}", self.program.as_str(), self.name());
        format!("see '{} --help'", command.trim_end())
    }

    /// Whether this is a command of `quorate migrate`.
    pub(super) fn is_migrate(&self) -> bool {
        self.path.first().is_some_and(|group| group.name == "migrate")
    }

    /// Returns the command, or the group if the line ends there.
    pub(crate) fn command(&self) -> Option<&'static Command> {
        self.path.last().copied()
    }

    /// Returns the command's full name, such as `lease grant`.
    pub(crate) fn name(&self) -> String {
        self.path.iter().map(|command| command.name).collect::<Vec<_>>().join(" ")
    }

    /// Returns the command's flags and arguments as the v2 syntax has them.
    pub(crate) fn to_v2_args(&self) -> ParsedArgs {
        let mut args = self.flags.clone();
        let arguments = self.arguments.iter().map(|word| String::from_utf8_lossy(word).into());
        args.arguments = arguments.collect();
        args
    }

    /// Returns exactly `N` arguments as text. `usage` is the error for any other number.
    pub(super) fn texts<const N: usize>(&self, usage: &str) -> Result<[String; N], CliError> {
        let texts = self.arguments.iter().map(text).collect::<Result<Vec<_>, _>>()?;
        texts.try_into().map_err(|_| bad_arguments(usage))
    }
}

/// Whether the client handles `quorate NAME`, if only to say what replaces that command of `etcdctl`.
pub fn is_binary_command(name: &str) -> bool {
    binary_commands().any(|command| command.name == name || command.aliases.contains(&name))
        || unsupported(ProgramName::Quorate, name).is_some()
}

/// Converts an argument that must be text, such as a name.
pub(super) fn text(argument: &Bytes) -> Result<String, CliError> {
    String::from_utf8(argument.to_vec()).map_err(|_| {
        error(BAD_ARGUMENTS, "an argument is not UTF-8; only keys and values may be binary")
    })
}

/// Looks up a global flag. Those of the v2 syntax work too, so one set of flags fits all commands.
pub(super) fn global_flag(word: &str) -> Option<&'static Flag> {
    let found = args::find(&GLOBAL_FLAGS, word).or_else(|| args::find(&v2::GLOBAL_FLAGS, word));
    // After the command, `-3` is more likely a negative value.
    found.map(|(flag, _)| flag).filter(|flag| flag.names[0] != "3")
}

/// Whether `next` is the value of a flag that precedes one of `commands`. `None` if the flag is
/// neither global, nor belongs to one of them.
pub(super) fn takes_next_word(
    commands: &[&'static Command],
    word: &str,
    next: Option<&str>,
) -> Option<bool> {
    let flags = match global_flag(word) {
        Some(flag) => vec![flag],
        None => commands.iter().flat_map(|command| flags_within(command, word)).collect(),
    };
    let switches = flags.iter().filter(|flag| flag.kind == FlagKind::Switch).count();
    // One command's switch may be another's flag with a value.
    let is_command = commands.iter().any(|command| Some(command.name) == next);
    let is_switch = switches == flags.len() || switches > 0 && is_command;
    (!flags.is_empty()).then(|| !is_switch && !word.contains('='))
}

/// The flags that `word` names in a command, or in those of a group.
fn flags_within(command: &'static Command, word: &str) -> Vec<&'static Flag> {
    let nested = command.commands.iter().flat_map(|command| flags_within(command, word));
    nested.chain(args::find(command.flags, word).map(|(flag, _)| flag)).collect()
}

/// Checks that a flag's value has its type. The error is the message of Go's parser.
pub(super) fn check_value(flag: &Flag, value: &str) -> Result<(), String> {
    let invalid = |parser, cause| format!("strconv.{parser}: parsing {value:?}: {cause}");
    flag.check(value).map_err(|error| match error {
        ValueError::Bool => invalid("ParseBool", "invalid syntax"),
        ValueError::Integer => invalid("ParseInt", "invalid syntax"),
        ValueError::IntegerRange => invalid("ParseInt", "value out of range"),
        ValueError::Duration => {
            let is_number = value.parse::<f64>().is_ok();
            let cause = if is_number { "missing unit in duration" } else { "invalid duration" };
            format!("time: {cause} {value:?}")
        }
    })
}

#[cfg(test)]
impl CommandLine {
    /// Parses a line whose words are separated by spaces.
    pub(super) fn of(line: &str) -> Result<Self, CliError> {
        let words: Vec<Bytes> = line.split(' ').map(|word| word.to_owned().into()).collect();
        Self::parse(&words)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn flags_may_stand_anywhere_before_the_separator() {
        for text in [
            "-3 -w json --rev=3 get a -- -b",
            "get -wjson a --rev 3 -- -b",
            "-write-out json ge a -rev 3 -- -b",
            "get --rev 1 -w=json --rev 3 a -- -b",
        ] {
            let line = CommandLine::of(text).unwrap();
            assert_eq!((line.name().as_str(), line.flags.number("rev")), ("get", 3), "{text}");
            assert_eq!(line.global.value("write-out"), Some("json"), "{text}");
            assert_eq!(line.arguments, ["a", "-b"], "{text}");
            assert_eq!(line.separator, Some(1), "{text}");
        }
    }

    #[test]
    fn flag_of_the_command_shadows_a_global_flag() {
        let line = CommandLine::of("--cacert ca.pem status -w").unwrap();
        assert!(line.is_v2_command && line.flags.is_set("watch"));
    }

    #[test]
    fn errors_name_the_word_and_a_remedy() {
        for (text, expected) in [
            (
                "put a -3",
                "unknown shorthand flag: '3' in -3\n  hint: see 'quorate ctl -3 put --help'",
            ),
            ("lease grnat", "\"grnat\" for \"quorate ctl lease\"\n  hint: did you mean 'grant'?"),
            ("l", "unknown command \"l\""),
            ("make-mirror x", "does not support make-mirror\n  hint: use etcdctl"),
            ("get a --pasword=secret", "unknown flag: --pasword\n  hint: did you mean --password?"),
        ] {
            let error = CommandLine::of(text).unwrap_err();
            assert!(error.text().contains(expected), "{text}: {}", error.text());
        }
    }
}
