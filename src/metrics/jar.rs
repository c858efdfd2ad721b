//! Reads the jar of a Java agent, whose version decides how the agent behaves.
//!
//! The jar need not exist, and is often renamed. A file that is no valid zip archive counts as absent.

use protocol::compress::{Codec, Scratch, decompress};
use std::fmt;
use std::io::Read;
use std::path::Path;

const JAR_SIZE_MAX: u64 = 64 << 20;
const ENTRY_SIZE_MAX: u64 = 64 << 10;
const END_OF_DIRECTORY: &[u8] = b"PK\x05\x06";
const DIRECTORY_ENTRY: &[u8] = b"PK\x01\x02";
const STORED: usize = 0;
const DEFLATED: usize = 8;

/// A major and a minor version.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Version(pub u32, pub u32);

pub struct Jar<'a> {
    path: &'a Path,
    /// Empty if the file cannot be read.
    bytes: Vec<u8>,
}

impl<'a> Jar<'a> {
    pub fn open(path: &'a str) -> Self {
        let path = Path::new(path);
        let mut bytes = Vec::new();
        // Opening a pipe would block.
        if path.is_file() {
            let _ = std::fs::File::open(path).and_then(|it| it.take(JAR_SIZE_MAX).read_to_end(&mut bytes));
        }
        Self { path, bytes }
    }

    /// The version that the jar records for the Maven `group`, or else that in the name of the file or of the
    /// file that it links to.
    pub fn version(&self, group: &str) -> Option<Version> {
        let folder = format!("META-INF/maven/{group}/");
        let is_pom = |name: &str| name.starts_with(&folder) && name.ends_with("/pom.properties");
        let of_name = |path: &Path| Version::find(path.file_name()?.to_str()?);
        (self.version_in(is_pom, "version="))
            .or_else(|| self.version_in(|name| name == "META-INF/MANIFEST.MF", "Implementation-Version:"))
            .or_else(|| of_name(&self.path.read_link().ok()?))
            .or_else(|| of_name(self.path))
    }

    pub fn has(&self, name: &str) -> bool {
        self.entry(|other| other == name).is_some()
    }

    fn version_in(&self, is_wanted: impl Fn(&str) -> bool, prefix: &str) -> Option<Version> {
        let content = self.content(self.entry(is_wanted)?)?;
        String::from_utf8_lossy(&content).lines().find_map(|line| Version::find(line.strip_prefix(prefix)?))
    }

    /// The position of the first such entry in the central directory.
    fn entry(&self, is_wanted: impl Fn(&str) -> bool) -> Option<usize> {
        let end = self.bytes.windows(4).rposition(|it| it == END_OF_DIRECTORY)?;
        let mut at = self.number(end + 16, 4)?;
        while self.slice(at, 4)? == DIRECTORY_ENTRY {
            let name = self.slice(at + 46, self.number(at + 28, 2)?)?;
            if str::from_utf8(name).is_ok_and(&is_wanted) {
                return Some(at);
            }
            at += 46 + name.len() + self.number(at + 30, 2)? + self.number(at + 32, 2)?;
        }
        None
    }

    fn content(&self, entry: usize) -> Option<Vec<u8>> {
        let header = self.number(entry + 42, 4)?;
        let start = header + 30 + self.number(header + 26, 2)? + self.number(header + 28, 2)?;
        let data = self.slice(start, self.number(entry + 20, 4)?)?;
        match self.number(entry + 10, 2)? {
            STORED => Some(data.to_vec()),
            DEFLATED => {
                // A gzip member is a header, the same stream, and the same checksum and size.
                let header = b"\x1f\x8b\x08\0\0\0\0\0\0\0";
                let member = [header, data, self.slice(entry + 16, 4)?, self.slice(entry + 24, 4)?].concat();
                let mut content = Vec::new();
                decompress(Codec::Gzip, 2, &member, ENTRY_SIZE_MAX, &mut Scratch::new(), &mut content)
                    .ok()?;
                Some(content)
            }
            _ => None,
        }
    }

