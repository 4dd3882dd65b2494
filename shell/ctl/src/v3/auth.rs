//! `user`, `role` and `auth`: the users of the v3 API, and their permissions.

use std::io::{IsTerminal as _, stdin};

use bytes::Bytes;
use quorate_core::api::v3::{RpcError, RpcRequest};
use quorate_core::config::root_password::trim_password;
use quorate_core::proto::auth::{
    EmptyRequest, Permission, PermissionType, RoleAddRequest, RoleGetResponse,
    RoleGrantPermissionRequest, RoleRequest, RoleRevokePermissionRequest, UserAddOptions,
    UserAddRequest, UserChangePasswordRequest, UserGetResponse, UserGrantRoleRequest, UserRequest,
    UserRevokeRoleRequest,
};
use quorate_core::proto::maintenance::HeaderResponse;
use quorate_core::state::v3::auth::BACKUP_ROLE;
use quorate_shell::Platform;

use super::error::bad_arguments;
use super::key_range::{OPEN_END, open_range, prefix_range};
use super::report::Report;
use super::{CommandLine, Context, V3Settings, args, lookup, process};
use crate::console::Console;
use crate::failure::CliError;
use crate::password;

const ROOT: &str = "root";

const V2_KEYS_CLOSED: &str = "the v2 keys now need root's password too. To give v2 clients their own \
    users, enable auth for the v2 API. To serve them without a login, start the members with -enable-v2";

pub(super) async fn user<P: Platform>(
    context: &Context<'_, P>,
    command: &str,
) -> Result<(), CliError> {
    let Context { line, client, printer, .. } = context;
    let name = || line.texts(&format!("user {command} command requires user name as its argument"));
    let (request, summary) = match command {
        "list" => {
            let [] = line.texts("user list command requires no arguments")?;
            let response = client.call(RpcRequest::UserList(EmptyRequest {})).await?;
            return printer.print(&Report::Users(&response));
        }
        "get" => {
            let [name] = name()?;
            return print_user(context, &name).await;
        }
        "add" => {
            let [name] = name()?;
            let request = new_user(context, name).await?;
            let summary = format!("User {} created", request.name);
            (RpcRequest::UserAdd(request), summary)
        }
        "add-backup" => {
            let [name] = name()?;
            let user = prepare_backup_user(context, new_user(context, name).await?).await?;
            let summary = format!("User {user} can take backups");
            (
                RpcRequest::UserGrantRole(UserGrantRoleRequest { user, role: BACKUP_ROLE.into() }),
                summary,
            )
        }
        "delete" => {
            let [name] = name()?;
            let summary = format!("User {name} deleted");
            (RpcRequest::UserDelete(UserRequest { name }), summary)
        }
        "passwd" => {
            let [name] = name()?;
            let password = read_new_password(context, &name).await?;
            let request = UserChangePasswordRequest { name, password, ..Default::default() };
            (RpcRequest::UserChangePassword(request), "Password updated".to_owned())
        }
        "grant-role" => {
            let usage = "user grant command requires user name and role name as its argument";
            let [user, role] = line.texts(usage)?;
            let summary = format!("Role {role} is granted to user {user}");
            (RpcRequest::UserGrantRole(UserGrantRoleRequest { user, role }), summary)
        }
        _ => {
            let usage = "user revoke-role requires user name and role name as its argument";
            let [name, role] = line.texts(usage)?;
            let summary = format!("Role {role} is revoked from user {name}");
            (RpcRequest::UserRevokeRole(UserRevokeRoleRequest { name, role }), summary)
        }
    };
    let response = client.call(request).await?;
    printer.print(&Report::Done { response: &response, summary: summary.into() })
}

/// Creates the role and the user, or sets the password of a user who has no other role. A deployment tool
/// may run that again and again. Returns the name.
async fn prepare_backup_user<P: Platform>(
    Context { client, .. }: &Context<'_, P>,
    mut request: UserAddRequest,
) -> Result<String, CliError> {
    let role = RpcRequest::RoleGet(RoleRequest { role: BACKUP_ROLE.into() });
    if client.call::<RoleGetResponse>(role).await.is_ok_and(|role| !role.perm.is_empty()) {
        return Err(bad_arguments(format!(
            "the role {BACKUP_ROLE} has permissions for keys, so revoke those first"
        )));
    }
    // As a backup does with the same password from a file.
    request.password = trim_password(&request.password).to_owned();
    let (name, password) = (request.name.clone(), request.password.clone());
    match client.call::<HeaderResponse>(RpcRequest::UserAdd(request)).await {
        Err(error) if error.is(RpcError::UserExists) => {
            let known: UserGetResponse =
                client.call(RpcRequest::UserGet(UserRequest { name: name.clone() })).await?;
            if let Some(role) = known.roles.iter().find(|role| *role != BACKUP_ROLE) {
                return Err(bad_arguments(format!(
                    "user {name} has the role {role}, so choose another name"
                )));
            }
            if !password.is_empty() {
                let request = UserChangePasswordRequest {
                    name: name.clone(),
                    password,
                    ..Default::default()
                };
                client.call::<HeaderResponse>(RpcRequest::UserChangePassword(request)).await?;
            }
        }
        added => _ = added?,
    }
    match client
        .call::<HeaderResponse>(RpcRequest::RoleAdd(RoleAddRequest { name: BACKUP_ROLE.into() }))
        .await
    {
        Err(error) if !error.is(RpcError::RoleExists) => Err(error.into()),
        _ => Ok(name),
    }
}

