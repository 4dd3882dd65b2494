//! Tests the image, the Compose file and the Helm chart, with Podman and a real kube-apiserver.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::process::Command;
use std::sync::mpsc::{self, Receiver};
use std::time::Duration;

use serde_json::{Value, json};

use crate::support::background::Background;
use crate::support::certificates::TestCa;
use crate::support::client::Client;
use crate::support::cluster::Cluster;
use crate::support::kubernetes::{ApiServer, releases};
use crate::support::podman::{IMAGE, Podman, SCRATCH_DIR, packaged, stdout_of};
use crate::support::v3_client::{V3Client, base64};
use crate::support::wait::{WAIT_TIMEOUT, wait_for, wait_within};
use crate::support::{require, sandbox};

const SECURE_VALUES: &str = "tls.secretName=tls,auth.secretName=root,backup.claimName=backups";
const BUCKET_VALUES: &str = "tls.secretName=tls,auth.secretName=root,backup.to=s3://b/p,backup.follow=true,\
    backup.recipients={age1a,age1b},s3.secretName=aws,s3.caSecretName=ca,s3.serviceAccountName=s3,\
    restore.from=s3://b/p,restore.identitySecretName=age";
const POD_DOMAIN: &str = "quorate-peers.default.svc.cluster.local";

/// Writes new keys through all members in turn, and remembers those that were acknowledged.
struct VerifiedWriter {
    client: V3Client,
    urls: Vec<String>,
    acknowledged: BTreeSet<String>,
    acks: Receiver<String>,
    _thread: Background<()>,
}

impl VerifiedWriter {
    fn start(client: Client, urls: Vec<String>) -> Self {
        let (client, (sender, acks)) = (V3Client::new(client, "root"), mpsc::channel());
        let (writer, targets) = (client.with_timeout(Duration::from_secs(5)), urls.clone());
        let thread = Background::start(move |stop| {
            let turns = (0..).zip(targets.iter().cycle());
            for (number, url) in turns.take_while(|_| stop.pause(Duration::from_millis(100))) {
                let key = base64(&format!("key{number}"));
                if writer.call(url, "kv/put", &json!({"key": key}).to_string()).is_ok() {
                    let _ = sender.send(key);
                }
            }
        });
        Self { client, urls, acknowledged: BTreeSet::new(), acks, _thread: thread }
    }

