//! Measures the CPU time of single operations that no load covers: scans, documents, proxies and commands.

use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::time::Instant;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use quorate_core::api::v3::{RpcMethod, RpcRequest};
use quorate_core::proto::kv::{RangeRequest, SortOrder, SortTarget};
use quorate_core::proto::maintenance::HashKvRequest;
use quorate_core::proto::watch::{
    WatchCreateRequest, WatchProgressRequest, WatchRequest, WatchRequestUnion,
};
use serde_json::{Value, json};
use ureq::Agent;

use super::kubernetes::BenchResult;
use super::{Experiment, MeasureResult};
use crate::connection::Multiplexer;
use crate::contender::{Contender, url};
use crate::load::Load;
use crate::metric::{Comparison, MetricSpec, MetricUnit, format_number};
use crate::process::{Process, ResourceUsage};
use crate::request::{RequestKind, V3CallKind, VALUE_BYTES, framed, framed_watch};
use crate::servers::{BenchCluster, await_success, free_port};
use crate::settings::BenchSettings;
use crate::wire;

/// The lines of a document of about 500 kB.
const DOCUMENT_LINES: usize = 12_000;
const DOCUMENT_LINE: &str = "  {\"host\": \"web/1\", \"tags\": [\"a\", \"b\"]},\n";

/// A prime, so its multiples reach every key.
const KEY_STRIDE: u64 = 1_000_003;

pub(super) fn all(settings: &BenchSettings) -> Vec<Experiment> {
    let keys = format_number(key_count(settings) as f64);
    let rows = |titles: &[&str]| {
        let row = |title: &&str| {
            let title = format!("{}: CPU time", title.replace("{keys}", &keys));
            MetricSpec::new(title, MetricUnit::Seconds, Comparison::LowerIsBetter)
        };
        titles.iter().map(row).collect()
    };
    let scans = rows(&[
        "v3, {keys} keys with their values",
        "v3, {keys} keys without their values",
        "v3, the newest 10 of {keys} keys",
        "v3, {keys} keys sorted by value",
        "v3, hash of {keys} keys",
    ]);
    let gateway = rows(&["gateway, range of {keys} keys"]);
    let proxy = rows(&["v2 proxy, GET", "v2 proxy, recursive GET of {keys} keys"]);
    let document = rows(&["v2, PUT of a JSON document of 500 kB"]);
    let past_event = rows(&["v2, watch from a past index"]);
    let roles = rows(&["v3, a grant to one of a user's 100 roles, and then a get"]);
    let progress = rows(&["v3, progress request of a stream with {keys} watches"]);
    let commands = rows(&[
        "command get -w protobuf, {keys} keys",
        "command snapshot save, with the member, {keys} keys",
        "command snapshot restore, {keys} keys",
    ]);
    let tls = rows(&["command get, mutual TLS"]);
    vec![
        Experiment::new("operations-scans", scans, measure_scans).without_v2(),
        Experiment::new("operations-gateway", gateway, measure_gateway).without_v2(),
        Experiment::new("operations-proxy", proxy, measure_proxy),
        Experiment::new("operations-document", document, measure_document),
        Experiment::new("operations-past-event", past_event, measure_past_event),
        Experiment::new("operations-roles", roles, measure_roles).without_v2(),
        Experiment::new("operations-progress", progress, measure_progress).without_v2(),
        Experiment::new("operations-commands", commands, measure_commands).without_v2(),
        Experiment::new("operations-tls", tls, measure_tls_command).without_v2(),
    ]
}

const fn key_count(settings: &BenchSettings) -> u64 {
    settings.keys / 20
}

/// Starts a member, and writes v3 keys in a scattered order. Ascending keys would be neighbours in memory,
/// and hide the cache misses of a scan or a restore.
fn start_filled(contender: &Contender, settings: &BenchSettings) -> BenchResult<BenchCluster> {
    let (servers, _) = BenchCluster::start(contender, 1, &[])?;
    let mut client = Multiplexer::<()>::new();
    let channel = client.connect(&servers.address(0).into(), RpcMethod::Put)?;
    let (mut put, count) = (RequestKind::V3(V3CallKind::Put).request(), key_count(settings));
    for batch in Vec::from_iter((0..count).map(|at| at * KEY_STRIDE % count)).chunks(256) {
        for key in batch {
            client.call(channel, (), put.for_key(*key));
        }
        client.await_messages(batch.len(), |(), _| Ok(()))?;
    }
    Ok(servers)
}

