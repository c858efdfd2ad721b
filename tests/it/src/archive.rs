//! Creates nodes from archived log dirs that Apache Kafka wrote.

use crate::folder::Folder;
use crate::node::Node;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

/// The path of a file in `data/directories`.
pub fn data(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("data/directories").join(name)
}

/// Unpacks a `.tar.zst` file, with further options for `tar`.
pub fn unpack(archive: &Path, folder: &Folder, options: &[&str]) {
    let packed = std::fs::read(archive).expect("the archive is part of the repository");
    let tar = zstd::decode_all(&packed[..]).expect("a whole archive");
    let mut child = Command::new("tar")
        .args(["-xf", "-", "-C"])
        .arg(folder.path())
        .args(options)
        .stdin(Stdio::piped())
        .spawn()
        .expect("tar is installed");
    child.stdin.take().expect("it is piped").write_all(&tar).expect("tar reads it");
    assert!(child.wait().expect("a child process").success());
}

/// Unpacks an archive into a new folder and creates a node on it, with the `server.properties` that Kafka ran
/// with. Only its ports and paths are changed, and the session timeout where the node has to wait for the
/// killed broker's session to end.
pub fn unpacked(name: &str) -> Node {
    let folder = Folder::new(name);
    // The corrupt log dirs share one archive and use the settings of `static-clean`.
    let is_damaged = name.starts_with("damaged-");
    let archive = match name {
        "static-clean" | "static-killed-3" => Path::new(env!("CARGO_MANIFEST_DIR"))
            .join("../../storage/tests/data")
            .join(name)
            .join("dir.tar.zst"),
        _ if is_damaged => Path::new(env!("CARGO_MANIFEST_DIR")).join("../sim/tests/data/damaged.tar.zst"),
        _ => data(&format!("{name}.tar.zst")),
    };
    let options = if is_damaged { vec!["--strip-components=1", name] } else { Vec::new() };
    unpack(&archive, &folder, &options);
    let name = if is_damaged { "static-clean" } else { name };
    let text = std::fs::read_to_string(data(&format!("{name}.properties"))).expect("part of the repository");
    Node::existing(folder, |folder, [client, _, controller]| {
        let mut out = String::new();
        for line in text.lines() {
            let (key, value) = line.split_once('=').expect("a property");
            let listen = format!("PLAINTEXT://127.0.0.1:{client},CONTROLLER://127.0.0.1:{controller}");
            let value = match key {
                "controller.quorum.voters" => format!("1@127.0.0.1:{controller}"),
                "controller.quorum.bootstrap.servers" => format!("127.0.0.1:{controller}"),
                "broker.session.timeout.ms" if name.contains("killed") => {
                    "4000\nbroker.heartbeat.interval.ms=500".into()
                }
                "listeners" => listen,
                "advertised.listeners" => format!("PLAINTEXT://127.0.0.1:{client}"),
                "log.dirs" => {
                    let absolute =
                        |dir: &str| folder.join(dir.trim_start_matches("./")).display().to_string();
                    value.split(',').map(absolute).collect::<Vec<_>>().join(",")
                }
                _ => value.to_owned(),
            };
            out += &format!("{key}={value}\n");
        }
        out
    })
}
