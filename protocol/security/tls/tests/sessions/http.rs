//! The HTTP client against a server on loopback that sends fixed bytes.

use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::thread::JoinHandle;
use std::time::Duration;

use tls::http::Client;
use tls::proxy::Proxies;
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
        let mut socket = listener.accept().unwrap().0;
        let mut buffer = [0; 4096];
        if scheme == "http" {
            let size = socket.read(&mut buffer).ok()?;
            socket.write_all(response.as_bytes()).ok()?;
            return String::from_utf8(buffer[..size].to_vec()).ok();
        }
        let context = Context::load(&settings("ssl.keystore.location", "server.pem")).unwrap();
        let mut session = context.accept().unwrap();
        let mut request = Vec::new();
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
        ("https", "", "the TLS handshake failed: "),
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

/// A client whose requests go to the proxy at `port`, as the user `u` with the password `secret`.
fn client_behind(port: u16) -> Client {
    let options = format!(
        "-DproxyHost=127.0.0.1 -DproxyPort={port} -DproxyUser=u -DproxyPassword=secret -Dhttp.nonProxyHosts="
    );
    let mut client = client("ca.crt");
    client.proxies = Box::leak(Box::new(Proxies::new([("KAFKA_OPTS".to_owned(), options)].into())));
    client
}

fn port_of(url: &str) -> u16 {
    url.split([':', '/']).nth(4).unwrap().parse().unwrap()
}

#[test]
fn an_https_request_goes_through_a_tunnel_and_the_server_sees_no_proxy_password() {
    let (url, server) = serve("https", "HTTP/1.0 200 OK\r\n\r\nhello");
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = port_of(&url);
    let client = client_behind(listener.local_addr().unwrap().port());
    let proxy = std::thread::spawn(move || {
        let near = listener.accept().unwrap().0;
        let mut head = [0; 4096];
        let size = (&near).read(&mut head).unwrap();
        let far = TcpStream::connect(("127.0.0.1", port)).unwrap();
        (&near).write_all(b"HTTP/1.0 200 Connection established\r\nVia: a\r\n\r\n").unwrap();
        std::thread::scope(|scope| {
            scope.spawn(|| std::io::copy(&mut &near, &mut &far));
            let _ = std::io::copy(&mut &far, &mut &near);
        });
        String::from_utf8_lossy(&head[..size]).into_owned()
    });
    assert_eq!(client.get(&url, &[]).unwrap().body, b"hello");
    let head = proxy.join().unwrap();
    let request = server.join().unwrap().unwrap();
    assert!(head.starts_with(&format!("CONNECT 127.0.0.1:{port} HTTP/1.1\r\n")), "{head}");
    assert!(head.contains("Proxy-Authorization: Basic dTpzZWNyZXQ=\r\n") && head.contains("User-Agent: "));
    assert!(request.starts_with("GET /path?secret ") && !request.contains("proxy"), "{request}");
}

#[test]
fn an_http_request_reaches_the_proxy_with_its_whole_url() {
    let (proxy_url, proxy) = serve("http", "HTTP/1.0 200 OK\r\n\r\n");
    client_behind(port_of(&proxy_url)).post("http://127.0.0.1:1/a?b", &[], b"c").unwrap();
    let request = proxy.join().unwrap().unwrap();
    assert!(request.starts_with("POST http://127.0.0.1:1/a?b HTTP/1.1\r\n"), "{request}");
    assert!(request.contains("proxy-authorization: Basic dTpzZWNyZXQ=\r\n"), "{request}");
}

#[test]
fn a_proxys_failure_names_the_server_the_proxy_and_the_step() {
    let login = "failed: the proxy needs a valid user and password (HTTP status 407)";
    for (scheme, response, cause, is_transient) in [
        ("https", "HTTP/1.1 403 No\r\n\r\n", "CONNECT failed: HTTP status 403", false),
        ("https", "HTTP/1.1 503 No\r\n\r\n", "CONNECT failed: HTTP status 503", true),
        ("https", "SSH-2.0\n\n", "CONNECT failed: the response is not HTTP", false),
        ("https", "HTTP/1.1 200", "closed before the end of the response", true),
        ("https", "HTTP/1.1 407 No\r\n\r\n", login, false),
        ("http", "HTTP/1.1 407 No\r\n\r\n", login, false),
    ] {
        let port = port_of(&serve("http", response).0);
        let failure = client_behind(port).try_get(&format!("{scheme}://127.0.0.1:1/"), &[]).err().unwrap();
        let message = failure.message;
        assert!(message.starts_with(&format!("127.0.0.1:1 via proxy 127.0.0.1:{port}: ")), "{message}");
        assert!(message.ends_with(cause), "{message}");
        assert_eq!(failure.kind == tls::http::FailureKind::Transient, is_transient, "{message}");
    }
}