    fn slice(&self, at: usize, size: usize) -> Option<&[u8]> {
        self.bytes.get(at..)?.get(..size)
    }

    /// Little-endian.
    fn number(&self, at: usize, size: usize) -> Option<usize> {
        Some(self.slice(at, size)?.iter().rfold(0, |number, byte| (number << 8) | usize::from(*byte)))
    }
}

impl Version {
    /// The first version in a text such as `jmx_prometheus_javaagent_java6-0.20.0.jar`.
    fn find(text: &str) -> Option<Self> {
        text.split(|c: char| !c.is_ascii_digit() && c != '.').find_map(|word| {
            let mut numbers = word.trim_matches('.').split('.').map(str::parse);
            Some(Self(numbers.next()?.ok()?, numbers.next()?.ok()?))
        })
    }
}

impl fmt::Display for Version {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.0, self.1)
    }
}

#[cfg(test)]
pub mod tests {
    use super::*;
    use protocol::compress::{Compression, compress};

    /// A zip archive with these names and texts, deflated.
    pub fn archive(entries: &[(&str, &str)]) -> Vec<u8> {
        let mut bytes = Vec::new();
        let mut directory = Vec::new();
        let word = |number: usize| (number as u32).to_le_bytes();
        for (name, text) in entries {
            let mut member = Vec::new();
            compress(Compression::new(Codec::Gzip), text.as_bytes(), &mut member);
            let (data, trailer) = member[10..].split_at(member.len() - 18);
            let method = b"\x14\0\0\0\x08\0\0\0\0\0";
            let common =
                [method, &trailer[..4], &word(data.len()), &trailer[4..], &word(name.len())].concat();
            let name = name.as_bytes();
            let start = word(bytes.len());
            directory.extend([DIRECTORY_ENTRY, &[0; 2], &common, &[0; 10], &start, name].concat());
            bytes.extend([b"PK\x03\x04", &common[..], name, data].concat());
        }
        let end = [END_OF_DIRECTORY, &[0; 8], &word(directory.len()), &word(bytes.len()), &[0; 2]].concat();
        [bytes, directory, end].concat()
    }

    #[test]
    fn version_inside_the_jar_wins_over_that_in_its_name() {
        let manifest =
            ("META-INF/MANIFEST.MF", "Manifest-Version: 1.0\r\nImplementation-Version: 0.12.0\r\n");
        let other = ("META-INF/maven/org.yaml/snakeyaml/pom.properties", "version=1.33");
        let own = ("META-INF/maven/a.b/agent/pom.properties", "#Maven 3.9\nversion=0.20.0\n");
        let version = |entries: &[(&str, &str)], path: &str| {
            Jar { path: Path::new(path), bytes: archive(entries) }.version("a.b")
        };
        assert_eq!(version(&[manifest, other, own], "agent-1.0.1.jar"), Some(Version(0, 20)));
        assert_eq!(version(&[other, manifest], "agent.jar"), Some(Version(0, 12)));
        assert_eq!(version(&[other], "/opt/3.9/agent_java6-0.17.2.jar"), Some(Version(0, 17)));
        assert_eq!(version(&[other], "/opt/3.9/agent.jar"), None);
    }

    #[test]
    fn corrupt_jar_gives_its_version_or_none() {
        let whole = archive(&[("META-INF/MANIFEST.MF", "Implementation-Version: 0.12.0")]);
        for at in 0..whole.len() {
            let mut flipped = whole.clone();
            flipped[at] ^= 0xff;
            for bytes in [flipped, whole[..at].to_vec()] {
                let version = Jar { path: Path::new("agent.jar"), bytes }.version("a.b");
                assert!([None, Some(Version(0, 12))].contains(&version), "{at}: {version:?}");
            }
        }
    }
}
