//! Measures the CPU time of single operations that no load covers: scans, documents, proxies and commands.

use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::time::Instant;

use quorate_core::api::v3::RpcRequest;
use quorate_core::proto::kv::{RangeRequest, SortOrder, SortTarget};
use quorate_core::proto::maintenance::HashKvRequest;
use ureq::Agent;

use super::kubernetes::BenchResult;
use super::{Experiment, MeasureResult};
use crate::connection::Multiplexer;
use crate::contender::{Contender, url};
use crate::load::Load;
use crate::metric::{Comparison, MetricSpec, MetricUnit, format_number};
use crate::process::{Process, ResourceUsage};
use crate::request::{RequestKind, V3CallKind, VALUE_BYTES, framed};
use crate::servers::{BenchCluster, await_success, free_port};
use crate::settings::BenchSettings;
use crate::wire;

/// The lines of a document of about 500 kB.
const DOCUMENT_LINES: usize = 12_000;
const DOCUMENT_LINE: &str = "  {\"host\": \"web/1\", \"tags\": [\"a\", \"b\"]},\n";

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
        "v3, {keys} keys without their values",
        "v3, the newest 10 of {keys} keys",
        "v3, {keys} keys sorted by value",
        "v3, hash of {keys} keys",
    ]);
    let gateway = rows(&["gateway, range of {keys} keys"]);
    let proxy = rows(&["v2 proxy, GET", "v2 proxy, recursive GET of {keys} keys"]);
    let document = rows(&["v2, PUT of a JSON document of 500 kB"]);
    let restore = rows(&["command snapshot restore, {keys} keys"]);
    let tls = rows(&["command get, mutual TLS"]);
    vec![
        Experiment::new("operations-scans", scans, measure_scans).without_v2(),
        Experiment::new("operations-gateway", gateway, measure_gateway).without_v2(),
        Experiment::new("operations-proxy", proxy, measure_proxy),
        Experiment::new("operations-document", document, measure_document),
        Experiment::new("operations-restore", restore, measure_restore).without_v2(),
        Experiment::new("operations-tls", tls, measure_tls_command).without_v2(),
    ]
}

const fn key_count(settings: &BenchSettings) -> u64 {
    settings.keys / 20
}

fn start_filled(
    contender: &Contender,
    settings: &BenchSettings,
    write: RequestKind,
) -> BenchResult<BenchCluster> {
    let (servers, _) = BenchCluster::start(contender, 1, &[])?;
    Load::fill(write, &servers.addresses(), 0..key_count(settings))?;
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
    let servers = start_filled(contender, settings, RequestKind::V3(V3CallKind::Put))?;
    let keys = key_count(settings) as usize;
    let sorted = |target: SortTarget, limit| {
        let (sort_target, sort_order) = (target.into(), SortOrder::Descend.into());
        RpcRequest::Range(RangeRequest { sort_target, sort_order, limit, ..all_keys() })
    };
    let scans = [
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
    let servers = start_filled(contender, settings, RequestKind::V3(V3CallKind::Put))?;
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
    let servers = start_filled(contender, settings, RequestKind::Put)?;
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

/// Runs a command of the contender. Those of etcd are in the program `tool`, beside the server.
fn run_command(contender: &Contender, tool: &str, arguments: &[&str]) -> BenchResult<()> {
    let program: PathBuf = match contender.is_etcd() {
        true => contender.binary.with_file_name(tool),
        false => contender.binary.clone(),
    };
    let output = Command::new(program).args(arguments).output()?;
    Ok(wire::ensure(output.status.success(), &String::from_utf8_lossy(&output.stderr))?)
}

fn measure_restore(contender: &Contender, settings: &BenchSettings) -> MeasureResult {
    let servers = start_filled(contender, settings, RequestKind::V3(V3CallKind::Put))?;
    let path = |name| servers.data_dir().join(name).display().to_string();
    let (file, restored) = (path("snapshot.db"), path("restored"));
    let endpoints = format!("--endpoints={}", servers.address(0));
    run_command(contender, "etcdctl", &["snapshot", "save", &file, &endpoints])?;
    // etcd 3.4 has no etcdutl, and 3.6 restores only with it.
    let has_etcdutl = contender.binary.with_file_name("etcdutl").is_file();
    let tool = if has_etcdutl { "etcdutl" } else { "etcdctl" };
    let restore = || {
        run_command(contender, tool, &["snapshot", "restore", &file, "--data-dir", &restored])?;
        Ok(std::fs::remove_dir_all(&restored)?)
    };
    Ok(vec![cpu_per_operation(settings, cpu_of_commands, restore)?])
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
