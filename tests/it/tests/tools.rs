//! The binary's tools print what Kafka's printed against Apache Kafka 4.4.0, line by line.

use it::binary;
use it::folder::Folder;
use it::node::Node;
use it::script::{self, Runner};
use it::tools::{FOREIGN, NODE, plain, scripts, words};

#[test]
fn tools_print_what_kafkas_print() {
    let node = Node::up("tools", &NODE);
    let folder = Folder::new("tools");
    let (words, binary) = (words(&node, &folder), binary().display().to_string());
    let runner = Runner { program: &["timeout", "60", &binary], folder: &folder, words: &words, plain };
    let mut differences = String::new();
    for file in scripts() {
        let name = file.file_stem().and_then(|name| name.to_str()).unwrap_or_default();
        if !FOREIGN.contains(&name) {
            let difference = script::compare(&file, &runner);
            differences += &difference.map_or(String::new(), |text| format!("{name} {text}\n"));
        }
    }
    assert!(differences.is_empty(), "{differences}");
}
