//! Aiven's layout on a real S3 server, which checks signatures and the rules of multipart uploads.

use std::fs::{self, File};
use std::io::{ErrorKind, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::process::{Child, Command, Stdio};

use storage::store::{StoreError, StoreRequest};

use crate::rig::{COMPRESSED, DEADLINE, MIB, Rig, SECRET, Scratch, Segment, encrypted, s3, wait_until};

const PORT_OPTIONS: [&str; 8] = [
    "s3.port",
    "filer.port",
    "master.port",
    "volume.port",
    "s3.port.grpc",
    "filer.port.grpc",
    "master.port.grpc",
    "volume.port.grpc",
];

/// Killed when it is dropped.
struct Weed {
    child: Child,
    /// In the order of `PORT_OPTIONS`.
    ports: Vec<u16>,
    _folder: Scratch,
}

impl Weed {
    /// `None` if it is not installed.
    fn start() -> Option<Self> {
        let folder = Scratch::new();
        let credentials = format!(r#"[{{"accessKey":"test","secretKey":"{SECRET}"}}]"#);
        let identity = format!(
            r#"{{"name":"test","credentials":{credentials},"actions":["Admin","Read","Write","List"]}}"#
        );
        fs::write(folder.0.join("s3.json"), format!(r#"{{"identities":[{identity}]}}"#)).unwrap();
        // Below the ports of outgoing connections and those of the other tests.
        let candidates = (0..2000).map(|step| 3000 + ((std::process::id() * 8 + step) % 2000) as u16);
        let ports: Vec<u16> =
            candidates.filter(|port| TcpListener::bind(("127.0.0.1", *port)).is_ok()).take(8).collect();
        let log = File::create(folder.0.join("log")).unwrap();
        let started = Command::new("weed")
            .args([
                "-logtostderr",
                "server",
                "-dir=.",
                "-ip=127.0.0.1",
                "-ip.bind=127.0.0.1",
                "-master.telemetry=false",
            ])
            .args([
                "-master.volumeSizeLimitMB=64",
                "-volume.max=20",
                "-s3",
                "-s3.port.iceberg=0",
                "-s3.config=s3.json",
            ])
            .args(PORT_OPTIONS.iter().zip(&ports).map(|(option, port)| format!("-{option}={port}")))
            .env("AWS_EC2_METADATA_DISABLED", "true")
            .current_dir(&folder.0)
            .stdin(Stdio::null())
            .stdout(log.try_clone().unwrap())
            .stderr(log)
            .spawn();
        let child = match started {
            Err(error) if error.kind() == ErrorKind::NotFound => return None,
            started => started.unwrap(),
        };
        let weed = Self { child, ports: ports.clone(), _folder: folder };
        wait_until("SeaweedFS listens", || TcpStream::connect(("127.0.0.1", weed.ports[0])).is_ok());
        wait_until("the bucket is made", || {
            make_bucket(ports[1]).is_ok_and(|response| response.contains(" 201 "))
        });
        Some(weed)
    }
}

/// A bucket is a folder of the filer.
fn make_bucket(filer_port: u16) -> std::io::Result<String> {
    let (mut socket, mut response) = (TcpStream::connect(("127.0.0.1", filer_port))?, String::new());
    socket.set_read_timeout(Some(DEADLINE))?;
    socket.write_all(b"POST /buckets/bucket/ HTTP/1.0\r\nContent-Length: 0\r\n\r\n")?;
    socket.read_to_string(&mut response)?;
    Ok(response)
}

impl Drop for Weed {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
        // It has a Unix socket for most ports, always in this folder.
        for (option, port) in PORT_OPTIONS.iter().zip(&self.ports) {
            let name = option.replace(".port", "").replace('.', "-");
            let _ = fs::remove_file(format!("/tmp/seaweedfs-{name}-{port}.sock"));
        }
    }
}

#[test]
fn plain_compressed_and_encrypted_segments_round_trip_with_multipart_uploads() {
    let Some(weed) = Weed::start() else {
        assert!(std::env::var("CI").as_deref() != Ok("true"), "SeaweedFS (weed) is missing");
        // Cargo swallows `eprintln!` when a test passes.
        let _ = writeln!(std::io::stderr(), "skipped: SeaweedFS (weed) is not installed");
        return;
    };
    // Two parts of 5 MiB and a rest, or one and a rest if it is compressed.
    let (small, large) = (Segment::new(0, 1000, 100), Segment::new(500, 11 * MIB, 50_000));
    for transform in [String::new(), COMPRESSED.to_owned(), encrypted(), encrypted() + COMPRESSED] {
        let rig = Rig::new(&(s3(weed.ports[0]) + &transform + ".key.prefix=cluster one/"));
        rig.round_trip(&small);
        rig.round_trip(&large);
    }
    let rig = Rig::new(
        &(s3(weed.ports[0]) + ".storage.aws.secret.access.key=wrong\n.storage.s3.api.call.timeout=1000"),
    );
    assert_eq!(rig.call(StoreRequest::Delete(small.stored.clone())), Err(StoreError::Unavailable));
}