/// Repeats `operation` after a warm-up, and returns by how much each has increased `cpu_time`.
fn cpu_per_operation(
    settings: &BenchSettings,
    cpu_time: impl Fn() -> BenchResult<f64>,
    mut operation: impl FnMut() -> BenchResult<()>,
) -> BenchResult<f64> {
    operation()?;
    let (before, started, mut count) = (cpu_time()?, Instant::now(), 0.0);
    while started.elapsed() < settings.duration {
        operation()?;
        count += 1.0;
    }
    Ok((cpu_time()? - before) / count)
}

fn cpu_of(pid: u32) -> impl Fn() -> BenchResult<f64> {
    move || Ok(ResourceUsage::of(pid)?.cpu)
}

/// The CPU time of the commands that have exited.
fn cpu_of_commands() -> BenchResult<f64> {
    let stat = procfs::process::Process::myself()?.stat()?;
    Ok((stat.cutime + stat.cstime) as f64 / procfs::ticks_per_second() as f64)
}

fn all_keys() -> RangeRequest {
    RangeRequest { key: "bench/".into(), range_end: "bench0".into(), ..RangeRequest::default() }
}

/// Returns an operation that calls `address`, and expects a response of at least `min_bytes`.
fn caller(
    address: SocketAddr,
    request: &RpcRequest,
    min_bytes: usize,
) -> BenchResult<impl FnMut() -> BenchResult<()> + use<>> {
    let mut client = Multiplexer::<()>::new();
    let channel = client.connect(&address.into(), request.method())?;
    let request = framed(request);
    Ok(move || {
        client.call(channel, (), &request);
        let check = |(), it: &[u8]| wire::ensure(it.len() >= min_bytes, "the response is short");
        Ok(client.await_messages(1, check)?)
    })
}

fn measure_scans(contender: &Contender, settings: &BenchSettings) -> MeasureResult {
    let servers = start_filled(contender, settings)?;
    let keys = key_count(settings) as usize;
    let sorted = |target: SortTarget, limit| {
        let (sort_target, sort_order) = (target.into(), SortOrder::Descend.into());
        RpcRequest::Range(RangeRequest { sort_target, sort_order, limit, ..all_keys() })
    };
    let scans = [
        (RpcRequest::Range(all_keys()), keys * VALUE_BYTES),
        (RpcRequest::Range(RangeRequest { keys_only: true, ..all_keys() }), keys),
        (sorted(SortTarget::Mod, 10), 10 * VALUE_BYTES),
        (sorted(SortTarget::Value, 0), keys * VALUE_BYTES),
        (RpcRequest::HashKv(HashKvRequest::default()), 1),
    ];
    let measure = |(request, min_bytes)| {
        let scan = caller(servers.address(0), &request, min_bytes)?;
        cpu_per_operation(settings, cpu_of(servers.pid(0)?), scan)
    };
    scans.into_iter().map(measure).collect()
}

/// Starts a proxy with the `arguments` for its port, and waits until it listens.
fn start_proxy(
    contender: &Contender,
    arguments: impl FnOnce(u16) -> Vec<String>,
) -> BenchResult<(Process, SocketAddr)> {
    let address = SocketAddr::from((Ipv4Addr::LOCALHOST, free_port()?));
    let mut command = Command::new(&contender.binary);
    command.env_clear().args(arguments(address.port())).stdout(Stdio::null()).stderr(Stdio::null());
    let process = Process::start(&mut command)?;
    await_success(|| TcpStream::connect(address))?;
    Ok((process, address))
}

fn measure_gateway(contender: &Contender, settings: &BenchSettings) -> MeasureResult {
    let servers = start_filled(contender, settings)?;
    let (gateway, address) = start_proxy(contender, |port| {
        let listen = format!("--listen-addr=127.0.0.1:{port}");
        vec![
            "gateway".into(),
            "start".into(),
            listen,
            format!("--endpoints={}", servers.address(0)),
        ]
    })?;
    let bytes = key_count(settings) as usize * VALUE_BYTES;
    let range = caller(address, &RpcRequest::Range(all_keys()), bytes)?;
    Ok(vec![cpu_per_operation(settings, cpu_of(gateway.id()), range)?])
}

