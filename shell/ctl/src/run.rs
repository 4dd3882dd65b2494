//! Validates and executes a parsed command.

mod status;
mod transfer;
mod watch;

use std::io::{Read as _, stdin};

use quorate_core::config::root_password::trim_password;
use quorate_shell::Platform;

use crate::args::{Command, ParsedArgs};
use crate::console::Console;
use crate::failure::{CliError, KEY_NOT_FOUND, NO_COMMAND, RequestError};
use crate::keys::{self, KeyAction, KeysResponse, Precondition};
use crate::net::{ClusterClient, basic_auth};
use crate::settings::{Api, Format, Settings};
use crate::store::KeysClient;
use crate::{ProgramName, health, members, password, users, v3};

const V3_FOLLOWS_V2: &str = "\
this enabled auth for the v2 API. v3 clients cannot send a v2 password, so they now have only the
permissions of the v2 role guest. To give the v3 API its own users, run:
  PROGRAM user add root --endpoints URL
  PROGRAM auth enable --endpoints URL
URL is a client URL with the password of the v2 root, such as http://root:PASSWORD@127.0.0.1:2379";

/// A command with its arguments.
pub(crate) struct CommandRun<'a> {
    pub(crate) program: ProgramName,
    /// The command's group, or its own name if it has none.
    pub(crate) group: &'static str,
    pub(crate) command: &'static Command,
    pub(crate) args: &'a ParsedArgs,
    pub(crate) settings: &'a Settings,
    pub(crate) console: Console,
}

