//! A bucket on loopback that speaks as much of S3, Google's XML API and Azure's as the store uses, and
//! misbehaves on demand.
//!
//! It checks no signature. It also stands in for a proxy, whose requests it serves itself, and for an issuer
//! of credentials.

use std::collections::{BTreeMap, VecDeque};
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, Mutex, MutexGuard};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use md5::{Digest, Md5};
use rcgen::{BasicConstraints, CertificateParams, IsCa, KeyPair};
use rustls::pki_types::PrivateKeyDer;
use rustls::{ServerConfig, ServerConnection, StreamOwned};
use url::form_urlencoded;

use crate::rig::{SECRET, number, wait_until};

const DATE: &str = "Mon, 01 Jan 2001 00:00:00 GMT";

#[derive(Clone, Copy, Debug)]
pub enum Fault {
    /// Responds with this status and error code, in a body that also echoes a secret.
    Status(u16, &'static str),
    /// Performs the request and closes the connection without a response.
    LoseResponse,
    /// Closes the connection in the middle of the body.
    CutBody,
    /// Succeeds with this body.
    Body(&'static str),
    /// Sends these bytes and closes the connection.
    Raw(&'static str),
    /// Never responds.
    Hang,
    /// Performs the request, and responds after so many milliseconds.
    Delay(u64),
}

#[derive(Default)]
pub struct State {
    pub objects: BTreeMap<String, Vec<u8>>,
    /// The parts of unfinished uploads, by key and by part number or block id.
    pub uploads: BTreeMap<String, BTreeMap<String, Vec<u8>>>,
    /// The head of every request, with its body if that is a form.
    pub requests: Vec<String>,
    /// The faults to inject into the next requests, one entry per request.
    pub faults: VecDeque<Option<Fault>>,
    /// A fault to inject into every request whose request line or headers contain the text.
    pub lasting_fault: Option<(&'static str, Fault)>,
    /// The body of the response to a request whose head contains the text. The first match counts.
    pub documents: Vec<(&'static str, String)>,
    /// Whether an upload without a matching `Content-MD5` is rejected.
    pub demands_md5: bool,
    /// Requests wait while this is set.
    pub is_paused: bool,
}

pub struct Mock {
    pub port: u16,
    /// In PEM; empty without TLS.
    pub certificate: String,
    state: Arc<Mutex<State>>,
}

impl Mock {
    pub fn start() -> Self {
        Self::listen(None)
    }

    /// With a self-signed certificate that says it is a CA, as `openssl req -x509` writes it.
    pub fn with_tls(host: &str) -> Self {
        let key = KeyPair::generate().unwrap();
        let mut params = CertificateParams::new([host.into()]).unwrap();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let der = params.self_signed(&key).unwrap().der().clone();
        let certificate =
            format!("-----BEGIN CERTIFICATE-----\n{}\n-----END CERTIFICATE-----\n", STANDARD.encode(&der));
        let config =
            ServerConfig::builder_with_provider(Arc::new(rustls::crypto::aws_lc_rs::default_provider()))
                .with_safe_default_protocol_versions()
                .unwrap()
                .with_no_client_auth()
                .with_single_cert(vec![der], PrivateKeyDer::Pkcs8(key.serialize_der().into()));
        Self { certificate, ..Self::listen(Some(Arc::new(config.unwrap()))) }
    }

    fn listen(tls: Option<Arc<ServerConfig>>) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let mock = Self {
            port: listener.local_addr().unwrap().port(),
            certificate: String::new(),
            state: Arc::default(),
        };
        let state = Arc::clone(&mock.state);
        std::thread::spawn(move || {
            for socket in listener.incoming().flatten() {
                let state = Arc::clone(&state);
                let tls = tls.clone();
                let _ = socket.set_nodelay(true);
                std::thread::spawn(move || match tls {
                    Some(tls) => accept_tunnel(&socket, &state).and_then(|()| {
                        serve(StreamOwned::new(ServerConnection::new(tls).unwrap(), socket), &state)
                    }),
                    None => serve(socket, &state),
                });
            }
        });
        mock
    }

    pub fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap()
    }

    /// The number of requests whose head contains all of these.
    pub fn count(&self, words: &[&str]) -> usize {
        self.state().requests.iter().filter(|head| words.iter().all(|word| head.contains(word))).count()
    }
}

/// Responds to a CONNECT request, if the connection starts with one.
fn accept_tunnel(mut socket: &TcpStream, state: &Mutex<State>) -> io::Result<()> {
    let mut first = [0];
    socket.peek(&mut first)?;
    if first != *b"C" {
        return Ok(());
    }
    let head = read_head(&mut BufReader::new(socket))?;
    state.lock().unwrap().requests.push(head);
    socket.write_all(b"HTTP/1.1 200 OK\r\n\r\n")
}

fn read_head(input: &mut impl BufRead) -> io::Result<String> {
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        if input.read_line(&mut head)? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
    }
    Ok(head)
}

fn serve(socket: impl Read + Write, state: &Mutex<State>) -> io::Result<()> {
    let mut input = BufReader::new(socket);
    loop {
        let head = read_head(&mut input)?;
        let mut body = vec![0; header(&head, "content-length").map_or(0, |len| len.parse().unwrap())];
        input.read_exact(&mut body)?;
        let form = if head.contains("x-www-form-urlencoded") { &body[..] } else { &[] };
        state.lock().unwrap().requests.push(head.clone() + &String::from_utf8_lossy(form));
        wait_until("the mock goes on", || !state.lock().unwrap().is_paused);
        let mut state = state.lock().unwrap();
        let lasting = state.lasting_fault.filter(|(text, _)| head.contains(text)).map(|(_, fault)| fault);
        let fault = state.faults.pop_front().flatten().or(lasting);
        let (status, headers, body) = match fault {
            Some(Fault::Status(status, code)) => error(status, code),
            Some(Fault::Body(body)) => ok(body),
            Some(Fault::Raw(text)) => return input.get_mut().write_all(text.as_bytes()),
            Some(Fault::Hang) => continue,
            _ => state.perform(&head, body),
        };
        drop(state);
        if let Some(Fault::Delay(ms)) = fault {
            std::thread::sleep(std::time::Duration::from_millis(ms));
        }
        if let Some(Fault::LoseResponse) = fault {
            return Ok(());
        }
        let len = body.len();
        let text = format!(
            "HTTP/1.1 {status} -\r\ncontent-length: {len}\r\netag: \"1\"\r\nlast-modified: {DATE}\r\n{headers}\r\n"
        );
        let socket = input.get_mut();
        socket.write_all(text.as_bytes())?;
        match fault {
            Some(Fault::CutBody) => return socket.write_all(&body[..len / 2]),
            _ if head.starts_with("HEAD") => {}
            _ => socket.write_all(&body)?,
        }
    }
}

/// Status, further header lines, body.
type Response = (u16, String, Vec<u8>);

fn ok(body: impl Into<Vec<u8>>) -> Response {
    (200, String::new(), body.into())
}

fn error(status: u16, code: &str) -> Response {
    (status, String::new(), format!("<Error><Code>{code}</Code><Token>{SECRET}</Token></Error>").into())
}

fn header<'a>(head: &'a str, name: &str) -> Option<&'a str> {
    head.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(": "))
}

