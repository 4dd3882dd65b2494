//! The parser of scripts. A line is a keyword and its arguments; `#` begins a comment.

use super::{
    Action, EXPECTATION, HostAction, Line, Role, STUCK, Script, Step, Writes, default_options,
};
use crate::report::trigger::Trigger;
use crate::scenario::plan::AddUrl;

impl Script {
    /// Parses a script.
    ///
    /// # Errors
    /// The first invalid line, and what is wrong with it.
    pub fn parse(text: &str) -> Result<Self, String> {
        let options = default_options();
        let mut script = Self { options, finds: Vec::new(), roles: Vec::new(), lines: Vec::new() };
        for (number, line) in (1..).zip(text.trim_start_matches('\u{feff}').lines()) {
            let code = line.split_once('#').map_or(line, |(code, _)| code);
            let words: Vec<&str> = code.split_whitespace().collect();
            script.parse_line(number, &words).map_err(|error| format!("line {number}: {error}"))?;
        }
        if script.lines.is_empty() {
            return Err("the script has no steps".to_owned());
        }
        Ok(script)
    }

    fn parse_line(&mut self, number: usize, words: &[&str]) -> Result<(), String> {
        match words {
            [] => {}
            ["finds", _, "by", STUCK] => return Err("a stuck script finds no bug".to_owned()),
            ["finds", bug, "by", oracle] => self.finds.push((bug.to_string(), oracle.to_string())),
            ["members", names @ ..] if self.roles.is_empty() => self.declare("members", names)?,
            _ if self.roles.is_empty() => {
                return Err("expected `finds BUG by ORACLE` or `members ROLE…`".to_owned());
            }
            ["spares", names @ ..] if self.options.spares == 0 => self.declare("spares", names)?,
            ["set", settings @ ..] => {
                for setting in settings {
                    match setting.split_once('=').ok_or("expected NAME=VALUE")? {
                        ("members" | "spares", _) => return Err("roles set that".to_owned()),
                        (name, value) => self.options.set(name, value)?,
                    }
                }
            }
            [verb, arguments @ ..] => {
                let step = self.parse_step(verb, arguments)?;
                self.lines.push(Line { number, text: words.join(" "), step });
            }
        }
        Ok(())
    }

    /// Adds roles, and sets the option that counts their hosts.
    fn declare(&mut self, option: &str, names: &[&str]) -> Result<(), String> {
        for name in names {
            if self.role(name).is_some() || Trigger::parse(&[name]).is_ok() {
                return Err(format!("{name:?} is already a role or a kind of event"));
            }
            self.roles.push(name.to_string());
        }
        self.options.set(option, &names.len().to_string())
    }

    /// The role with this name.
    pub(crate) fn role(&self, name: &str) -> Option<Role> {
        self.roles.iter().position(|role| role == name).map(Role)
    }