    /// Waits until the first `size` members are the only ones, and all vote. Then checks that writes
    /// succeed, and that each member has all of them.
    fn verify(&mut self, size: usize) {
        let urls = &self.urls[..size];
        for url in urls {
            wait_within(3 * WAIT_TIMEOUT, "all members vote", || {
                let list = self
                    .client
                    .call(url, "cluster/member/list", r#"{"linearizable": true}"#)
                    .ok()?;
                let members = items(&list["members"]);
                (members.len() == size && members.iter().all(|it| it["isLearner"] != true))
                    .then_some(())
            });
        }
        self.acknowledged.extend(self.acks.try_iter());
        self.acknowledged
            .insert(self.acks.recv_timeout(3 * WAIT_TIMEOUT).expect("a write succeeds"));
        for url in urls {
            let all = r#"{"key": "AA==", "range_end": "AA=="}"#;
            let range = wait_for("a read succeeds", || self.client.call(url, "kv/range", all).ok());
            let stored = items(&range["kvs"]).iter().map(|kv| text(&kv["key"]).into()).collect();
            assert_eq!(self.acknowledged.difference(&stored).next(), None, "{url} has lost a key");
        }
    }
}

fn items(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}

fn text(value: &Value) -> &str {
    value.as_str().expect("a string")
}

#[test]
#[ignore = "needs root, Podman"]
fn compose_cluster_survives_the_loss_of_each_volume() {
    let Some(podman) = Podman::enter() else { return };
    let up = |services: &[&str]| {
        let mut compose = podman.command("podman-compose");
        compose.args(["-p", "quorate", "-f"]).arg(packaged("compose.yaml"));
        stdout_of(compose.args(["up", "-d", "--no-build"]).args(services))
    };
    up(&[]);
    let urls = [2379, 22379, 32379].map(|port| format!("http://127.0.0.1:{port}"));
    let mut writer = VerifiedWriter::start(Client::new(), urls.to_vec());
    writer.verify(3);
    let browser = BTreeMap::from([("Accept".to_owned(), "text/html".to_owned())]);
    let page = Client::new().request("GET", &format!("{}/", urls[0]), &browser, None);
    assert!(page.unwrap().ok().body.contains("<title>"));
    for service in ["infra0", "infra1", "infra2"] {
        podman.run(&format!("rm --force --time=0 quorate_{service}_1"));
        podman.run(&format!("volume rm quorate_{service}"));
        up(&[service]);
        writer.verify(3);
    }

    // Manifests for etcd call these, in place of the entrypoint or after it.
    for command in [
        "/usr/local/bin/etcd --version",
        "etcdctl --endpoints=infra0:2379 --dial-timeout=60s snapshot save saved.db",
        "etcdutl snapshot status saved.db",
        "quorate etcdutl snapshot restore saved.db --data-dir restored",
    ] {
        podman.run(&format!("exec quorate_infra0_1 {command}"));
    }
    let version = podman.run(&format!("run --network=none {IMAGE} /usr/local/bin/etcd --version"));
    assert!(version.contains("etcd Version"), "{version}");
}

fn helm_template(values: &str) -> Command {
    let mut helm = Command::new(require::path_in("QUORATE_HELM", "Helm"));
    helm.args(["template", "quorate"]).arg(packaged("chart"));
    helm.args(["--namespace=default", "--set", values]);
    helm
}

#[test]
#[ignore = "needs Helm"]
fn chart_checks_its_values_and_renders_custom_resources() {
    for (values, cause) in [
        ("replicas=0", "replicas"),
        ("replica=3", "replica"),
        ("auth.secretName=a", "needs tls"),
        ("image.tag=0.9.6", "this chart needs"),
        ("restore.from=/backups", "needs backup.claimName"),
        ("backup.to=s3://b/p", "needs backup.recipients"),
        ("backup.to=gs://b/p", "/backup/to"),
    ] {
        let error = sandbox::run(&mut helm_template(values)).unwrap_err();
        assert!(error.split_once("Error:").is_some_and(|it| it.1.contains(cause)), "{error}");
    }
    let rendered = stdout_of(&mut helm_template("prometheus.enabled=true,tls.issuerRef.name=ca"));
    for expected in ["kind: PodMonitor", "QuorateQuorumLost", &format!("*.{POD_DOMAIN}"), IMAGE] {
        assert!(rendered.contains(expected), "{expected} is missing in {rendered}");
    }
    let off_site = stdout_of(&mut helm_template(BUCKET_VALUES));
    let (_, job) = off_site.split_once("kind: Deployment").expect("the backup is continuous");
    let job = job.split("\n---").next().unwrap_or_default();
    for expected in
        ["-to-dir=s3://b/p", "-recipient=age1b", "backup:$(BACKUP_PASSWORD)", "name: \"aws\""]
    {
        assert!(job.contains(expected), "{expected} is missing in {job}");
    }
    assert!(!job.contains("root") && !job.contains("identity"), "{job}");
    assert!(off_site.contains("-identity=") && !off_site.contains("/backups"), "{off_site}");
    let allow_list = format!("-peer-cert-allowed-hostname=quorate-0.{POD_DOMAIN}");
    assert!(rendered.contains(&allow_list), "{rendered}");
    let assigned =
        stdout_of(&mut helm_template("platformAssignsUser=true,replicas=2,backup.claimName=b"));
    assert!(!assigned.contains("65532") && assigned.contains("maxUnavailable: 0"), "{assigned}");
    assert_eq!(assigned.matches(" image: ").count(), assigned.matches("256Mi").count());
    let own_list = "tls.secretName=tls,extraArgs={-peer-cert-allowed-cn=member}";
    assert!(!stdout_of(&mut helm_template(own_list)).contains(&allow_list));

    let mut install = Command::new(require::path_in("QUORATE_HELM", "Helm"));
    install.args(["install", "--dry-run=client", "quorate"]).arg(packaged("chart"));
    let notes = stdout_of(install.env("KUBECONFIG", "/dev/null"));
    assert!(notes.contains("may not pause for minReadySeconds"), "{notes}");
}

/// The objects of a rendered chart, by `KIND/NAME`.
type Objects = BTreeMap<String, Value>;

/// Runs `test` with a kube-apiserver, its store, and a function that makes commands of kubectl.
fn with_api_server<T>(test: impl FnOnce(&Cluster, &dyn Fn(&str) -> Command) -> T) -> T {
    let (cluster, ca) = (Cluster::started(1), TestCa::new("kubernetes"));
    let release = releases().pop().expect("a release of Kubernetes");
    let _server = ApiServer::start(&release, &cluster, &ca, Duration::from_secs(3600));
    let kubectl = |words: &str| {
        let mut command = Command::new(release.join("kubectl"));
        command.current_dir(cluster.dir()).env("KUBECONFIG", "/dev/null").args([
            &format!("--server=https://{}:6443", cluster.host()),
            "--certificate-authority=kube-ca.pem",
            "--client-certificate=kube-root.pem",
            "--client-key=kube-root.key",
            "--cache-dir=cache",
            "--warnings-as-errors",
        ]);
        command.args(words.split(' '));
        command
    };
    // The level is enforced on pods. For their templates, the same check gives a warning.
    let label = "label --overwrite namespace default pod-security.kubernetes.io/warn=restricted";
    wait_for("the namespace is restricted", || sandbox::run(&mut kubectl(label)).ok());
    wait_for("an unrestricted pod is noticed", || {
        let result = sandbox::run(&mut kubectl("create job any --image=any --dry-run=server"));
        result.err().filter(|error| error.contains("PodSecurity"))
    });
    test(&cluster, &kubectl)
}

/// Renders the chart with each set of values, and has kube-apiserver validate and complete it.
fn admit<const N: usize>(values: [String; N]) -> [Objects; N] {
    with_api_server(|cluster, kubectl| {
        values.map(|values| {
            let rendered = stdout_of(&mut helm_template(&values));
            fs::write(cluster.dir().join("chart.yaml"), rendered).expect("a file is written");
            let json = stdout_of(&mut kubectl("create -f chart.yaml --dry-run=server -o json"));
            let objects = serde_json::Deserializer::from_str(&json).into_iter::<Value>();
            let key =
                |it: &Value| format!("{}/{}", text(&it["kind"]), text(&it["metadata"]["name"]));
            objects.map(|it| it.expect("kubectl prints JSON")).map(|it| (key(&it), it)).collect()
        })
    })
}

#[test]
#[ignore = "needs Helm, Kubernetes"]
fn upgrade_must_reach_a_member_only_while_a_pod_is_ready() {
    with_api_server(|cluster, kubectl| {
        let config = json!({
            "current-context": "it",
            "contexts": [{"name": "it", "context": {"cluster": "it", "user": "it"}}],
            "clusters": [{"name": "it", "cluster": {
                "server": format!("https://{}:6443", cluster.host()),
                "certificate-authority": "kube-ca.pem",
            }}],
            "users": [{"name": "it", "user": {
                "client-certificate": "kube-root.pem", "client-key": "kube-root.key",
            }}],
        });
        fs::write(cluster.dir().join("config"), config.to_string()).expect("a file is written");
        let apply = || {
            let mut helm = helm_template(SECURE_VALUES);
            helm.current_dir(cluster.dir()).env("KUBECACHEDIR", "cache");
            let rendered = stdout_of(helm.args([
                "--kubeconfig=config",
                "--dry-run=server",
                "--take-ownership",
            ]));
            fs::write(cluster.dir().join("chart.yaml"), rendered).expect("a file is written");
            stdout_of(&mut kubectl("apply -f chart.yaml"))
        };
        apply();
        assert!(!apply().contains("quorate-reach"));
        let ready = r#"{"status": {"replicas": 3, "readyReplicas": 2}}"#;
        stdout_of(kubectl("patch statefulset quorate --subresource=status -p").arg(ready));
        apply();
        let job = stdout_of(&mut kubectl("get job quorate-reach -o json"));
        // A login would need a quorum.
        assert!(job.contains("https://quorate-2.") && !job.contains("ETCDCTL_USER"), "{job}");
    });
}

/// The port at which the test reaches a port of a pod.
const fn host_port(ordinal: usize, port: u64) -> u64 {
    port + 10 * ordinal as u64
}

/// Does for a rendered chart what Kubernetes' controllers and the kubelet would do.
struct Kubelet<'a> {
    podman: &'a Podman,
    objects: &'a Objects,
}