/// The key and the query of a request's target.
fn target(text: &str) -> (String, BTreeMap<String, String>) {
    let (path, query) = text.split_once('?').unwrap_or((text, ""));
    let path = form_urlencoded::parse(path.as_bytes()).next().unwrap().0;
    let key = path.split_once("/bucket").unwrap().1.trim_start_matches('/').to_owned();
    (key, form_urlencoded::parse(query.as_bytes()).into_owned().collect())
}

/// The contents of the elements with this name.
fn elements<'a>(xml: &'a str, name: &str) -> Vec<&'a str> {
    let open = format!("<{name}>");
    xml.split(open.as_str()).skip(1).map(|rest| rest.split('<').next().unwrap()).collect()
}

impl State {
    fn perform(&mut self, head: &str, body: Vec<u8>) -> Response {
        if let Some((_, document)) = self.documents.iter().find(|(text, _)| head.contains(text)) {
            return ok(document.as_str());
        }
        let mut words = head.split(' ');
        let method = words.next().unwrap();
        let (key, query) = target(words.next().unwrap());
        let is_azure = header(head, "x-ms-version").is_some();
        let part = query.get("partNumber").or(query.get("blockid"));
        let comp = query.get("comp").map(String::as_str);
        let has_md5 = || header(head, "content-md5") == Some(&STANDARD.encode(Md5::digest(&body)));
        match method {
            "PUT" if self.demands_md5 && !has_md5() => error(400, "InvalidDigest"),
            "GET" if key.is_empty() => self.list(query.get("prefix").map_or("", String::as_str), is_azure),
            "GET" | "HEAD" => self.get(&key, header(head, "range")),
            "POST" if query.contains_key("uploads") => {
                self.uploads.insert(key, BTreeMap::new());
                ok(format!(
                    "<InitiateMultipartUploadResult><UploadId>u{}</UploadId></InitiateMultipartUploadResult>",
                    number()
                ))
            }
            "POST" if comp == Some("batch") => self.delete_batch(&String::from_utf8(body).unwrap()),
            "POST" => self.complete(key, &elements(&String::from_utf8(body).unwrap(), "PartNumber")),
            "PUT" if comp == Some("blocklist") => {
                self.complete(key, &elements(&String::from_utf8(body).unwrap(), "Uncommitted"))
            }
            "PUT" if part.is_some() && !is_azure && !self.uploads.contains_key(&key) => {
                error(404, "NoSuchUpload")
            }
            "PUT" => {
                match part {
                    Some(part) => self.uploads.entry(key).or_default().insert(part.clone(), body),
                    None => self.objects.insert(key, body),
                };
                ok("")
            }
            "DELETE" if query.contains_key("uploadId") => {
                self.uploads.remove(&key).map_or(error(404, "NoSuchUpload"), |_| ok(""))
            }
            "DELETE" => self.objects.remove(&key).map_or(error(404, "NoSuchKey"), |_| ok("")),
            _ => error(405, "MethodNotAllowed"),
        }
    }

