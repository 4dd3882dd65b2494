//! `quorate backup`: saves a backup from a running member to a file, or into a directory.
//!
//! `quorate_core::tools::backup` builds the requests and verifies the response. This module chooses the
//! target, and reports the result.

mod directory;
mod download;
mod follow;

use std::io::{Error, ErrorKind};
use std::time::Duration;

use quorate_core::Config;
use quorate_core::base::error::Refusal;
use quorate_core::base::time::rfc3339::Rfc3339;
use quorate_core::base::units::format_bytes;
use quorate_core::config::root_password::trim_login;
use quorate_core::tools::backup::continuous::{BackupFollower, POSITION_FILE, path_of};
use quorate_core::tools::backup::fetch::BackupSources;
use quorate_core::tools::backup::{self, BackupHeader, BackupWriter, Location};
use serde_json::json;

use crate::console;
use crate::environment::read_variable;
use crate::flags::{CommandLine, DEFAULT_KEEP_FOR};
use crate::new_dir::progress_bar;
use crate::platform::TokioPlatform;
use crate::report::Report;
use crate::repository::{Keys, Recipients, Repository, partial};
use directory::BackupDir;
use download::{Download, SavedBackup};

/// The default client URL of a member on this machine.
const DEFAULT_ENDPOINTS: &str = "http://127.0.0.1:2379";

/// Holds `USER:PASSWORD`. Unlike `--user`, it is not in the process list even for a moment.
pub(crate) const USER_VARIABLE: &str = "QUORATE_BACKUP_USER";