async fn print_user<P: Platform>(context: &Context<'_, P>, name: &str) -> Result<(), CliError> {
    let request = RpcRequest::UserGet(UserRequest { name: name.to_owned() });
    let response: UserGetResponse = context.client.call(request).await?;
    if !context.line.flags.is_set("detail") {
        return context.printer.print(&Report::User { name, response: &response });
    }
    context.printer.line(format!("User: {name}"))?;
    for role in &response.roles {
        context.printer.line("")?;
        print_role(context, role).await?;
    }
    Ok(())
}

/// Builds the request for `user add`, whose argument is a name or `NAME:PASSWORD`.
async fn new_user<P>(
    context: &Context<'_, P>,
    argument: String,
) -> Result<UserAddRequest, CliError> {
    let flags = &context.line.flags;
    let no_password = flags.is_set("no-password");
    let given = flags.value("new-user-password").filter(|password| !password.is_empty());
    let (name, password) = match (given, argument.split_once(':')) {
        _ if no_password => (argument, String::new()),
        (Some(password), _) => (argument, password.to_owned()),
        (None, Some(("", _))) => return Err(bad_arguments("empty user name is not allowed")),
        (None, Some((name, password))) => (name.to_owned(), password.to_owned()),
        (None, None) => {
            let password = read_new_password(context, &argument).await?;
            (argument, password)
        }
    };
    let options = Some(UserAddOptions { no_password });
    Ok(UserAddRequest { name, password, options, ..UserAddRequest::default() })
}

async fn read_new_password<P>(context: &Context<'_, P>, name: &str) -> Result<String, CliError> {
    let console = context.printer.console;
    let is_interactive = context.line.flags.is_set_by_default("interactive");
    let password = if is_interactive {
        password::prompt(console, &format!("Password of {name}: ")).await?
    } else {
        args::text(&process::read_line().await?.into())?.trim().to_owned()
    };
    if password.is_empty() {
        return Err(bad_arguments("empty password"));
    }
    if is_interactive {
        confirm_password(console, name, &password).await?;
    }
    Ok(password)
}

/// Asks again for the password that `--create-root` will set, because a typing mistake would lock the
/// operator out. A script that pipes the password gives it only once.
pub(super) async fn confirm_root_password(
    settings: &V3Settings,
    console: Console,
) -> Result<(), CliError> {
    let Some((name, Some(typed))) = &settings.common.user else { return Ok(()) };
    if stdin().is_terminal() { confirm_password(console, name, typed).await } else { Ok(()) }
}

async fn confirm_password(console: Console, name: &str, typed: &str) -> Result<(), CliError> {
    let confirmation = format!("Type password of {name} again for confirmation: ");
    if password::prompt(console, &confirmation).await? != typed {
        return Err(bad_arguments("given passwords are different"));
    }
    Ok(())
}

pub(super) async fn role<P: Platform>(
    context: &Context<'_, P>,
    command: &str,
) -> Result<(), CliError> {
    let Context { line, client, printer, .. } = context;
    let name = || line.texts(&format!("role {command} command requires role name as its argument"));
    let (request, summary) = match command {
        "list" => {
            let [] = line.texts("role list command requires no arguments")?;
            let response = client.call(RpcRequest::RoleList(EmptyRequest {})).await?;
            return printer.print(&Report::Roles(&response));
        }
        "get" => {
            let [name] = name()?;
            return print_role(context, &name).await;
        }
        "add" => {
            let [name] = name()?;
            let summary = format!("Role {name} created");
            (RpcRequest::RoleAdd(RoleAddRequest { name }), summary.into())
        }
        "delete" => {
            let [role] = name()?;
            let summary = format!("Role {role} deleted");
            (RpcRequest::RoleDelete(RoleRequest { role }), summary.into())
        }
        "grant-permission" => grant_permission(line)?,
        _ => revoke_permission(line)?,
    };
    let response = client.call(request).await?;
    printer.print(&Report::Done { response: &response, summary })
}

async fn print_role<P: Platform>(context: &Context<'_, P>, name: &str) -> Result<(), CliError> {
    let request = RpcRequest::RoleGet(RoleRequest { role: name.to_owned() });
    let response = context.client.call(request).await?;
    context.printer.print(&Report::Role { name, response: &response })
}

