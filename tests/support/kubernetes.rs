//! A real kube-apiserver on a cluster, with a client that creates objects and one that watches them.

use std::collections::BTreeSet;
use std::env;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use super::background::{Background, StopSignal};
use super::certificates::TestCa;
use super::client::{Client, TestResponse};
use super::cluster::Cluster;
use super::process::Process;
use super::require;
use super::wait::{WAIT_TIMEOUT, wait_for, wait_until, wait_within};

/// Lists directories with `kubeadm`, `kubectl` and `kube-apiserver`, one for each release.
const RELEASES_VAR: &str = "QUORATE_KUBERNETES";

const WRITE_INTERVAL: Duration = Duration::from_millis(40);

/// The directories of the releases of Kubernetes.
pub(crate) fn releases() -> Vec<PathBuf> {
    env::split_paths(&require::path_in(RELEASES_VAR, "Kubernetes")).collect()
}

/// A kube-apiserver under load.
pub(crate) struct ApiServer {
    process: Process,
    objects: Objects,
    /// How many objects the writer has created, and how many events the watcher has seen.
    created: Arc<AtomicUsize>,
    seen: Arc<AtomicUsize>,
    writer: Background<Duration>,
    watcher: Background<Vec<String>>,
}

/// The config maps of one namespace, which are named by consecutive numbers.
#[derive(Clone)]
struct Objects {
    client: Client,
    url: String,
}

impl ApiServer {
    /// Starts the server on all client URLs of `cluster`, and then the two clients. If the cluster
    /// uses TLS, it must trust `ca`. The server then presents a certificate of the user `root`.
    pub(crate) fn start(
        release: &Path,
        cluster: &Cluster,
        ca: &TestCa,
        compaction_interval: Duration,
    ) -> Self {
        let (dir, host) = (cluster.dir(), cluster.host());
        ca.write(&dir.join("kube-ca.pem"));
        ca.issue(&[host]).write(dir, "kube");
        ca.issue_for_user("root").write(dir, "kube-root");
        let mut command = Command::new(release.join("kube-apiserver"));
        command.current_dir(dir).args([
            &format!("--etcd-servers={}", cluster.client_urls().join(",")),
            &format!("--bind-address={host}"),
            // The server only publishes this address, and refuses to publish a loopback one.
            "--advertise-address=192.0.2.1",
            "--tls-cert-file=kube.pem",
            "--tls-private-key-file=kube.key",
            "--client-ca-file=kube-ca.pem",
            "--service-account-issuer=test",
            "--service-account-key-file=kube.pem",
            "--service-account-signing-key-file=kube.key",
            "--service-cluster-ip-range=10.96.0.0/24",
            // Without a cache, the watch is served by the cluster itself.
            "--watch-cache-sizes=configmaps#0",
            &format!("--etcd-compaction-interval={}s", compaction_interval.as_secs()),
        ]);
        if cluster.url(0, "").starts_with("https") {
            command.args(["--etcd-cafile=kube-ca.pem", "--etcd-certfile=kube-root.pem"]);
            command.arg("--etcd-keyfile=kube-root.key");
        }
        let mut process = Process::start(command, &dir.join("kube-apiserver.log"));
        let objects = Objects {
            client: Client::with_tls(ca, Some(&ca.issue_for_user("admin"))),
            url: format!("https://{host}:6443/api/v1/namespaces/default/configmaps"),
        };
        wait_within(5 * WAIT_TIMEOUT, "kube-apiserver is ready", || {
            assert!(process.is_running(), "kube-apiserver has exited");
            let response = objects.client.get(&format!("https://{host}:6443/readyz")).ok()?;
            (response.status == 200).then_some(())
        });
        let version = objects.list().at("/metadata/resourceVersion");
        let [created, seen] = [(); 2].map(|()| Arc::new(AtomicUsize::new(0)));
        let (source, count) = (objects.clone(), Arc::clone(&created));
        let writer = Background::start(move |stop| source.create_all(&count, stop));
        let (source, count) = (objects.clone(), Arc::clone(&seen));
        let watcher = Background::start(move |stop| source.watch_all(version, &count, stop));
        Self { process, objects, created, seen, writer, watcher }
    }

