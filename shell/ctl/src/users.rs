//! `user`, `role` and `auth`: manage the users and permissions of the v2 API.

use quorate_shell::Platform;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::args::ParsedArgs;
use crate::console::Console;
use crate::failure::{CliError, RequestError};
use crate::keys::v2::clean_path;
use crate::net::{ClusterClient, Request, decode, escape_segment};

#[derive(Default, Deserialize)]
#[serde(default)]
struct Role {
    role: String,
    permissions: Permissions,
}

#[derive(Default, PartialEq, Deserialize)]
#[serde(default)]
struct Permissions {
    kv: Patterns,
}

#[derive(Default, PartialEq, Deserialize)]
#[serde(default)]
struct Patterns {
    read: Option<Vec<String>>,
    write: Option<Vec<String>>,
}

/// Lists the names of all users or roles. `kind` is `user` or `role`.
pub(crate) async fn names<P: Platform>(
    cluster: &ClusterClient<P>,
    kind: &str,
) -> Result<Vec<String>, CliError> {
    let body = cluster.expect_status(&Request::get(format!("/v2/auth/{kind}s")), &[200]).await;
    let list: Value = body.and_then(|body| decode(&body)).map_err(RequestError::into_cli_error)?;
    let listed = list[format!("{kind}s")].as_array().cloned().unwrap_or_default();
    Ok(listed.iter().filter_map(|entry| entry[kind].as_str()).map(str::to_owned).collect())
}

async fn call<P: Platform>(
    cluster: &ClusterClient<P>,
    method: &'static str,
    path: String,
    body: Option<Value>,
) -> Result<bytes::Bytes, CliError> {
    let request = match body {
        Some(body) => Request::json(method, path, body.to_string()),
        None => Request { method, ..Request::get(path) },
    };
    cluster.expect_status(&request, &[200, 201]).await.map_err(RequestError::into_cli_error)
}

/// `auth enable` and `auth disable`
pub(crate) async fn auth<P: Platform>(
    cluster: &ClusterClient<P>,
    console: Console,
    command: &str,
) -> Result<(), CliError> {
    let (method, done) =
        if command == "enable" { ("PUT", "Enabled") } else { ("DELETE", "Disabled") };
    call(cluster, method, "/v2/auth/enable".to_owned(), None).await?;
    console.println(format!("Authentication {done}"));
    Ok(())
}

/// `user list` and `role list`
pub(crate) async fn print<P: Platform>(
    cluster: &ClusterClient<P>,
    console: Console,
    kind: &str,
) -> Result<(), CliError> {
    for name in names(cluster, kind).await? {
        console.println(name);
    }
    Ok(())
}

/// Runs a `user` command on one user. `password` is the new password, if it was prompted for.
pub(crate) async fn user<P: Platform>(
    cluster: &ClusterClient<P>,
    console: Console,
    command: &str,
    name: &str,
    args: &ParsedArgs,
    password: String,
) -> Result<(), CliError> {
    let path = |name: &str| format!("/v2/auth/users/{}", escape_segment(name));
    match command {
        "add" => {
            let (name, password) = match name.split_once(':') {
                Some((name, password)) => (name, password.to_owned()),
                None => (name, password),
            };
            let body = json!({ "user": name, "password": password });
            call(cluster, "PUT", path(name), Some(body)).await?;
            console.println(format!("User {name} created"));
        }
        "get" => {
            let body = call(cluster, "GET", path(name), None).await?;
            let user: Value = decode(&body).map_err(RequestError::into_cli_error)?;
            let roles = user["roles"].as_array().cloned().unwrap_or_default();
            let roles: Vec<&str> = roles.iter().filter_map(|role| role["role"].as_str()).collect();
            let name = user["user"].as_str().unwrap_or(name);
            // etcdctl prints one extra space for each role.
            let blanks = " ".repeat(roles.len());
            console.println(format!("User: {name}\nRoles: {blanks}{}", roles.join(" ")));
        }
        "remove" => {
            call(cluster, "DELETE", path(name), None).await?;
            console.println(format!("User {name} removed"));
        }
        "passwd" => {
            // The PUT would create a user that does not exist. The GET fails for such a user, so a
            // mistyped name gets no account.
            call(cluster, "GET", path(name), None).await?;
            let body = json!({ "user": name, "password": password });
            call(cluster, "PUT", path(name), Some(body)).await?;
            console.println("Password updated");
        }
        grant_or_revoke => {
            let roles: Vec<&str> = args.values("roles").collect();
            let body = json!({ "user": name, grant_or_revoke: roles });
            call(cluster, "PUT", path(name), Some(body)).await?;
            console.println(format!("User {name} updated"));
        }
    }
    Ok(())
}

