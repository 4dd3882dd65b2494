//! Runs HAProxy or nginx in front of members.

use std::fs;
use std::path::Path;
use std::process::Command;

use super::program::installed;
use crate::support::address::unique_address;
use crate::support::process::Process;

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Balancer {
    HaProxy,
    Nginx,
}

impl Balancer {
    /// Starts the balancer with its files below `dir`. Returns its process and its `HOST:PORT`.
    pub(super) fn start(self, members: &[String], dir: &Path) -> (Process, String) {
        let host = unique_address().to_string();
        let (address, dir) = (format!("{host}:2379"), dir.join(host));
        fs::create_dir(&dir).expect("a directory is created");
        let (program, flags, config): (_, &[&str], _) = match self {
            Self::HaProxy => ("haproxy", &["-f"], haproxy_config(&address, members)),
            Self::Nginx => {
                ("nginx", &["-p", ".", "-e", "stderr", "-c"], nginx_config(&address, members))
            }
        };
        fs::write(dir.join("config"), config).expect("the configuration is written");
        let mut command = Command::new(installed("balancers/usr/sbin").join(program));
        command.args(flags).arg("config").current_dir(&dir);
        (Process::start(command, &dir.join(format!("{program}.log"))), address)
    }
}

fn haproxy_config(address: &str, members: &[String]) -> String {
    let servers = Vec::from_iter(members.iter().map(|it| format!("server {it} {it} check")));
    format!(
        "global
            maxconn 200
        listen etcd
            bind {address}
            mode http
            balance roundrobin
            option httpchk GET /version
            option redispatch
            timeout connect 5s
            timeout client 50s
            timeout server 50s
            {}\n",
        servers.join("\n")
    )
}

/// nginx has no health checks. It notices a silent member only if its read timeout is shorter than
/// the client's. A member must also return from `fail_timeout` before the next one restarts.
fn nginx_config(address: &str, members: &[String]) -> String {
    let servers = Vec::from_iter(members.iter().map(|it| format!("server {it} fail_timeout=3s;")));
    let temporary = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"];
    format!(
        "daemon off;
        master_process off;
        pid pid;
        events {{}}
        http {{
            access_log off;
            {}
            upstream etcd {{ {} }}
            server {{
                listen {address};
                location / {{
                    proxy_pass http://etcd;
                    proxy_http_version 1.1;
                    proxy_read_timeout 3s;
                }}
            }}
        }}\n",
        temporary.map(|module| format!("{module}_temp_path temporary;")).concat(),
        servers.concat()
    )
}