impl Kubelet<'_> {
    fn pod_command(&self, name: &str, pod: &Value, options: &str) -> Command {
        let container = &pod["containers"][0];
        let mut env = BTreeMap::new();
        for source in items(&container["envFrom"]) {
            let map =
                &self.objects[&format!("ConfigMap/{}", text(&source["configMapRef"]["name"]))];
            let data = map["data"].as_object().expect("an object");
            env.extend(data.iter().map(|(key, value)| (key.as_str(), text(value).to_owned())));
        }
        let expand = |value: &Value, env: &BTreeMap<&str, String>| {
            env.iter()
                .fold(text(value).to_owned(), |it, (key, to)| it.replace(&format!("$({key})"), to))
        };
        for variable in items(&container["env"]) {
            let value = match &variable["valueFrom"] {
                from if from["fieldRef"]["fieldPath"] == "metadata.name" => name.into(),
                from if from["secretKeyRef"] == json!({"name": "root", "key": "password"}) => {
                    "root".into()
                }
                from if from["secretKeyRef"]["name"] == "quorate-backup-user" => "generated".into(),
                from if from["configMapKeyRef"]["optional"] == true => continue,
                _ => expand(&variable["value"], &env),
            };
            env.insert(text(&variable["name"]), value);
        }
        let mut command = self.podman.command("podman");
        command.args(["run", "--name", name, "--network=pods", "--cap-drop=ALL"]);
        command.args(["--read-only", "--read-only-tmpfs=false"]).args(options.split_whitespace());
        command.arg(format!("--user={}", pod["securityContext"]["runAsUser"]));
        command.args(env.iter().map(|(key, value)| format!("--env={key}={value}")));
        for mount in items(&container["volumeMounts"]) {
            let path = text(&mount["mountPath"]);
            command.arg(match text(&mount["name"]) {
                secret @ ("tls" | "auth") => format!("--volume={SCRATCH_DIR}/{secret}:{path}:ro"),
                claim => format!("--volume={claim}-{name}:{path}:U"),
            });
        }
        command.arg(text(&container["image"]));
        command.args(items(&container["args"]).iter().map(|arg| expand(arg, &env)));
        command
    }

    fn run_job(&self, job: &Value) {
        wait_within(3 * WAIT_TIMEOUT, "the job succeeds", || {
            let mut pod = self.pod_command("job", &job["spec"]["template"]["spec"], "--rm");
            sandbox::run(&mut pod).inspect_err(|error| eprintln!("{error}")).ok()
        });
    }

    fn run_hooks(&self, event: &str) {
        for object in self.objects.values() {
            let events = object["metadata"]["annotations"]["helm.sh/hook"].as_str();
            if events.is_some_and(|events| events.contains(event)) {
                self.run_job(object);
            }
        }
    }

    /// Goes from `running` pods to the chart's number, and returns that. Volumes are retained.
    fn scale(&self, running: usize) -> usize {
        let set = &self.objects["StatefulSet/quorate"]["spec"];
        let (replicas, pod) =
            (set["replicas"].as_u64().expect("a number") as usize, &set["template"]["spec"]);
        for ordinal in replicas..running {
            self.podman.run(&format!("rm --force quorate-{ordinal}"));
        }
        for ordinal in running..replicas {
            let name = format!("quorate-{ordinal}");
            let ports = [2379, 2381]
                .map(|port| format!("-p 127.0.0.1:{}:{port}", host_port(ordinal, port)));
            let options =
                format!("--detach --network-alias={name}.{POD_DOMAIN} {}", ports.join(" "));
            stdout_of(&mut self.pod_command(&name, pod, &options));
        }
        for (ordinal, probe) in
            (0..replicas).flat_map(|it| [(it, "livenessProbe"), (it, "readinessProbe")])
        {
            let get = &pod["containers"][0][probe]["httpGet"];
            let port = host_port(ordinal, get["port"].as_u64().expect("a number"));
            let url = format!("http://127.0.0.1:{port}{}", text(&get["path"]));
            let client = Client::with_timeout(Duration::from_secs(5));
            wait_within(3 * WAIT_TIMEOUT, &url, || {
                let response = client.get(&url).inspect_err(|_| self.restart_if_removed(ordinal));
                response.ok().filter(|it| it.status == 200)
            });
        }
        replicas
    }

    /// A pod on an old volume exits if it hears of its removal only after it has started. The kubelet
    /// would restart it after any exit, but here that would hide a crash.
    fn restart_if_removed(&self, ordinal: usize) {
        let format = "--format={{.State.Status}},{{.State.ExitCode}}";
        if self.podman.run(&format!("container inspect {format} quorate-{ordinal}")).trim()
            == "exited,0"
        {
            self.podman.run(&format!("start quorate-{ordinal}"));
        }
    }
}

