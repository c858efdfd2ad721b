//! The HTTP client against a server on loopback that sends fixed bytes.

use std::io::{Read, Write};
use std::net::TcpListener;
use std::thread::JoinHandle;
use std::time::Duration;

use tls::http::Client;
use tls::{Context, Settings};

fn settings(key: &str, file: &str) -> Settings {
    let path = format!("{}/tests/data/{file}", env!("CARGO_MANIFEST_DIR"));
    Settings::of_client(&|name| (name == key).then_some(path.as_str())).unwrap()
}

fn client(ca: &str) -> Client {
    Client::new(&settings("ssl.truststore.location", ca)).unwrap()
}

/// At the end of a response, it makes the server close without `close_notify`.
const DROP: &str = "<drop>";

/// Returns the URL, and a thread that returns the request.
fn serve(scheme: &'static str, response: &'static str) -> (String, JoinHandle<Option<String>>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("{scheme}://{}/path?secret", listener.local_addr().unwrap());
    let server = move || {
        let (mut socket, mut buffer) = (listener.accept().unwrap().0, [0; 4096]);
        if scheme == "http" {
            let size = socket.read(&mut buffer).ok()?;
            socket.write_all(response.as_bytes()).ok()?;
            return String::from_utf8(buffer[..size].to_vec()).ok();
        }
        let context = Context::load(&settings("ssl.keystore.location", "server.pem")).unwrap();
        let (mut session, mut request) = (context.accept().unwrap(), Vec::new());
        session.handshake(&mut socket).ok()?;
        while !session.has_plaintext() {
            let size = socket.read(&mut buffer).ok().filter(|size| *size > 0)?;
            session.decrypt(&buffer[..size], |_| 0).ok()?;
        }
        session.drain(|bytes| request.write(bytes).unwrap());
        session.encrypt(response.trim_end_matches(DROP).as_bytes()).ok()?;
        if response.ends_with(DROP) {
            session.flush(&mut socket).ok()?
        } else {
            session.close(&mut socket)
        }
        String::from_utf8(request).ok()
    };
    (url, std::thread::spawn(server))
}

#[test]
fn an_http_body_ends_at_its_content_length_last_chunk_or_connection_close() {
    for response in [
        "HTTP/1.1 404 Not Found\r\nContent-Length: 5\r\n\r\nhello",
        "HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 404 \r\nTransfer-Encoding: chunked\r\n\r\n2\r\nhe\r\n3\r\nllo\r\n0\r\n\r\n",
        "HTTP/1.0 404 Not Found\r\n\r\nhello",
    ] {
        for scheme in ["http", "https"] {
            let (url, server) = serve(scheme, response);
            let response = client("ca.crt").post(&url, &[("X-Name", "value")], b"a=b").unwrap();
            assert_eq!((response.status, &response.body[..]), (404, &b"hello"[..]));
            let request = server.join().unwrap().unwrap();
            assert!(request.starts_with("POST /path?secret HTTP/1.1\r\n"), "{request}");
            assert!(request.contains("x-name: value\r\n") && request.ends_with("\r\n\r\na=b"), "{request}");
        }
    }
}

#[test]
fn a_body_without_a_length_is_complete_only_after_close_notify() {
    let mut client = client("ca.crt");
    let body = |client: &Client, response| client.get(&serve("https", response).0, &[]).map(|it| it.body);
    let unframed = "HTTP/1.0 200 OK\r\n\r\na=1<drop>";
    assert!(body(&client, unframed).unwrap_err().contains("closed before the end"));
    assert_eq!(body(&client, "HTTP/1.0 200 OK\r\nContent-Length: 3\r\n\r\na=1<drop>").unwrap(), b"a=1");
    client.accepts_unclean_close = true;
    assert_eq!(body(&client, unframed).unwrap(), b"a=1");
}

#[test]
fn a_failure_names_its_cause_and_not_the_path() {
    let mut client = client("other-ca.crt");
    client.body_size_max = 4;
    for (scheme, response, cause) in [
        ("http", "HTTP/1.1 200 OK\r\n\r\nhello", "larger than 4 bytes"),
        ("http", "HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\nhe", "closed before the end"),
        ("http", "HTTP/1.1 200", "closed before the end"),
        ("https", "", "not issued by a CA in the trust store"),
    ] {
        let error = client.get(&serve(scheme, response).0, &[]).err().unwrap();
        assert!(error.contains(cause) && !error.contains("secret"), "{error}");
    }
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}/", silent.local_addr().unwrap());
    client.timeout = Duration::from_millis(50);
    assert!(client.get(&url, &[]).is_err_and(|error| error.ends_with("timed out")));
    assert!(client.get(&url, &[("a", "b\r\nc: d")]).is_err_and(|error| error.contains("header value")));
}