    /// The client of an administrator, and the URL of the config maps in another namespace.
    pub(crate) fn config_maps(&self, namespace: &str) -> (&Client, String) {
        (&self.objects.client, self.objects.url.replace("default", namespace))
    }

    /// Waits until some more objects have been created, and the watcher has seen them.
    pub(crate) fn await_progress(&self) {
        let goal = self.created.load(Ordering::Relaxed) + 10;
        wait_until("new objects are watched", || self.seen.load(Ordering::Relaxed) >= goal);
    }

    /// Stops the load. Checks that every acknowledged object exists, and was watched once and in
    /// order. Returns their number.
    pub(crate) fn finish(mut self) -> usize {
        println!("the slowest creation took {:.1?}", self.writer.stop());
        let created = self.created.load(Ordering::Relaxed);
        let expected: Vec<String> = (0..created).map(object_name).collect();
        let items = self.objects.list().at("/items");
        let listed = items.as_array().into_iter().flatten();
        let listed: BTreeSet<&str> =
            listed.filter_map(|it| it["metadata"]["name"].as_str()).collect();
        let lost: Vec<_> = expected.iter().filter(|name| !listed.contains(name.as_str())).collect();
        assert!(lost.is_empty(), "acknowledged objects are lost: {lost:?}");
        wait_until("all objects are watched", || self.seen.load(Ordering::Relaxed) >= created);
        assert_eq!(self.watcher.stop()[..created], expected, "the events of the watch");
        assert!(self.process.is_running(), "kube-apiserver has exited");
        created
    }
}

impl Objects {
    fn list(&self) -> TestResponse {
        wait_for("the objects are listed", || {
            self.client.get(&self.url).ok().filter(|response| response.status == 200)
        })
    }

    /// Creates one object after the other. A conflict means that an earlier attempt has succeeded.
    /// Returns the longest time between two creations.
    fn create_all(&self, created: &AtomicUsize, stop: &StopSignal) -> Duration {
        let (mut last, mut longest) = (Instant::now(), Duration::ZERO);
        while stop.pause(WRITE_INTERVAL) {
            let name = object_name(created.load(Ordering::Relaxed));
            let object = json!({"metadata": {"name": name}, "data": {"text": "x".repeat(500)}});
            let response = self.client.post_json(&self.url, &object.to_string());
            if response.is_ok_and(|response| [201, 409].contains(&response.status)) {
                created.fetch_add(1, Ordering::Relaxed);
                (last, longest) = (Instant::now(), longest.max(last.elapsed()));
            }
        }
        longest
    }

    /// Returns the names in all events after `version`. Resumes after the last event, as Kubernetes'
    /// clients do.
    fn watch_all(&self, mut version: Value, seen: &AtomicUsize, stop: &StopSignal) -> Vec<String> {
        let mut names = Vec::new();
        while stop.pause(WRITE_INTERVAL) {
            let from = version.as_str().expect("a resource version");
            let url = format!("{}?watch=true&timeoutSeconds=10&resourceVersion={from}", self.url);
            let Ok(stream) = self.client.watch(&url) else { continue };
            for line in stream.lines.map_while(Result::ok) {
                let Ok(event) = serde_json::from_str::<Value>(&line) else { break };
                assert_ne!(event["object"]["code"], 410, "events are lost: {event}");
                if event["type"].as_str().is_none_or(|kind| kind == "ERROR") {
                    break;
                }
                let metadata = &event["object"]["metadata"];
                version = metadata["resourceVersion"].clone();
                names.extend(metadata["name"].as_str().map(str::to_owned));
                seen.store(names.len(), Ordering::Relaxed);
            }
        }
        names
    }
}

fn object_name(number: usize) -> String {
    format!("object-{number}")
}