#[test]
#[ignore = "needs root, Podman, Helm, Kubernetes"]
fn chart_is_admitted_and_scales_with_tls_and_auth() {
    let Some(podman) = Podman::enter() else { return };
    let secure = |replicas| format!("{SECURE_VALUES},replicas={replicas}");
    let other =
        "backup.claimName=b,backup.follow=true,requireSeparateNodes=true,restore.from=/backups"
            .to_owned();
    let [one, three, five, ..] =
        admit([secure(1), secure(3), secure(5), other, BUCKET_VALUES.into()]);
    let template = |objects: &Objects| objects["StatefulSet/quorate"]["spec"]["template"].clone();
    assert_eq!(template(&one), template(&five), "scaling restarts no pod");

    let ca = TestCa::new("chart");
    let issued = ca.issue(&[&format!("*.{POD_DOMAIN}"), "127.0.0.1"]);
    fs::create_dir(format!("{SCRATCH_DIR}/tls")).unwrap();
    for (name, pem) in
        [("ca.crt", &ca.pem), ("tls.crt", &issued.certificate), ("tls.key", &issued.key)]
    {
        fs::write(format!("{SCRATCH_DIR}/tls/{name}"), pem).unwrap();
    }
    sandbox::sh(&format!(
        "cd {SCRATCH_DIR} && mkdir auth && echo root >auth/password && chmod -R a+rX tls auth"
    ));
    podman.run("network create pods");

    let installed = Kubelet { podman: &podman, objects: &three };
    // Argo CD runs these before the first installation too.
    installed.run_hooks("pre-upgrade");
    let mut running = installed.scale(0);
    let urls: Vec<_> =
        (0..5).map(|it| format!("https://127.0.0.1:{}", host_port(it, 2379))).collect();
    let client = Client::with_tls(&ca, None);
    let mut writer = VerifiedWriter::start(client.clone(), urls.clone());
    writer.verify(running);
    let anonymous = client.post_json(&format!("{}/v3/kv/range", urls[0]), r#"{"key": "AA=="}"#);
    assert!(anonymous.unwrap().body.contains("user name is empty"));
    for objects in [&five, &three, &one, &three] {
        let upgraded = Kubelet { podman: &podman, objects };
        upgraded.run_hooks("pre-upgrade");
        running = upgraded.scale(running);
        writer.verify(running);
    }
    let adds_user = three.iter().find(|(name, _)| name.starts_with("Job/quorate-user-"));
    installed.run_job(adds_user.expect("the chart adds the backup's user").1);
    installed.run_job(&three["CronJob/quorate-backup"]["spec"]["jobTemplate"]);
}
