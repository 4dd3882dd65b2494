//! Sends raw bytes to an HTTP port, for requests that no HTTP library would produce.

use std::io::{Read as _, Write as _};
use std::net::{Shutdown, TcpStream};
use std::time::Duration;

/// How long to wait for more data.
const READ_TIMEOUT: Duration = Duration::from_secs(60);

/// A connection to the host and port of an `http` URL.
pub(crate) fn connect(url: &str) -> TcpStream {
    let address = url.trim_start_matches("http://").split('/').next().expect("a host and a port");
    let stream = TcpStream::connect(address).expect("the server must be listening");
    stream.set_read_timeout(Some(READ_TIMEOUT)).expect("setting a socket option failed");
    stream
}

/// Sends bytes, and returns everything that arrives until the server closes the connection.
pub(crate) fn send(url: &str, request: &[u8]) -> String {
    let mut stream = connect(url);
    // The server may stop reading a request that is too large.
    let _ = stream.write_all(request);
    read_to_end(stream)
}

/// Like [`send`], but half-closes the connection after the request.
pub(crate) fn send_and_shutdown(url: &str, request: &[u8]) -> String {
    let mut stream = connect(url);
    let _ = stream.write_all(request);
    let _ = stream.shutdown(Shutdown::Write);
    read_to_end(stream)
}

/// Reads until the server closes the connection.
pub(crate) fn read_to_end(mut stream: TcpStream) -> String {
    // After a reset, the bytes read so far are returned.
    let mut response = Vec::new();
    let _ = stream.read_to_end(&mut response);
    String::from_utf8_lossy(&response).into_owned()
}

/// The status of a response; `None` if there is none.
pub(crate) fn status(response: &str) -> Option<u16> {
    response.strip_prefix("HTTP/1.")?.get(2..5)?.parse().ok()
}