    /// Splits the words into the roles at their start, and the rest.
    fn split_roles<'a>(&self, words: &'a [&'a str]) -> (Vec<Role>, &'a [&'a str]) {
        let roles: Vec<Role> = words.iter().map_while(|word| self.role(word)).collect();
        let rest = &words[roles.len()..];
        (roles, rest)
    }

    fn parse_step(&self, verb: &str, arguments: &[&str]) -> Result<Step, String> {
        let (roles, rest) = self.split_roles(arguments);
        let (others, flags) = self.split_roles(rest.get(1..).unwrap_or_default());
        let unknown = || {
            let roles = self.roles.join(", ");
            format!("unknown step, role or argument; the roles are {roles}")
        };
        let action = match (verb, &roles[..], rest, &others[..], flags) {
            ("wait" | "expect", [_, ..], ..) => {
                let oracle = if verb == "wait" { STUCK } else { EXPECTATION };
                return Ok(Step::Wait { roles, trigger: Trigger::parse(rest)?, oracle });
            }
            ("settle", _, [], ..) => return Ok(Step::Settle(roles)),
            ("sleep", [], [time], ..) => return parse_millis(time).map(Step::Sleep),
            ("cut", [_, ..], ["from", ..], [_, ..], []) => Action::Cut(roles, others),
            ("hold", [_, ..], ["to", ..], [_, ..], []) => Action::Hold(roles, others),
            ("release", [_, ..], ["to", ..], [_, ..], []) => Action::Release(roles, others),
            ("heal", [], [], ..) => Action::Heal,
            ("swap", &[a, b], [], ..) => Action::Swap(a, b),
            ("swap-back", [], [], ..) => Action::SwapBack,
            ("twin", &[spare], ["of", ..], &[of], []) => Action::Twin { spare, of },
            ("rename", &[role], ["to", ..], &[to], []) => Action::Rename { role, to },
            ("remove", &[role], ["via", ..], &[via], []) => Action::Remove { role, via },
            ("move", &[role], ["via", ..], &[via], []) => Action::Move { role, via },
            ("add", &[role], ["via", ..], &[via], [] | ["auto"] | ["elsewhere"]) => {
                let at = if flags == ["elsewhere"] { AddUrl::Elsewhere } else { AddUrl::Home };
                Action::Add { role, via, at, auto: flags == ["auto"] }
            }
            (_, [_, ..], ..) => {
                Action::Each(parse_host_action(verb, rest)?.ok_or_else(unknown)?, roles)
            }
            _ => return Err(unknown()),
        };
        Ok(Step::Act(action))
    }
}

/// Returns `None` if there is no such action.
fn parse_host_action(verb: &str, arguments: &[&str]) -> Result<Option<HostAction>, String> {
    Ok(Some(match (verb, arguments) {
        ("kill", []) => HostAction::Kill,
        ("power-off", []) => HostAction::PowerOff,
        ("start", []) => HostAction::Start,
        ("restart", []) => HostAction::Restart,
        ("stop", []) => HostAction::Stop,
        ("isolate", []) => HostAction::Isolate,
        ("stall", []) => HostAction::Stall,
        ("unstall", []) => HostAction::Unstall,
        ("fill", []) => HostAction::Fill,
        ("free", []) => HostAction::Free,
        ("copy", []) => HostAction::Copy,
        ("restore", []) => HostAction::Restore,
        ("drop-origin", []) => HostAction::DropOrigin,
        ("drop-roster", []) => HostAction::DropRoster,
        ("delete-log", []) => HostAction::DeleteLog,
        ("wipe", []) => HostAction::Wipe,
        ("misread", []) => HostAction::Misread,
        ("misread-identity", []) => HostAction::MisreadIdentity,
        ("damage-identity", []) => HostAction::DamageIdentity,
        ("elect", []) => HostAction::Elect,
        ("fail-sync", [path]) => HostAction::FailSync(path.to_string()),
        ("jump", [time]) => HostAction::Jump(match time.strip_prefix('-') {
            Some(time) => -parse_millis(time)?.cast_signed(),
            None => parse_millis(time)?.cast_signed(),
        }),
        ("limit", [bytes]) => return Ok(bytes.parse().ok().map(HostAction::Limit)),
        ("load", settings) => HostAction::Load(parse_writes(settings)?),
        ("delete", [count]) => return Ok(count.parse().ok().map(HostAction::Delete)),
        ("compact", []) => HostAction::Compact,
        ("get", []) => HostAction::Get,
        ("put", settings) => HostAction::Put(parse_writes(settings)?),
        _ => return Ok(None),
    }))
}

fn parse_writes(settings: &[&str]) -> Result<Writes, String> {
    let mut writes = Writes { count: 1, bytes: 1, ttl_s: None };
    for setting in settings {
        match setting.split_once('=').map(|(name, value)| (name, value.parse())) {
            Some(("count", Ok(count))) => writes.count = count,
            Some(("bytes", Ok(bytes))) => writes.bytes = bytes,
            Some(("ttl", Ok(seconds))) => writes.ttl_s = Some(seconds),
            _ => return Err(format!("{setting:?} is not count=N, bytes=N or ttl=SECONDS")),
        }
    }
    Ok(writes)
}

fn parse_millis(text: &str) -> Result<u64, String> {
    let units = [("ms", 1), ("s", 1000), ("h", 3_600_000)];
    let parse = |(unit, millis): (&str, u64)| {
        Some(u64::from(text.strip_suffix(unit)?.parse::<u16>().ok()?) * millis)
    };
    let millis = units.into_iter().find_map(parse);
    millis.ok_or_else(|| format!("{text:?} is not a time such as 500ms, 2s or 1h"))
}