    fn get(&self, key: &str, range: Option<&str>) -> Response {
        let Some(object) = self.objects.get(key) else { return error(404, "NoSuchKey") };
        let Some((first, last)) = range.and_then(|range| range.strip_prefix("bytes=")?.split_once('-'))
        else {
            return ok(object.clone());
        };
        let first = first.parse::<usize>().unwrap();
        let len = object.len();
        if first >= len {
            return error(416, "InvalidRange");
        }
        let last = last.parse::<usize>().unwrap().min(len - 1);
        (206, format!("content-range: bytes {first}-{last}/{len}\r\n"), object[first..=last].to_vec())
    }

    fn complete(&mut self, key: String, order: &[&str]) -> Response {
        let Some(parts) = self.uploads.remove(&key) else { return error(404, "NoSuchUpload") };
        let result = format!("<Key>{key}</Key><ETag>\"1\"</ETag>");
        self.objects.insert(key, order.iter().map(|part| &parts[*part][..]).collect::<Vec<_>>().concat());
        ok(format!("<CompleteMultipartUploadResult>{result}</CompleteMultipartUploadResult>"))
    }

    fn delete_batch(&mut self, body: &str) -> Response {
        let (key, _) = target(body.split_once("DELETE ").unwrap().1.split(' ').next().unwrap());
        let status = if self.objects.remove(&key).is_some() { "202 Accepted" } else { "404 Not Found" };
        let part = format!(
            "--b\r\nContent-Type: application/http\r\nContent-ID: 0\r\n\r\nHTTP/1.1 {status}\r\nx-ms-version: 1\r\n\r\n\r\n--b--\r\n"
        );
        (202, "content-type: multipart/mixed; boundary=b\r\n".to_owned(), part.into())
    }

    fn list(&self, prefix: &str, is_azure: bool) -> Response {
        let objects = self.objects.iter().filter(|(key, _)| key.starts_with(prefix));
        let rows = objects.map(|(key, object)| match (is_azure, object.len()) {
            (true, len) => format!(
                "<Blob><Name>{key}</Name><Properties><Last-Modified>{DATE}</Last-Modified><Content-Length>{len}</Content-Length>\
                 <Content-Type>x</Content-Type></Properties></Blob>"
            ),
            (false, len) => format!(
                "<Contents><Key>{key}</Key><Size>{len}</Size><LastModified>2001-01-01T00:00:00Z</LastModified></Contents>"
            ),
        });
        let rows: String = rows.collect();
        ok(match is_azure {
            true => format!("<EnumerationResults><Blobs>{rows}</Blobs></EnumerationResults>"),
            false => format!("<ListBucketResult>{rows}</ListBucketResult>"),
        })
    }
}
