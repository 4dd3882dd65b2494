//! Tests unmodified v3 client libraries: two for Python, and one for Node.js.

use std::path::PathBuf;
use std::process::Command;
use std::thread;

use crate::support::cluster::Cluster;
use crate::support::require;

/// The system's interpreter, which finds the libraries that the distribution installs.
const PYTHON: &str = "/usr/bin/python3";
/// Node.js finds libraries through `NODE_PATH`.
const NODE: &str = "node";

/// A script that exercises a client library against a cluster.
struct ClientScript {
    program: &'static str,
    script: &'static str,
    /// Interpreter arguments that succeed only if the library is installed.
    probe: [&'static str; 2],
    library: &'static str,
}

impl ClientScript {
    /// Runs the script with and without TLS. `addresses` builds its arguments.
    fn check(&self, members: usize, addresses: fn(&Cluster) -> Vec<String>) {
        let library = format!("the library {} for {}", self.library, self.program);
        require::installed(&library, Command::new(self.program).args(self.probe));
        thread::scope(|scope| {
            scope.spawn(|| self.run(Cluster::new(members), addresses, false));
            scope.spawn(|| self.run(Cluster::new(1).with_tls(), addresses, true));
        });
    }

    fn run(&self, mut cluster: Cluster, addresses: fn(&Cluster) -> Vec<String>, with_tls: bool) {
        cluster.start_and_await_all();
        let data = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/data");
        let mut command = Command::new("timeout");
        command.args(["120", self.program]).arg(PathBuf::from(data).join(self.script));
        command.args(addresses(&cluster));
        // Python prefers these variables to the CA that the script names.
        command.env_remove("REQUESTS_CA_BUNDLE").env_remove("CURL_CA_BUNDLE");
        // Prints the name of each step, to show which one fails or hangs.
        command.env("VERBOSE", "1");
        if with_tls {
            command
                .args(["ca.pem", "member.pem", "member.key"].map(|file| cluster.dir().join(file)));
        }
        let output = command.output().expect("the command runs");
        let [stdout, stderr] = [output.stdout, output.stderr]
            .map(|bytes| String::from_utf8_lossy(&bytes).into_owned());
        assert!(output.status.success(), "with TLS: {with_tls}\n{stderr}");
        assert_eq!(stdout, "all of it holds\n");
    }
}

fn host_and_port(cluster: &Cluster) -> Vec<String> {
    let url = cluster.url(0, "");
    let (_, address) = url.split_once("://").expect("a URL");
    address.split(':').map(str::to_owned).collect()
}

#[test]
#[ignore = "needs python3-etcd3"]
fn python_etcd3_client_works() {
    let probe = ["-c", "import etcd3"];
    ClientScript { program: PYTHON, script: "v3_etcd3.py", probe, library: "etcd3" }
        .check(1, host_and_port);
}

#[test]
#[ignore = "needs python3-etcd3gw"]
fn python_etcd3gw_client_works() {
    let probe = ["-c", "import etcd3gw"];
    ClientScript { program: PYTHON, script: "v3_etcd3gw.py", probe, library: "etcd3gw" }
        .check(1, host_and_port);
}

#[test]
#[ignore = "needs node-etcd3"]
fn node_etcd3_client_works() {
    let probe = ["-e", "require('etcd3')"];
    ClientScript { program: NODE, script: "v3_etcd3.js", probe, library: "etcd3" }
        .check(3, |cluster| vec![cluster.client_urls().join(",")]);
}