/// A permission to grant or revoke: a key pattern, with read and write access.
pub(crate) struct Permission<'a> {
    path: &'a str,
    read: bool,
    write: bool,
}

impl<'a> Permission<'a> {
    pub(crate) fn new(args: &'a ParsedArgs) -> Result<Self, CliError> {
        let path = args.value("path").unwrap_or_default();
        if path.is_empty() {
            return Err(CliError::new("No path specified; please use `--path`\n"));
        }
        let clean = clean_path(path);
        if clean != path {
            return Err(CliError::new(format!(
                "Not canonical path; please use `--path={clean}`\n"
            )));
        }
        let [read, write, both] = ["read", "write", "readwrite"].map(|flag| args.is_set(flag));
        if u8::from(read) + u8::from(write) + u8::from(both) != 1 {
            let text = "Please specify exactly one of --read, --write or --readwrite\n";
            return Err(CliError::new(text));
        }
        Ok(Self { path, read: read || both, write: write || both })
    }
}

/// Runs a `role` command on one role.
pub(crate) async fn role<P: Platform>(
    cluster: &ClusterClient<P>,
    console: Console,
    command: &str,
    name: &str,
    permission: Option<Permission<'_>>,
) -> Result<(), CliError> {
    let path = format!("/v2/auth/roles/{}", escape_segment(name));
    let read = async || -> Result<Role, CliError> {
        let body = call(cluster, "GET", path.clone(), None).await?;
        decode(&body).map_err(RequestError::into_cli_error)
    };
    match (command, permission) {
        ("add", _) => {
            if read().await.is_ok() {
                return Err(CliError::new(format!("Role {name} already exists\n")));
            }
            call(cluster, "PUT", path.clone(), Some(json!({ "role": name }))).await?;
            console.println(format!("Role {name} created"));
        }
        ("remove", _) => {
            call(cluster, "DELETE", path.clone(), None).await?;
            console.println(format!("Role {name} removed"));
        }
        (verb, Some(Permission { path: pattern, read: reads, write: writes })) => {
            let before = read().await?;
            let list = |wanted: bool| if wanted { json!([pattern]) } else { Value::Null };
            let kv = json!({ "kv": { "read": list(reads), "write": list(writes) } });
            let body = json!({ "role": name, verb: kv });
            let body = call(cluster, "PUT", path.clone(), Some(body)).await?;
            let after: Role = decode(&body).map_err(RequestError::into_cli_error)?;
            if before.permissions == after.permissions {
                let already = if verb == "grant" { "granted" } else { "revoked" };
                console.print(format!("Role unchanged; already {already}"));
            }
            console.println(format!("Role {name} updated"));
        }
        _ => {
            let Role { role, permissions: Permissions { kv } } = read().await?;
            console.println(format!("Role: {role}"));
            for (kind, patterns) in [("Read", kv.read), ("Write", kv.write)] {
                console.println(format!("KV {kind}:"));
                for pattern in patterns.iter().flatten() {
                    console.println(format!("\t{pattern}"));
                }
            }
        }
    }
    Ok(())
}
