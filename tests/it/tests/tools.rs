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
    // `corelog cluster` has more commands than Kafka's script, and a usage of its own. The link is Kafka's script alone.
    std::os::unix::fs::symlink(&binary, folder.path().join("kafka-cluster.sh")).expect("the folder is new");
    let dispatch = r#"[ "$1" = cluster ] && shift && exec ./kafka-cluster.sh "$@"; exec "$0" "$@""#;
    let program = ["timeout", "60", "sh", "-c", dispatch, &binary];
    let runner = Runner { program: &program, folder: &folder, words: &words, plain };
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
