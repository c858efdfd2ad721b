//! Reads a tar, GNU sparse entries too: the index files of a killed node are full of holes, and some
//! megabytes large each.

use std::collections::BTreeMap;
use std::path::PathBuf;

/// A sparse file: its size and its written ranges.
#[derive(Clone)]
pub struct Packed {
    pub size: usize,
    pub pieces: Vec<(usize, Vec<u8>)>,
}

impl Packed {
    pub fn bytes(&self) -> Vec<u8> {
        let mut bytes = vec![0; self.size];
        for (at, piece) in &self.pieces {
            bytes[*at..at + piece.len()].copy_from_slice(piece);
        }
        bytes
    }
}

/// The files, by their paths.
pub fn untar(tar: &[u8]) -> BTreeMap<PathBuf, Packed> {
    let mut files = BTreeMap::new();
    let mut at = 0;
    let mut long_name = None;
    while at + 512 <= tar.len() && tar[at] != 0 {
        let header = &tar[at..at + 512];
        at += 512;
        let kind = header[156];
        let len = octal(&header[124..136]);
        let name = long_name.take().unwrap_or_else(|| text(&header[..100]));
        let mut map = Vec::new();
        let mut size = len;
        if kind == b'S' {
            let entries = |block: &[u8], count: usize, map: &mut Vec<(usize, usize)>| {
                for entry in block.as_chunks::<24>().0.iter().take(count).filter(|entry| entry[0] != 0) {
                    map.push((octal(&entry[..12]), octal(&entry[12..24])));
                }
            };
            entries(&header[386..482], 4, &mut map);
            size = octal(&header[483..495]);
            let mut more = header[482] != 0;
            while more {
                entries(&tar[at..at + 504], 21, &mut map);
                more = tar[at + 504] != 0;
                at += 512;
            }
        } else {
            map.push((0, len));
        }
        let data = &tar[at..at + len];
        at += len.div_ceil(512) * 512;
        match kind {
            b'L' => long_name = Some(text(data)),
            b'0' | 0 | b'S' => {
                let mut from = 0;
                let pieces = map
                    .into_iter()
                    .map(|(to, len)| {
                        from += len;
                        (to, data[from - len..from].to_vec())
                    })
                    .collect();
                files.insert(PathBuf::from(name), Packed { size, pieces });
            }
            _ => {}
        }
    }
    files
}

fn text(field: &[u8]) -> String {
    let end = field.iter().position(|&b| b == 0).unwrap_or(field.len());
    String::from_utf8(field[..end].to_vec()).unwrap()
}

fn octal(field: &[u8]) -> usize {
    field.iter().filter(|b| b.is_ascii_digit()).fold(0, |value, b| value * 8 + usize::from(b - b'0'))
}
