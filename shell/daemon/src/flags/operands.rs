//! Separates the files and directories on a command line from its flags.
//!
//! Go's syntax ends the flags at the first other word. Here, as in the client, flags may also follow
//! it, and only `--` ends them.

use std::path::Path;

use quorate_core::base::error::Refusal;
use quorate_core::base::secret::redact;
use quorate_core::config::arguments::{self, Arguments};
use quorate_core::config::strip;
use quorate_core::tools::backup::Location;

use super::command::{Operands, Subcommand};

/// The names and values of the flags on a command line.
pub(super) type GivenFlags = Vec<(&'static str, String)>;

/// Returns the flags and the operands, or `None` if the line asks for the help. An operand that
/// stands for a flag is returned as that flag.
pub(super) fn read(
    subcommand: &Subcommand,
    args: &[String],
) -> Result<Option<(GivenFlags, Vec<String>)>, Refusal> {
    if args == ["help"] && !Path::new("help").exists() {
        return Ok(None);
    }
    let has_formats = subcommand.own_flags.iter().any(|flag| flag.name == "write-out");
    let expand = |word: &String| match word.strip_prefix("-w") {
        Some(rest) if has_formats && (rest.is_empty() || rest.starts_with('=')) => {
            format!("-write-out{rest}")
        }
        _ => word.clone(),
    };
    let (words, mut operands) = split(subcommand, &Vec::from_iter(args.iter().map(expand)));
    let read = arguments::read(&words, subcommand.flags()).map_err(|mut refusal| {
        refusal.hints.retain(|hint| hint != arguments::HELP_HINT);
        refusal
    });
    let Arguments::Flags(mut flags) = read? else { return Ok(None) };
    let name = subcommand.name;
    if operands.iter().any(String::is_empty) {
        return Err(Refusal::new(format!("quorate {name} needs a path, but it is empty"))
            .hint("is a shell variable unset?"));
    }
    match (&subcommand.operands, operands.as_slice()) {
        (Operands::Required { needs, .. }, []) => {
            Err(Refusal::new(format!("quorate {name} needs {needs}")).into_syntax_error())
        }
        (Operands::Flag { .. } | Operands::Required { is_list: false, .. }, [one, other, ..]) => {
            let (one, other) = (redact(one), redact(other));
            Err(Refusal::new(format!("quorate {name} takes one path, not '{one}' and '{other}'"))
                .hint("remove one, or put quotes around a path that has blanks"))
        }
        (Operands::Flag { flag, .. }, [path]) => {
            let flag = if *flag == "to" { backup_flag(&flags, path)? } else { flag };
            if let Some((_, value)) = flags.iter().rfind(|(name, _)| *name == flag) {
                let (path, value) = (redact(path), redact(value));
                return Err(Refusal::new(format!("'{path}' and -{flag} '{value}' are both given"))
                    .hint("they mean the same; remove one"));
            }
            flags.extend(operands.pop().map(|path| (flag, path)));
            Ok(Some((flags, operands)))
        }
        _ => Ok(Some((flags, operands))),
    }
}

/// Returns the words of the flags, and the operands.
fn split(subcommand: &Subcommand, mut args: &[String]) -> (Vec<String>, Vec<String>) {
    if subcommand.operands == Operands::None {
        return (args.to_vec(), Vec::new());
    }
    let (mut words, mut operands) = (Vec::new(), Vec::new());
    let mut follows_switch = false;
    while let Some(word) = args.first() {
        if word == "--" {
            operands.extend_from_slice(&args[1..]);
            break;
        }
        // Neither `-local true` nor `-`, where that is no pipe, may create a file of that name.
        let has_pipe = matches!(subcommand.name, "backup" | "restore");
        let is_mistake =
            word == "-" && !has_pipe || follows_switch && matches!(&**word, "true" | "false");
        // The core knows which words are flags, also if their dashes are typographic.
        let alone = arguments::read(&args[..1], subcommand.flags());
        follows_switch = alone.is_ok();
        let (list, count) = match alone {
            Err(refusal) if refusal.syntax => (&mut words, args.len().min(2)),
            Err(_) if !is_mistake => (&mut operands, 1),
            _ => (&mut words, 1),
        };
        list.extend_from_slice(&args[..count]);
        args = &args[count..];
    }
    (words, operands)
}

/// As with `cp`, the target of a backup may be a file or a directory.
fn backup_flag(flags: &GivenFlags, path: &str) -> Result<&'static str, Refusal> {
    let path = strip(path);
    // A reader may take the operand for what is backed up. The command would then succeed with
    // another cluster's data, or write among a member's files.
    // A name may also end in a time, such as 10:30.
    let has_port = |(_, port): (&str, &str)| port.parse::<u16>().is_ok_and(|port| port >= 1024);
    let scheme = path.split_once("://").map(|(scheme, _)| scheme.to_ascii_lowercase());
    let is_endpoint = scheme.is_some_and(|it| matches!(&*it, "http" | "https" | "unix" | "unixs"))
        || !path.contains('/') && path.rsplit_once(':').is_some_and(has_port);
    let is_data_dir = ["member", "quorate"]
        .iter()
        .any(|name| Path::new(path).join(name).join("identity").exists());
    if is_endpoint || is_data_dir {
        return Err(Refusal::new(format!(
            "'{}' looks like the source of a backup, not its target",
            redact(path)
        ))
        .hint("name a running member with -endpoints URL, and the new file as the argument")
        .hint("if that is a local path, and the target, name it with -to or -to-dir"));
    }
    let has = |names: &[&str]| flags.iter().any(|(name, _)| names.contains(name));
    let follows = flags.iter().rfind(|it| it.0 == "follow").is_some_and(|it| super::is_true(&it.1));
    let is_bucket = matches!(Location::of_source("", path), Ok(Location::Bucket { key: "", .. }));
    let is_dir = is_bucket || path.ends_with('/') || path != "-" && Path::new(path).is_dir();
    let needs_dir = follows || has(&["to-dir", "keep", "keep-for"]);
    Ok(if (is_dir || needs_dir) && !has(&["to"]) { "to-dir" } else { "to" })
}
