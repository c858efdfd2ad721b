//! Compares the tools' output, line by line, with a recording of Apache Kafka 4.4.0's tools.

use it::binary;
use it::folder::Folder;
use it::node::Node;
use it::script::{self, Runner};
use it::tools::{DISPATCH, NODE, members, plain, scripts, words};
use std::time::Duration;

#[test]
fn tool_output_matches_that_of_kafkas_tools() {
    let node = Node::up("tools", &NODE);
    let folder = Folder::new("tools");
    let words = words(&node, &folder);
    let binary = binary().display().to_string();
    let program = ["timeout", "60", "sh", "-c", DISPATCH, &binary];
    let runner = Runner { program: &program, folder: &folder, words: &words, plain };
    let mut differences = String::new();
    for file in scripts() {
        let name = file.file_stem().and_then(|name| name.to_str()).unwrap_or_default();
        let _members = members(name, &node);
        let difference = script::compare_ours(&file, &runner, Duration::ZERO);
        differences += &difference.map_or(String::new(), |text| format!("{name} {text}\n"));
    }
    assert!(differences.is_empty(), "{differences}");
}

#[test]
fn acls_are_added_enforced_listed_and_removed() {
    let class = "org.apache.kafka.metadata.authorizer.StandardAuthorizer";
    let mut node =
        Node::up("acls", &[("authorizer.class.name", class), ("allow.everyone.if.no.acl.found", "true")]);
    let address = node.address().to_string();
    let run = |words: &str| {
        let mut command = std::process::Command::new(binary());
        command.args(words.split(' ')).arg("--bootstrap-server").arg(&address);
        let output = command.output().expect("the binary runs");
        (output.status.success(), String::from_utf8_lossy(&output.stdout).into_owned())
    };
    let pattern = "ResourcePattern(resourceType=TOPIC, name=pay, patternType=PREFIXED)";
    let entry = "(principal=User:ANONYMOUS, host=127.0.0.0/8, operation=DESCRIBE, permissionType=DENY)";
    let acl = "--deny-principal User:ANONYMOUS --deny-host 127.0.0.0/8 --operation describe --topic pay \
               --resource-pattern-type prefixed";
    assert!(run("topics --create --topic payments").0);
    let added = format!("Adding ACLs for resource `{pattern}`: \n \t{entry}\n\n");
    assert_eq!(run(&format!("acls --add {acl}")), (true, added));
    assert!(run(&format!("acls --add {acl}")).1.ends_with("already exists.\n"));
    let listed = format!("Current ACLs for resource `{pattern}`:\n\t{entry}\n\n");
    assert_eq!(run("acls --list --topic payments --resource-pattern-type match"), (true, listed));
    assert_eq!(run("topics --list").1.trim(), "");
    assert!(!run("configs --alter --topic payments --add-config retention.ms=1").0);

    assert!(!run(&format!("acls --remove {acl}")).0, "the prompt is not confirmed");
    assert!(run(&format!("acls --remove --force {acl}")).0);
    assert_eq!(run("topics --list").1.trim(), "payments");

    assert!(!run("acls --add --allow-principal User:a --operation ClusterAction --topic t").0);
    assert!(run("acls --add --allow-principal User:a --producer --consumer --topic t --group g").0);
    assert_eq!(run("acls --list --principal User:a").1.matches("principal=User:a").count(), 5);
    node.wait_until("the denial is logged", |node| node.times_logged("authorization denied") > 0);
}

