//! A minimal S3 server on loopback for segment copies and reads, with adjustable latency. It checks no
//! signature.
//!
//! Objects are files and are sent with `sendfile`, so that it takes little of the generator's CPU.

use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Read, Seek, SeekFrom, Write};
use std::net::{TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use crate::sys;

/// The part size of a multipart upload. It is fixed, so a part's number gives its position in the object.
pub const PART_SIZE: u64 = 8 << 20;

pub struct Bucket {
    pub port: u16,
    latency_ms: Arc<AtomicU64>,
}

impl Bucket {
    /// Serves until the process ends, on the caller's CPUs.
    pub fn start(dir: PathBuf) -> io::Result<Self> {
        fs::create_dir_all(&dir)?;
        let listener = TcpListener::bind("127.0.0.1:0")?;
        let bucket = Self { port: listener.local_addr()?.port(), latency_ms: Arc::default() };
        let latency_ms = Arc::clone(&bucket.latency_ms);
        std::thread::spawn(move || {
            for socket in listener.incoming().flatten() {
                let dir = dir.clone();
                let latency_ms = Arc::clone(&latency_ms);
                std::thread::spawn(move || serve(&socket, &dir, &latency_ms));
            }
        });
        Ok(bucket)
    }

    /// The time to the first byte of every response.
    pub fn set_latency_ms(&self, latency_ms: u64) {
        self.latency_ms.store(latency_ms, Ordering::Relaxed);
    }
}

fn serve(mut socket: &TcpStream, dir: &Path, latency_ms: &AtomicU64) -> io::Result<()> {
    socket.set_nodelay(true)?;
    let mut input = BufReader::with_capacity(256 << 10, socket);
    loop {
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            if input.read_line(&mut head)? == 0 {
                return Ok(());
            }
        }
        let number_after = |text: &str, before: &str| {
            text.split_once(before)?.1.split(|c: char| !c.is_ascii_digit()).next()?.parse::<u64>().ok()
        };
        let mut words = head.split(' ');
        let method = words.next().unwrap_or_default();
        let target = words.next().unwrap_or_default();
        let (key, query) = target.split_once('?').unwrap_or((target, ""));
        let path = dir.join(key.replace('/', "_"));
        let mut body = input.by_ref().take(number_after(&head, "\ncontent-length: ").unwrap_or(0));
        if method == "PUT" {
            let mut file = File::options().write(true).create(true).truncate(false).open(&path)?;
            file.seek(SeekFrom::Start((number_after(query, "partNumber=").unwrap_or(1) - 1) * PART_SIZE))?;
            io::copy(&mut body, &mut file)?;
        }
        io::copy(&mut body, &mut io::sink())?;
        std::thread::sleep(Duration::from_millis(latency_ms.load(Ordering::Relaxed)));
        let (status, text) = match method {
            "GET" => match File::open(&path) {
                Ok(file) => {
                    let range = head.split_once("\nrange: ").map(|(_, range)| range);
                    let range =
                        range.and_then(|range| number_after(range, "=").zip(number_after(range, "-")));
                    send_object(socket, &file, range)?;
                    continue;
                }
                Err(_) => (404, ""),
            },
            "POST" => (200, "<Result><UploadId>1</UploadId><ETag>1</ETag></Result>"),
            "DELETE" if fs::remove_file(&path).is_err() => (404, ""),
            _ => (200, ""),
        };
        let len = text.len();
        socket.write_all(
            format!("HTTP/1.1 {status} -\r\netag: 1\r\ncontent-length: {len}\r\n\r\n{text}").as_bytes(),
        )?;
    }
}

/// `range` has the first and the last byte.
fn send_object(mut socket: &TcpStream, file: &File, range: Option<(u64, u64)>) -> io::Result<()> {
    let size = file.metadata()?.len();
    let (status, (mut position, end)) = match range {
        Some((first, last)) => {
            (format!("206 -\r\ncontent-range: bytes {first}-{last}/{size}"), (first, last + 1))
        }
        None => ("200 -".to_owned(), (0, size)),
    };
    socket
        .write_all(format!("HTTP/1.1 {status}\r\ncontent-length: {}\r\n\r\n", end - position).as_bytes())?;
    while position < end {
        match sys::send_file(socket, file, position, (end - position) as usize)? {
            0 => return Err(io::ErrorKind::UnexpectedEof.into()),
            sent => position += sent as u64,
        }
    }
    Ok(())
}