/// Returns the request, and the line to print if it succeeds.
fn grant_permission(line: &CommandLine) -> Result<(RpcRequest, Vec<u8>), CliError> {
    let [name, kind, key, end @ ..] = line.arguments.as_slice() else {
        return Err(bad_arguments(
            "role grant command requires role name, permission type, and key [endkey] as its \
             argument",
        ));
    };
    let (name, kind) = (args::text(name)?, args::text(kind)?);
    let perm_type = match kind.to_lowercase().as_str() {
        "read" => PermissionType::Read,
        "write" => PermissionType::Write,
        "readwrite" => PermissionType::Readwrite,
        _ => {
            let invalid = bad_arguments(format!("invalid permission type: {kind}"));
            return Err(invalid.hint("use read, write or readwrite"));
        }
    };
    let (key, range_end) = permission_range(line, key, end.first())?;
    let perm = Some(Permission { perm_type: perm_type.into(), key, range_end });
    let summary = format!("Role {name} updated").into();
    Ok((RpcRequest::RoleGrantPermission(RoleGrantPermissionRequest { name, perm }), summary))
}

/// Returns the request, and the line to print if it succeeds.
fn revoke_permission(line: &CommandLine) -> Result<(RpcRequest, Vec<u8>), CliError> {
    let [name, start, end @ ..] = line.arguments.as_slice() else {
        return Err(bad_arguments(
            "role revoke-permission command requires role name and key [endkey] as its argument",
        ));
    };
    let (key, range_end) = permission_range(line, start, end.first())?;
    let subject = match &range_end[..] {
        [] => [b"key ", &start[..]].concat(),
        OPEN_END => [b"range [", &start[..], b", <open ended>"].concat(),
        end => [b"range [", &start[..], b", ", end, b")"].concat(),
    };
    let summary = [b"Permission of ", &subject[..], b" is revoked from role ", name].concat();
    let request = RoleRevokePermissionRequest { role: args::text(name)?, key, range_end };
    Ok((RpcRequest::RoleRevokePermission(request), summary))
}

fn permission_range(
    line: &CommandLine,
    key: &Bytes,
    end: Option<&Bytes>,
) -> Result<(Bytes, Bytes), CliError> {
    let unexpected = |flag| bad_arguments(format!("unexpected endkey argument with --{flag} flag"));
    match (end, line.flags.is_set("prefix"), line.flags.is_set("from-key")) {
        (Some(_), true, _) => Err(unexpected("prefix")),
        (Some(_), _, true) => Err(unexpected("from-key")),
        (_, true, true) => {
            Err(bad_arguments("--from-key and --prefix flags are mutually exclusive"))
        }
        (_, true, _) => Ok(prefix_range(key)),
        (_, _, true) => Ok(open_range(key)),
        (end, ..) => Ok((open_range(key).0, end.cloned().unwrap_or_default())),
    }
}

/// Runs `auth enable`, `auth disable` or `auth status`.
pub(super) async fn switch<P: Platform>(
    context: &Context<'_, P>,
    command: &str,
) -> Result<(), CliError> {
    let Context { line, client, printer, .. } = context;
    let [] = line.texts(&format!("auth {command} command does not accept any arguments"))?;
    let change = |request| client.call::<HeaderResponse>(request);
    match command {
        "status" => {
            let response = client.call(RpcRequest::AuthStatus(EmptyRequest {})).await?;
            printer.print(&Report::AuthStatus(&response))
        }
        "disable" => {
            change(RpcRequest::AuthDisable(EmptyRequest {})).await?;
            printer.line("Authentication Disabled")
        }
        _ => {
            if line.flags.is_set("create-root") {
                let password = match &context.settings.common.user {
                    Some((name, Some(it))) if name == ROOT && !it.is_empty() => it.clone(),
                    _ => {
                        return Err(bad_arguments(
                            "--create-root needs --user root and a password",
                        ));
                    }
                };
                let root = UserAddRequest { name: ROOT.into(), password, ..Default::default() };
                match change(RpcRequest::UserAdd(root)).await {
                    Err(error) if !error.is(RpcError::UserExists) => return Err(error.into()),
                    _ => {}
                }
            }
            let shows_v2_keys =
                || lookup::has_v2_key(client.platform().clone(), &context.settings.common, b"/");
            let has_shown_v2_keys = shows_v2_keys().await;
            let enable = || change(RpcRequest::AuthEnable(EmptyRequest {}));
            match enable().await {
                Err(error) if error.is(RpcError::RootWithoutRole) => {
                    match change(RpcRequest::RoleAdd(RoleAddRequest { name: ROOT.into() })).await {
                        Err(error) if !error.is(RpcError::RoleExists) => return Err(error.into()),
                        _ => {}
                    }
                    let grant = UserGrantRoleRequest { user: ROOT.into(), role: ROOT.into() };
                    change(RpcRequest::UserGrantRole(grant)).await?;
                    enable().await?
                }
                enabled => enabled?,
            };
            if has_shown_v2_keys && !shows_v2_keys().await {
                printer.console.warn(V2_KEYS_CLOSED);
            }
            printer.line("Authentication Enabled")
        }
    }
}