#[test]
fn a_rejected_streams_reset_deletes_no_internal_topic() {
    let node = Node::up("streams-reset", &NODE);
    let _members = it::members::Members::start(&node);
    let reset = "streams-groups --reset-offsets --to-earliest --execute";
    let uncommitted = format!("{reset} --group stopped --input-topic counter-counts-changelog");
    let count = || node.tool("topics --list").matches("-counts-").count();
    for (words, error) in [
        (format!("{uncommitted} --delete-all-internal-topics"), "not part of the group"),
        (format!("{uncommitted} --delete-internal-topic stopped-counts-changelog"), "not part of the group"),
        (
            format!(
                "{reset} --all-groups --all-input-topics --delete-internal-topic counter-counts-changelog"
            ),
            "inactive",
        ),
        ("streams-application-reset --application-id stopped --input-topics typo".into(), "are kept"),
        ("streams-application-reset --application-id counter".into(), "still active"),
    ] {
        let mut command = std::process::Command::new(binary());
        command.args(words.split(' ')).arg("--bootstrap-server").arg(node.address().to_string());
        let output = command.output().expect("the binary runs");
        let printed = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        assert!(printed.contains(error), "{words}: {printed}");
        assert_eq!(count(), 4, "{words}");
    }
    // The second deletion exceeds this quota, and is retried.
    node.tool("topics --alter --topic stopped-counts-.* --partitions 12");
    node.tool(
        "configs --alter --entity-type clients --entity-default --add-config controller_mutation_rate=1",
    );
    node.tool(&format!("{reset} --group stopped --input-topic words --delete-all-internal-topics"));
    it::cluster::eventually("an accepted reset deletes them", || (count() == 2).then_some(()));
}

#[test]
fn option_sets_are_sorted() {
    let line = |set: &str| plain(&format!("Option [delete] takes one of these options: {set}"));
    assert_eq!(line("[all-groups], [group]"), line("[group], [all-groups]"));
}

#[test]
fn producer_throughput_is_masked() {
    let line = |speed: &str| {
        format!(
            "1500 steady state records sent, {speed} records/sec ({speed} MB/sec), 0.3 ms avg latency, 1 ms 99.9th."
        )
    };
    assert_eq!(plain(&line("Infinity")), plain(&line("9375.5")));
    let data = |speed: &str| format!("{{\"name\":\"tool_data\",\"avg_throughput\":{speed}}}");
    assert_eq!(plain(&data("\"Infinity\"")), plain(&data("83.3")));
    assert_eq!(plain("In steady state."), None);
}

#[test]
fn a_port_inside_a_longer_number_is_not_replaced() {
    let line = "max=2147483639 at localhost:21474, 21474";
    assert_eq!(script::named(line, "21474", "PORT"), "max=2147483639 at localhost:PORT, PORT");
}

#[test]
fn a_final_comma_of_a_list_is_ignored() {
    let mut node = Node::up("commas", &[]);
    for topic in ["t", "other"] {
        node.tool(&format!("topics --create --topic {topic} --replica-assignment 1,1,"));
        node.wait_for_leaders(topic, 2);
    }
    for list in ["--topic-partitions t:0,", "--topic-partitions ,t:0,,", "--topic t --partitions 0,"] {
        assert_eq!(node.tool(&format!("get-offsets {list}")), "t:0:0\n");
    }
    node.tool("consumer-groups --reset-offsets --group g --to-latest --execute --topic t:0,1,");
    let topics = node.folder().file("topics.json", r#"{"version": 1, "topics": [{"topic": "t"}]}"#);
    for line in [
        "consumer-groups --list --state empty".to_owned(),
        "consumer-groups --list --type classic".to_owned(),
        "share-groups --list --state empty".to_owned(),
        "consumer-groups --reset-offsets --group g --to-latest --dry-run --topic t:1".to_owned(),
        format!(
            "reassign-partitions --generate --topics-to-move-json-file {} --broker-list 1",
            topics.display()
        ),
    ] {
        assert_eq!(node.tool(&format!("{line},")), node.tool(&line));
    }
}

#[test]
fn a_streams_reset_waits_for_the_mutation_quota() {
    let node = Node::up("tools", &[]);
    let run =
        |line: &str| it::cluster::corelog(&format!("{line} --bootstrap-server {}", node.address())).unwrap();
    for store in ["a", "b"] {
        run(&format!("topics --create --topic app-{store}-changelog --partitions 12"));
    }
    run("configs --alter --entity-type clients --entity-default --add-config controller_mutation_rate=1");
    run("streams-application-reset --application-id app");
    assert!(!run("topics --list").contains("app-"));
}
