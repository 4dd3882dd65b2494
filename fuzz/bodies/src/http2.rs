//! Fuzzes whole HTTP/2 connections to a real member.
//!
//! The input is a script. Each step is an opcode, a stream, an argument, a length and a payload.

use std::sync::Once;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use quorate_core::api::v3::RpcMethod;
use quorate_core::config::Settings;
use quorate_shell::fuzzing::FuzzMember;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, DuplexStream};
use tokio::time::{sleep, timeout};

/// The HTTP/2 client preface.
pub(crate) const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";

const DATA: u8 = 0;
const HEADERS: u8 = 1;
const SETTINGS: u8 = 4;
const END_STREAM: u8 = 1;
const END_HEADERS: u8 = 4;

/// Paths besides those of gRPC methods.
const PATHS: [&str; 6] = [
    "/grpc.health.v1.Health/Watch",
    "/v3/watch",
    "/v3/kv/txn",
    "/v2/keys/a",
    "/health",
    "/quorate/backup",
];

/// The most simulated time that a script may take. Each heartbeat in it costs real time.
const MAX_SLEEP_MS: u64 = 8000;

/// Set when any task panics, which the runtime would otherwise swallow.
static PANICKED: AtomicBool = AtomicBool::new(false);

/// Asserts that no task panics, the member keeps serving, and the client's memory is released.
pub fn run(input: &[u8]) {
    static HOOK: Once = Once::new();
    HOOK.call_once(|| {
        let previous = std::panic::take_hook();
        std::panic::set_hook(Box::new(move |panic| {
            PANICKED.store(true, Ordering::Relaxed);
            previous(panic);
        }));
    });
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    let runtime = runtime.enable_time().start_paused(true).build().expect("a runtime");
    runtime.block_on(async {
        let member = FuzzMember::start(settings());
        sleep(Duration::from_millis(50)).await;
        run_script(member.connect().await, input).await;
        sleep(Duration::from_millis(50)).await;
        // Only the metrics connection itself still holds memory.
        let metrics = metrics(&member).await;
        assert!(metrics.contains("\nquorate_client_memory_bytes 8192\n"), "{metrics}");
    });
    assert!(!PANICKED.load(Ordering::Relaxed));
}

/// Short timeouts and low limits, so that short scripts reach them.
fn settings() -> Settings {
    let flags = [
        ("header-timeout", "500"),
        ("body-timeout", "700"),
        ("idle-timeout", "2000"),
        ("send-timeout", "1500"),
        ("grpc-keepalive-interval", "1s"),
        ("grpc-keepalive-timeout", "2s"),
        ("max-concurrent-streams", "8"),
        ("max-client-memory-bytes", "1"),
        ("bcrypt-cost", "4"),
    ];
    flags.into_iter().fold(Settings::new(), |settings, (flag, value)| settings.flag(flag, value))
}

async fn run_script(mut connection: DuplexStream, mut script: &[u8]) {
    let mut pending = [PREFACE, &frame(SETTINGS, 0, 0, &[])].concat();
    let mut time_left = MAX_SLEEP_MS;
    while let Some((&[step, stream, argument, len], rest)) = script.split_first_chunk() {
        let payload;
        (payload, script) = rest.split_at(rest.len().min(len.into()));
        let end = if step & 0x80 == 0 { 0 } else { END_STREAM };
        match step % 8 {
            0 => pending.extend(payload),
            1 => pending.extend(frame(argument % 11, step >> 3, stream, payload)),
            2 => {
                let head = request_head(argument, payload);
                pending.extend(frame(HEADERS, END_HEADERS | end, stream | 1, &head));
            }
            3 | 4 => {
                let message = [&[0; 4], &[len][..], payload].concat();
                pending.extend(frame(DATA, end, stream | 1, &message));
            }
            5 => {
                // A put with a long value.
                let value = vec![b'x'; 128 * usize::from(argument % 120 + 1)];
                let put = [&[0x0a, 1, stream, 0x12, 0x80, argument % 120 + 1][..], &value].concat();
                let message = [&[0][..], &(put.len() as u32).to_be_bytes(), &put].concat();
                pending.extend(frame(DATA, end, stream | 1, &message));
            }
            op => {
                let pause = (u64::from(argument) * 10).min(time_left);
                time_left -= pause;
                send(&mut connection, &mut pending).await;
                let reading = async {
                    while op == 7 && connection.read(&mut [0; 4096]).await.is_ok_and(|len| len > 0)
                    {
                    }
                    std::future::pending::<()>().await;
                };
                drop(timeout(Duration::from_millis(pause + 1), reading).await);
            }
        }
    }
    send(&mut connection, &mut pending).await;
    sleep(Duration::from_millis(10)).await;
}

/// Ignores errors and timeouts, because the member may have closed the connection or stalled.
async fn send(connection: &mut DuplexStream, pending: &mut Vec<u8>) {
    drop(timeout(Duration::from_millis(10), connection.write_all(pending)).await);
    pending.clear();
}

fn frame(kind: u8, flags: u8, stream: u8, payload: &[u8]) -> Vec<u8> {
    let [_, a, b, c] = (payload.len() as u32).to_be_bytes();
    [&[a, b, c, kind, flags, 0, 0, 0, stream], payload].concat()
}

/// Encodes a request head for one of the paths as HPACK, followed by `more`.
fn request_head(path: u8, more: &[u8]) -> Vec<u8> {
    let paths = RpcMethod::ALL.iter().map(|method| method.path()).chain(PATHS);
    let path = paths.cycle().nth(path.into()).unwrap_or_default();
    let method = if matches!(path, "/health" | "/quorate/backup") { 0x82 } else { 0x83 };
    let mut head =
        [&[method, 0x86, 0x01, 1, b'a', 0x04, path.len() as u8], path.as_bytes()].concat();
    if path.contains('.') {
        head.extend(b"\x0f\x10\x10application/grpc");
    }
    [&head, more].concat()
}

async fn metrics(member: &FuzzMember) -> String {
    let mut connection = member.connect().await;
    let mut text = String::new();
    let request = b"GET /metrics HTTP/1.0\r\n\r\n";
    connection.write_all(request).await.expect("the member reads");
    connection.read_to_string(&mut text).await.expect("the member responds");
    text
}