/// A client that keeps its connection.
fn http_client() -> Agent {
    Agent::config_builder().proxy(None).build().into()
}

fn discard_body(response: ureq::http::Response<ureq::Body>) -> BenchResult<()> {
    std::io::copy(&mut response.into_body().into_reader(), &mut std::io::sink())?;
    Ok(())
}

fn measure_proxy(contender: &Contender, settings: &BenchSettings) -> MeasureResult {
    let (servers, _) = BenchCluster::start(contender, 1, &[])?;
    Load::fill(RequestKind::Put, &servers.addresses(), 0..key_count(settings))?;
    let (proxy, address) = start_proxy(contender, |port| {
        vec![
            "--proxy=on".into(),
            "--enable-v2".into(),
            format!("--data-dir={}", servers.data_dir().join("proxy").display()),
            format!("--listen-client-urls={}", url(port)),
            format!("--initial-cluster={}", servers.initial_cluster()),
        ]
    })?;
    let client = http_client();
    let get = |path| discard_body(client.get(format!("http://{address}/v2/keys/{path}")).call()?);
    await_success(|| get(""))?;
    let measure = |path| cpu_per_operation(settings, cpu_of(proxy.id()), || get(path));
    ["bench/00000000", "bench?recursive=true"].into_iter().map(measure).collect()
}

fn measure_document(contender: &Contender, settings: &BenchSettings) -> MeasureResult {
    let (servers, _) = BenchCluster::start(contender, 1, &[])?;
    let (client, document) = (http_client(), DOCUMENT_LINE.repeat(DOCUMENT_LINES));
    let key = format!("http://{}/v2/keys/document", servers.address(0));
    let put = || discard_body(client.put(&key).send_form([("value", &document)])?);
    Ok(vec![cpu_per_operation(settings, cpu_of(servers.pid(0)?), put)?])
}

fn measure_past_event(contender: &Contender, settings: &BenchSettings) -> MeasureResult {
    let (servers, _) = BenchCluster::start(contender, 1, &[])?;
    Load::fill(RequestKind::Put, &servers.addresses(), 0..500)?;
    let client = http_client();
    let url =
        format!("http://{}/v2/keys/?wait=true&recursive=true&waitIndex=250", servers.address(0));
    let poll = || discard_body(client.get(&url).call()?);
    Ok(vec![cpu_per_operation(settings, cpu_of(servers.pid(0)?), poll)?])
}

fn measure_roles(contender: &Contender, settings: &BenchSettings) -> MeasureResult {
    let (servers, _) = BenchCluster::start(contender, 1, &[])?;
    let client = http_client();
    let call = |path: &str, token: &str, body: Value| -> BenchResult<Value> {
        let mut request = client.post(format!("http://{}/v3/{path}", servers.address(0)));
        if !token.is_empty() {
            request = request.header("Authorization", token);
        }
        Ok(serde_json::from_str(&request.send(body.to_string())?.body_mut().read_to_string()?)?)
    };
    let key = |role: usize, number: usize| BASE64_STANDARD.encode(format!("{role}/{number}"));
    let grant = |token: &str, role: usize, number| {
        let perm = json!({ "permType": "READ", "key": key(role, number) });
        call("auth/role/grant", token, json!({ "name": role.to_string(), "perm": perm }))
    };
    for name in ["root", "app"] {
        call("auth/user/add", "", json!({ "name": name, "password": name }))?;
    }
    call("auth/user/grant", "", json!({ "user": "root", "role": "root" }))?;
    for role in 0..100_usize {
        call("auth/role/add", "", json!({ "name": role.to_string() }))?;
        (0..10).try_for_each(|number| grant("", role, number).map(drop))?;
        call("auth/user/grant", "", json!({ "user": "app", "role": role.to_string() }))?;
    }
    call("auth/enable", "", json!({}))?;
    let log_in = |name| -> BenchResult<String> {
        let response = call("auth/authenticate", "", json!({ "name": name, "password": name }))?;
        Ok(response["token"].as_str().ok_or("the login has no token")?.into())
    };
    let (root, app) = (log_in("root")?, log_in("app")?);
    let operation =
        || grant(&root, 0, 0).and_then(|_| call("kv/range", &app, json!({ "key": key(0, 0) })));
    Ok(vec![cpu_per_operation(settings, cpu_of(servers.pid(0)?), || operation().map(drop))?])
}

