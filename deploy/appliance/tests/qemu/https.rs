//! A config server on loopback: it serves the files of a folder over HTTPS.

use it::folder::Folder;
use std::io::{self, Read};
use std::net::{TcpListener, TcpStream};
use std::path::Path;

pub struct Server {
    pub port: u16,
    /// Its certificate, as one line of PEM.
    pub trust: String,
    pub files: Folder,
}

impl Server {
    /// `host` is the address by which clients know it.
    pub fn start(host: &str) -> Server {
        let key = tls::issue::Authority::new("test", 2000).unwrap().issue("configs", &[host]).unwrap();
        let key = String::from_utf8_lossy(key.expose()).replace('\n', " ");
        let trust = key[key.find("-----BEGIN CERTIFICATE").unwrap()..].to_string();
        let settings = fleet::keys::settings(&key, &trust).unwrap().without_client_auth();
        let context = tls::Context::load(&settings).unwrap();
        let files = Folder::new("appliance");
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let dir = files.path().to_owned();
        let port = listener.local_addr().unwrap().port();
        std::thread::spawn(move || {
            for socket in listener.incoming().flatten() {
                let _ = respond(socket, context.accept().unwrap(), &dir);
            }
        });
        Server { port, trust, files }
    }
}

fn respond(mut socket: TcpStream, mut session: tls::Session, dir: &Path) -> io::Result<()> {
    session.handshake(&mut socket)?;
    let mut request = String::new();
    let mut buffer = [0; 4096];
    while !session.has_plaintext() {
        let size @ 1.. = socket.read(&mut buffer)? else { return Ok(()) };
        session.decrypt(&buffer[..size], |_| 0)?;
    }
    session.drain(|mut bytes| bytes.read_to_string(&mut request).unwrap());
    let file = std::fs::read_to_string(dir.join(request.split([' ', '/']).nth(2).unwrap()));
    let (status, body) = file.map_or(("404 Not Found", String::new()), |text| ("200 OK", text));
    session
        .encrypt(format!("HTTP/1.1 {status}\r\ncontent-length: {}\r\n\r\n{body}", body.len()).as_bytes())?;
    session.flush(&mut socket)
}