/// Where the backup goes.
#[derive(Clone, Copy)]
enum Target<'a> {
    File(&'a str),
    /// A directory, and how many backups it keeps.
    Dir(&'a str, usize),
    /// The directory of a continuous backup, and how far back it can restore.
    Follow(&'a str, Duration),
}

impl<'a> Target<'a> {
    fn of(cli: &'a CommandLine) -> Result<Self, Refusal> {
        let flag = |name| cli.subcommand_flag(name).filter(|value| !value.is_empty());
        let [follows, is_local] = ["follow", "local"].map(|it| cli.is_subcommand_flag_set(it));
        let refusal = match (flag("to"), flag("to-dir"), flag("keep")) {
            (None, Some(dir), None) if follows && !is_local => {
                let keep_for = flag("keep-for").unwrap_or(DEFAULT_KEEP_FOR);
                return Ok(Self::Follow(dir, BackupFollower::parse_keep_for(keep_for)?));
            }
            _ if follows || flag("keep-for").is_some() => Refusal::new(
                "a continuous backup needs -follow and -to-dir, without -to, -keep and -local",
            )
            .hint("use -to-dir DIR -follow -keep-for 3d to keep the last three days"),
            (Some(file), None, None) => return Ok(Self::File(file)),
            (None, Some(dir), keep) => match keep.unwrap_or("0").parse() {
                Ok(keep) => return Ok(Self::Dir(dir, keep)),
                Err(_) => Refusal::new("-keep needs the number of backups to keep, or 0 for all"),
            },
            (Some(_), Some(_), _) => Refusal::new("set only one of -to and -to-dir"),
            (_, None, Some(_)) => Refusal::new("-keep needs -to-dir"),
            (None, None, None) => backup::missing_flag("backup", "to", "the file to write"),
        };
        let usage = "use 'quorate backup FILE' for one backup, or DIR -keep N for the last N";
        Err(refusal.hint(usage).into_syntax_error())
    }
}

/// Takes a backup. Returns the lines to print.
pub(crate) fn run(cli: &CommandLine) -> Result<Vec<String>, Refusal> {
    let (target, is_json) = (Target::of(cli)?, Report::is_json(cli)?);
    let endpoints = cli.subcommand_flag("endpoints").unwrap_or(DEFAULT_ENDPOINTS);
    let mut sources = BackupSources::parse(endpoints, cli.is_subcommand_flag_set("local"))?;
    if let Some(user) = cli.subcommand_flag("user") {
        sources = sources.with_user("--user", user)?;
    }
    if let Some(user) = read_variable(USER_VARIABLE) {
        sources = sources.with_user(USER_VARIABLE, &trim_login(&user))?;
    }
    let config = Config::validate(cli.settings.clone(), TokioPlatform::random())?;
    let job = Job::open(cli, target, sources, config)?;
    let report = match target {
        Target::File(to) => job.save_file(to),
        Target::Dir(to, keep) => job.save_into(to, keep),
        Target::Follow(to, keep_for) => {
            console::format_messages_as_json(is_json);
            match follow::run(&job, to, keep_for)? {}
        }
    };
    let lines = job.repository.conclude(report)?.into_lines(is_json);
    if job.repository.is_pipe {
        lines.into_iter().for_each(console::error);
        return Ok(Vec::new());
    }
    Ok(lines)
}

/// What each kind of backup needs.
struct Job {
    repository: Repository,
    sources: BackupSources,
    config: Config,
    /// Whether `-unencrypted` is set.
    wants_clear_text: bool,
}

impl Job {
    fn open(
        cli: &CommandLine,
        target: Target<'_>,
        sources: BackupSources,
        config: Config,
    ) -> Result<Self, Refusal> {
        let location = match target {
            Target::File(to) => Location::of_target("-to", to)?,
            Target::Dir(to, _) | Target::Follow(to, _) => Location::of_target("-to-dir", to)?,
        };
        if location == Location::Pipe && !matches!(target, Target::File(_)) {
            let refusal = Refusal::new("standard output takes one backup, and no directory");
            return Err(refusal
                .hint("use 'quorate backup -' without -keep and -follow")
                .into_syntax_error());
        }
        let wants_clear_text = cli.is_subcommand_flag_set("unencrypted");
        let keys = match (cli.subcommand_flag("recipient"), wants_clear_text, location) {
            (Some(_), true, _) => {
                return Err(
                    Refusal::new("set only one of -recipient and -unencrypted").into_syntax_error()
                );
            }
            (Some(list), false, _) => Keys::Public(Recipients::parse(list)?),
            (None, false, Location::Bucket { .. }) => {
                return Err(needs_key("a backup has all secrets, so an upload needs a key"));
            }
            (None, ..) => Keys::None,
        };
        Ok(Self { repository: Repository::new(location, keys)?, sources, config, wants_clear_text })
    }

    /// Refuses to continue an encrypted backup in clear text, if only a flag was forgotten.
    fn check_not_downgraded(&self, dir: &str, newest: &str) -> Result<(), Refusal> {
        let Self { repository, wants_clear_text, .. } = self;
        if !repository.encrypts()
            && !wants_clear_text
            && repository.is_encrypted(&path_of(dir, newest))
        {
            return Err(needs_key(&format!(
                "{dir} has encrypted backups, but this one has no key"
            )));
        }
        Ok(())
    }

    fn check_continuation(&self, dir: &str) -> Result<(), Refusal> {
        self.check_not_downgraded(dir, POSITION_FILE)
    }

    fn save_file(&self, to: &str) -> Result<Report, Refusal> {
        prepare_file(&self.repository, to)?;
        let saved = Download::new(self, to).run(self.sources.clone(), |_| Ok(to.to_owned()))?;
        Ok(self.report(&saved))
    }

    fn save_into(&self, to: &str, keep: usize) -> Result<Report, Refusal> {
        partial::delete_on(&partial::STOP_SIGNALS)?;
        let dir = BackupDir::open(&self.repository, to, keep)?;
        dir.newest().map_or(Ok(()), |name| self.check_not_downgraded(to, &name))?;
        let saved = Download::new(self, to).run(self.sources.clone(), |it| Ok(dir.path_for(it)))?;
        let mut report = self.report(&saved);
        dir.delete_expired(&saved.header, &mut report)?;
        Ok(report)
    }

    fn report(&self, saved: &SavedBackup) -> Report {
        let SavedBackup { header, path, bytes, keys, revision } = saved;
        let keys = keys.as_ref().map(|keys| format!("{keys}, ")).unwrap_or_default();
        let is_encrypted = self.repository.encrypts();
        let verb = if is_encrypted { "encrypted, and saved" } else { "saved" };
        let place = if self.repository.is_pipe { "standard output" } else { path };
        Report {
            lines: vec![
                format!("{header} ({keys}{})", format_bytes(*bytes)),
                format!("it was {verb} to {place}"),
            ],
            fields: json!({
                "path": path,
                "id": header.name(),
                "cluster_id": header.cluster.to_string(),
                "member_id": header.member.to_string(),
                "taken": Rfc3339(header.taken.unix_nanos()).to_string(),
                "log_index": header.last.index,
                "revision": revision,
                "bytes": bytes,
                "encrypted": is_encrypted,
                "deleted": [],
            }),
        }
    }
}

fn needs_key(message: &str) -> Refusal {
    Refusal::new(message)
        .hint("create one with 'age-keygen -o FILE', and pass its public key: -recipient age1...")
        .hint("to store clear text, set -unencrypted")
}

fn write_refusal(path: &str, error: &Error) -> Refusal {
    match error.kind() {
        ErrorKind::AlreadyExists => backup::exists(path),
        ErrorKind::ResourceBusy => backup::directory_in_use(path),
        _ if path == "-" => {
            Refusal::new(format!("cannot write the backup to standard output: {error}"))
        }
        _ => backup::unwritable(path, &error.to_string()),
    }
}

fn prepare_file(repository: &Repository, to: &str) -> Result<(), Refusal> {
    partial::delete_on(&partial::STOP_SIGNALS)?;
    repository.prepare_file(to).map_err(|error| write_refusal(to, &error))
}

/// The local file for a backup that this process encodes.
pub(crate) struct BackupFile<'a> {
    repository: Repository,
    path: &'a str,
}

impl<'a> BackupFile<'a> {
    /// Checks that the file can be created.
    pub(crate) fn prepare(path: &'a str) -> Result<Self, Refusal> {
        let repository = Repository::new(Location::Local, Keys::None)?;
        prepare_file(&repository, path)?;
        Ok(Self { repository, path })
    }

    /// Writes the file. Returns the lines to print.
    pub(crate) fn write(
        self,
        header: &BackupHeader,
        mut chunks: BackupWriter,
    ) -> Result<[String; 2], Refusal> {
        let (Self { repository, path }, bar) = (self, progress_bar("writing", header.len));
        let written = repository.create(path, header).and_then(|mut file| {
            chunks.try_for_each(|chunk| {
                bar.inc(chunk.len() as u64);
                file.write(&chunk)
            })?;
            file.commit()
        });
        let size = format_bytes(bar.position());
        bar.finish_and_clear();
        written.map_err(|error| write_refusal(path, &error))?;
        Ok([format!("{header} ({size})"), format!("it was saved to {path}")])
    }
}