fn measure_progress(contender: &Contender, settings: &BenchSettings) -> MeasureResult {
    let (servers, _) = BenchCluster::start(contender, 1, &[])?;
    let mut client = Multiplexer::<()>::new();
    let channel = client.connect(&servers.address(0).into(), RpcMethod::Watch)?;
    let stream = client.open_stream(channel, ());
    for batch in Vec::from_iter(0..key_count(settings)).chunks(256) {
        for key in batch.iter().map(|key| key.to_string().into()) {
            client.send(stream, &framed_watch(WatchCreateRequest { key, ..Default::default() }));
        }
        client.await_messages(batch.len(), |(), response| wire::check_watch_created(response))?;
    }
    let request_union = Some(WatchRequestUnion::ProgressRequest(WatchProgressRequest {}));
    let request = framed(&RpcRequest::Watch(WatchRequest { request_union }));
    let operation = || {
        client.send(stream, &request);
        Ok(client.await_messages(1, |(), _| Ok(()))?)
    };
    Ok(vec![cpu_per_operation(settings, cpu_of(servers.pid(0)?), operation)?])
}

/// Runs a command of the contender. Those of etcd are in the program `tool`, beside the server.
fn run_command(contender: &Contender, tool: &str, arguments: &[&str]) -> BenchResult<()> {
    let program: PathBuf = match contender.is_etcd() {
        true => contender.binary.with_file_name(tool),
        false => contender.binary.clone(),
    };
    let output = Command::new(program).args(arguments).output()?;
    Ok(wire::ensure(output.status.success(), &String::from_utf8_lossy(&output.stderr))?)
}

fn measure_commands(contender: &Contender, settings: &BenchSettings) -> MeasureResult {
    let servers = start_filled(contender, settings)?;
    let path = |name| servers.data_dir().join(name).display().to_string();
    let (file, restored) = (path("snapshot.db"), path("restored"));
    let endpoints = format!("--endpoints={}", servers.address(0));
    let get = ["get", "--prefix", "bench/", "-w", "protobuf", &endpoints];
    let get = || run_command(contender, "etcdctl", &get);
    let save = || run_command(contender, "etcdctl", &["snapshot", "save", &file, &endpoints]);
    let member = cpu_of(servers.pid(0)?);
    // etcd 3.4 has no etcdutl, and 3.6 restores only with it.
    let has_etcdutl = contender.binary.with_file_name("etcdutl").is_file();
    let tool = if has_etcdutl { "etcdutl" } else { "etcdctl" };
    let restore = || {
        run_command(contender, tool, &["snapshot", "restore", &file, "--data-dir", &restored])?;
        Ok(std::fs::remove_dir_all(&restored)?)
    };
    Ok(vec![
        cpu_per_operation(settings, cpu_of_commands, get)?,
        cpu_per_operation(settings, || Ok(cpu_of_commands()? + member()?), save)?,
        cpu_per_operation(settings, cpu_of_commands, restore)?,
    ])
}

fn measure_tls_command(contender: &Contender, settings: &BenchSettings) -> MeasureResult {
    let servers = BenchCluster::start_with_tls(contender, 1, &[])?;
    let file = |flag, name| format!("--{flag}={}", servers.data_dir().join(name).display());
    let [ca, certificate, key] =
        [file("cacert", "trusted-ca-file"), file("cert", "cert-file"), file("key", "key-file")];
    let endpoints = format!("--endpoints=https://{}", servers.address(0));
    let get =
        || run_command(contender, "etcdctl", &["get", "a", &endpoints, &ca, &certificate, &key]);
    Ok(vec![cpu_per_operation(settings, cpu_of_commands, get)?])
}