impl CommandRun<'_> {
    /// Validates the arguments before connecting. `etcdctl` does this only for some commands; the
    /// rest connect first.
    pub(crate) fn check(&self) -> Result<(), CliError> {
        let count = self.args.arguments.len();
        let usage_error = |text: &str| Err(CliError::new(text));
        match (self.group, self.command.name) {
            ("member" | "user" | "role", "list") | ("auth", _) if count > 0 => {
                usage_error("No arguments accepted\n")
            }
            ("member", "add") if count != 2 => {
                usage_error("Provide a name and a single member peerURL\n")
            }
            ("member", "remove") if count != 1 => usage_error("Provide a single member ID\n"),
            ("member", "update") if count != 2 => usage_error(
                "Provide an ID and a list of comma separated peerURL (0xabcd \
                 http://example.com,http://example1.com)\n",
            ),
            ("user", "grant" | "revoke") if self.args.value("roles").is_none() => {
                usage_error("No roles specified; please use `--roles`\n")
            }
            ("role", "grant" | "revoke") => {
                users::Permission::new(self.args)?;
                if count == 1 { Ok(()) } else { usage_error("Please provide a role name\n") }
            }
            ("user", name) if name != "list" && count != 1 => {
                usage_error("Please provide a username\n")
            }
            ("role", name) if name != "list" && count != 1 => {
                usage_error("Please provide a role name\n")
            }
            // Not `set` and `updatedir`: as in etcdctl, they accept more words than they use.
            (
                "mk" | "mkdir" | "rm" | "rmdir" | "get" | "ls" | "setdir" | "update" | "watch"
                | "export" | "import",
                _,
            ) => self.refuse_surplus_arguments(),
            ("backup", _) => usage_error(&format!(
                "'{}' does not copy data directories: back up the running cluster with \
                 'quorate backup -endpoints URLS -to FILE'\n",
                self.program.as_str()
            )),
            _ => Ok(()),
        }
    }

    /// Executes the command.
    pub(crate) async fn run<P: Platform>(&self, platform: P) -> Result<(), CliError> {
        let user = self.credentials().await?;
        let user = user.as_ref().map(|(name, password)| (name.as_str(), trim_password(password)));
        // The v3 API uses a token instead.
        let basic = user.filter(|_| self.settings.api == Api::V2);
        let basic = basic.map(|(name, password)| basic_auth(name, password));
        let cluster = ClusterClient::new(platform, self.settings, basic, self.console).await?;
        let console = self.console;
        match self.group {
            "status" => return status::run(&cluster, self, user).await,
            "cluster-health" => {
                cluster.debug_endpoints();
                return health::print(&cluster, console, self.args.is_set("forever")).await;
            }
            _ => {}
        }
        if self.settings.sync {
            cluster.sync().await?;
        }
        cluster.debug_endpoints();
        let first = self.args.arguments.first().map(String::as_str).unwrap_or_default();
        let second = self.args.arguments.get(1).map(String::as_str).unwrap_or_default();
        match (self.group, self.command.name) {
            ("member", "list") => members::print(&cluster, console).await,
            ("member", "add") => members::add(&cluster, console, first, second).await,
            ("member", "remove") => {
                members::remove(&cluster, console, self.program.as_str(), first).await
            }
            ("member", _) => members::update(&cluster, console, first, second).await,
            ("auth", name) => {
                let is_v3_open =
                    name == "enable" && self.count_v3_key(&cluster, "/").await.is_some();
                users::auth(&cluster, console, name).await?;
                if is_v3_open {
                    console.warn(V3_FOLLOWS_V2.replace("PROGRAM", self.program.with_v3()));
                }
                Ok(())
            }
            (kind @ ("user" | "role"), "list") => users::print(&cluster, console, kind).await,
            ("user", name) => {
                let needs_password = name == "passwd" || name == "add" && !first.contains(':');
                let password = if needs_password {
                    password::prompt(console, "New password: ").await?
                } else {
                    String::new()
                };
                users::user(&cluster, console, name, first, self.args, password).await
            }
            ("role", name) => {
                let changes_permission = matches!(name, "grant" | "revoke");
                let permission =
                    changes_permission.then(|| users::Permission::new(self.args)).transpose()?;
                users::role(&cluster, console, name, first, permission).await
            }
            _ => {
                let store = KeysClient::new(self.settings.api, &cluster, user).await;
                let store = store.map_err(RequestError::into_server_error)?;
                self.run_key_command(&store, &cluster, first).await
            }
        }
    }

    /// Refuses an argument that the command would ignore.
    pub(crate) fn refuse_surplus_arguments(&self) -> Result<(), CliError> {
        let count = self.command.arg_kinds.len();
        if self.args.arguments.len() <= count {
            return Ok(());
        }
        let (takes, remedy) = match count {
            1 => ("one argument", "run one command for each key; only 'ctl -3' has ranges"),
            _ => ("a key and one value", "put quotes around a value that has spaces"),
        };
        Err(CliError::new(format!("Error:  {} takes {takes}\n", self.command.name)).hint(remedy))
    }

    /// Converts an error. Adds a hint if a v2 `get` has found no key, and the v3 API has it.
    async fn with_v3_hint<P: Platform>(
        &self,
        error: RequestError,
        cluster: &ClusterClient<P>,
        key: &str,
    ) -> CliError {
        let is_v2_get = self.settings.api == Api::V2 && self.command.name == "get";
        let is_missing = error.code == Some(KEY_NOT_FOUND);
        let error = error.into_server_error();
        if !is_v2_get || !is_missing {
            return error;
        }
        if self.count_v3_key(cluster, key).await.unwrap_or(0) == 0 {
            return error;
        }
        let v3 = self.program.with_v3();
        error.hint(format!("the v3 API has this key, and its keys are separate: use '{v3} get'"))
    }

    async fn count_v3_key<P: Platform>(
        &self,
        cluster: &ClusterClient<P>,
        key: &str,
    ) -> Option<i64> {
        let settings = Settings { endpoints: cluster.urls(), ..self.settings.clone() };
        v3::count_anonymously(cluster.platform().clone(), settings, key).await
    }

    /// Returns the user name and password, prompting for the password if it was not given.
    async fn credentials(&self) -> Result<Option<(String, String)>, CliError> {
        Ok(match self.settings.user.clone() {
            None => None,
            Some((name, Some(password))) => Some((name, password)),
            Some((name, None)) => Some((name, password::prompt(self.console, "Password: ").await?)),
        })
    }

    async fn run_key_command<P: Platform>(
        &self,
        store: &KeysClient<'_, P>,
        cluster: &ClusterClient<P>,
        key: &str,
    ) -> Result<(), CliError> {
        let args = self.args;
        match self.command.name {
            "export" => return transfer::export(store, self, key).await,
            "import" => return transfer::import(store, self, key).await,
            "ls" => return self.list(store, key).await,
            "watch" => return watch::print(store, self).await,
            "exec-watch" => return watch::execute(store, self).await,
            _ if args.arguments.is_empty() => return Err(CliError::missing_argument("key")),
            _ => {}
        }
        let action = self.action(key)?;
        let response = match store.execute(&action).await {
            Ok(response) => response,
            Err(error) => return Err(self.with_v3_hint(error, cluster, key).await),
        };
        let simple = self.settings.format == Format::Simple;
        match self.command.name {
            "get" if response.node.dir => {
                let key = String::from_utf8_lossy(&response.node.key.0);
                Err(CliError::new(format!("{key}: is a directory\n")))
            }
            "mkdir" | "setdir" | "updatedir" if simple => Ok(()),
            "rm" | "rmdir" if simple && response.node.dir => Ok(()),
            _ => {
                self.print(&response);
                Ok(())
            }
        }
    }

    /// Builds the action for a command that reads or changes one key.
    fn action(&self, key: &str) -> Result<KeyAction, CliError> {
        let args = self.args;
        let key = key.to_owned();
        let ttl = u64::try_from(args.number("ttl")).unwrap_or_default();
        let previous = |value: &str, index: &str| Precondition {
            value: args.value(value).unwrap_or_default().to_owned(),
            index: args.number(index).cast_unsigned(),
        };
        let set = |value, exist| {
            let previous = previous("swap-with-value", "swap-with-index");
            KeyAction::Set { key: key.clone(), value, ttl, exist, previous }
        };
        Ok(match self.command.name {
            "get" => {
                KeyAction::Get { key, sorted: args.is_set("sort"), quorum: args.is_set("quorum") }
            }
            "mk" if args.is_set("in-order") => {
                KeyAction::CreateInOrder { directory: key, value: self.value()?, ttl }
            }
            "mk" => set(Some(self.value()?), Some(false)),
            "set" => set(Some(self.value()?), None),
            "update" => set(Some(self.value()?), Some(true)),
            "mkdir" => set(None, Some(false)),
            "setdir" => set(None, None),
            "updatedir" => set(None, Some(true)),
            "rmdir" => {
                let previous = Precondition::default();
                KeyAction::Delete { key, directory: true, recursive: false, previous }
            }
            "rm" => KeyAction::Delete {
                key,
                directory: args.is_set("dir"),
                recursive: args.is_set("recursive"),
                previous: previous("with-value", "with-index"),
            },
            name => {
                return Err(CliError::with_status(NO_COMMAND, format!("no command {name}\n")));
            }
        })
    }

    /// Returns the value to write: the second argument, or else standard input.
    fn value(&self) -> Result<Vec<u8>, CliError> {
        if let Some(value) = self.args.arguments.get(1) {
            return Ok(value.clone().into_bytes());
        }
        let mut value = Vec::new();
        match stdin().read_to_end(&mut value) {
            Ok(1..) => Ok(value),
            _ => Err(CliError::missing_argument("value")),
        }
    }

    async fn list<P: Platform>(
        &self,
        store: &KeysClient<'_, P>,
        key: &str,
    ) -> Result<(), CliError> {
        let args = self.args;
        let action = KeyAction::List {
            directory: key.to_owned(),
            recursive: args.is_set("recursive"),
            sorted: args.is_set("sort"),
            quorum: args.is_set("quorum"),
        };
        let response = store.execute(&action).await.map_err(RequestError::into_server_error)?;
        if self.settings.format == Format::Simple {
            self.console.print(keys::format_tree(&response, args.is_set("p")));
        } else {
            self.print(&response);
        }
        Ok(())
    }

    /// Prints the response for one key in the selected format.
    fn print(&self, response: &KeysResponse) {
        match keys::format_response(response, &self.settings.format) {
            Ok(text) => self.console.print(text),
            Err(text) => self.console.eprint(text),
        }
    }
}
