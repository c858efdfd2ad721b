//! SeaweedFS as a real S3 server on loopback, with the bucket `bucket` and the access key `test`.

use std::fs::{self, File};
use std::io::ErrorKind;
use std::net::TcpStream;
use std::process::{Command, Stdio};
use std::time::Duration;

use crate::cluster::eventually;
use crate::folder::Folder;
use crate::ports::free_ports;
use crate::process::Process;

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
pub struct SeaweedFs {
    /// Declared first, so that the process is killed before its folder is removed.
    _process: Process,
    /// In the order of `PORT_OPTIONS`.
    ports: [u16; 8],
    _folder: Folder,
}

impl SeaweedFs {
    /// Returns `None` if SeaweedFS is not installed, which skips the test. In CI that panics instead.
    pub fn start(secret_key: &str) -> Option<Self> {
        // A Go program keeps the real time under libfaketime, and rejects signatures of another day.
        if std::env::var_os("FAKETIME").is_some() {
            skips::not_applicable("SeaweedFS cannot run with a shifted clock");
            return None;
        }
        if Command::new("weed").arg("version").output().is_err_and(|it| it.kind() == ErrorKind::NotFound) {
            crate::skipped("SeaweedFS (weed) is not installed");
            return None;
        }
        let folder = Folder::new("seaweedfs");
        let ports = free_ports();
        let credentials = format!(r#"[{{"accessKey":"test","secretKey":"{secret_key}"}}]"#);
        let identity = format!(
            r#"{{"name":"test","credentials":{credentials},"actions":["Admin","Read","Write","List"]}}"#
        );
        folder.file("s3.json", &format!(r#"{{"identities":[{identity}]}}"#));
        let log = File::create(folder.join("log")).expect("a writable folder");
        let mut command = Command::new("weed");
        command
            .args(["-logtostderr", "server", "-dir=.", "-ip=127.0.0.1", "-ip.bind=127.0.0.1"])
            .args(["-master.telemetry=false", "-master.volumeSizeLimitMB=64", "-volume.max=20"])
            .args(["-s3", "-s3.port.iceberg=0", "-s3.config=s3.json"])
            .args(PORT_OPTIONS.iter().zip(ports).map(|(option, port)| format!("-{option}={port}")))
            .env("AWS_EC2_METADATA_DISABLED", "true")
            .current_dir(folder.path())
            .stdin(Stdio::null())
            .stdout(log.try_clone().expect("a descriptor"))
            .stderr(log);
        let server = Self { _process: Process::start(&mut command), ports, _folder: folder };
        eventually("SeaweedFS listens", || TcpStream::connect(("127.0.0.1", server.port())).ok());
        // A bucket is a folder of the filer.
        call_filer(ports[1], "POST /buckets/bucket/", "");
        // The first upload allocates volumes. If a client gave up on it, its object would appear late.
        call_filer(ports[1], "PUT /buckets/bucket/first", &"x".repeat(10_000));
        call_filer(ports[1], "DELETE /buckets/bucket/first", "");
        Some(server)
    }

    /// The port of the S3 API.
    pub fn port(&self) -> u16 {
        self.ports[0]
    }
}

/// Repeats a request until it succeeds.
fn call_filer(port: u16, method_and_path: &str, body: &str) {
    let request = format!("{method_and_path} HTTP/1.0\r\nContent-Length: {}\r\n\r\n{body}", body.len());
    eventually(&format!("SeaweedFS accepts {method_and_path}"), || {
        let response =
            crate::http::send(([127, 0, 0, 1], port).into(), &request, Duration::from_mins(1)).ok()?;
        [" 201 ", " 204 "].iter().any(|status| response.head.contains(status)).then_some(())
    });
}

impl Drop for SeaweedFs {
    fn drop(&mut self) {
        // SeaweedFS leaves a Unix socket in `/tmp` for most ports.
        for (option, port) in PORT_OPTIONS.iter().zip(self.ports) {
            let name = option.replace(".port", "").replace('.', "-");
            let _ = fs::remove_file(format!("/tmp/seaweedfs-{name}-{port}.sock"));
        }
    }
}
