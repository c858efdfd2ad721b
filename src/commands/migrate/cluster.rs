//! Judges the cluster as a whole: ZooKeeper, feature levels, and what makes a rolling restart unsafe.

use super::report::Report;
use super::survey::{Node, Survey, TopicConfig};
use kafka_client::cluster::Topic;
use metadata::features::{self, METADATA_VERSION, MetadataVersion};

pub fn judge(survey: &Survey, report: &mut Report) {
    for (id, node) in &survey.nodes {
        judge_node(*id, node, report);
    }
    if !survey.nodes.values().any(Node::uses_zookeeper) {
        judge_features(survey, report);
    }
    judge_quorum(survey, report);
    for id in &survey.fenced {
        let remedy = "Start them, or remove them with `corelog cluster unregister`.";
        report
            .warning("brokers", "These brokers are registered but fenced, and were not examined", remedy)
            .node(*id);
    }
    let unknown = TopicConfig { min_isr: 1, ..TopicConfig::default() };
    for topic in &survey.topics {
        judge_topic(survey, topic, survey.topic_configs.get(&topic.name).unwrap_or(&unknown), report);
    }
}

fn judge_node(id: i32, node: &Node, report: &mut Report) {
    const MIGRATION: &str = "zookeeper.metadata.migration.enable";
    if node.uses_zookeeper() {
        let remedy = "Migrate the cluster to KRaft with Kafka 3.9 first, and run this check again.";
        report
            .blocker("zookeeper", "These brokers use ZooKeeper, which Corelog does not support", remedy)
            .node(id);
    } else if node.is_migrating || node.configs.as_ref().is_some_and(|it| it.is_true(MIGRATION)) {
        let remedy =
            format!("Finalize the migration with Kafka: remove {MIGRATION}, and restart these nodes.");
        report.blocker("zookeeper", "The migration from ZooKeeper is not finalized", &remedy).node(id);
    }
    for dir in &node.offline_dirs {
        let remedy = "Repair or replace the disk, and restart the broker with Kafka first.";
        report.blocker("log-dirs", format!("The log dir {dir} is offline"), remedy).node(id);
    }
}

fn judge_features(survey: &Survey, report: &mut Report) {
    let allows =
        |node: &Node| node.configs.as_ref().is_some_and(|it| it.is_true("unstable.feature.versions.enable"));
    let has_unstable = survey.nodes.values().all(allows);
    for (name, &level) in survey.features.iter().filter(|(_, level)| **level > 0) {
        let shown =
            if name == METADATA_VERSION { MetadataVersion(level).to_string() } else { level.to_string() };
        let lower =
            "Lower it with Kafka's kafka-features.sh. If Kafka cannot, the cluster cannot be taken over.";
        match features::supported(has_unstable).find(|feature| feature.name == name) {
            None => {
                report.blocker(
                    "features",
                    format!("The feature {name} is at {shown}, and Kafka 4.4 does not have it"),
                    lower,
                );
            }
            Some(feature) if level > feature.max => {
                let message =
                    format!("{name} is at {shown}, above Kafka 4.4's highest level, {}", feature.max);
                report.blocker("features", message, lower);
            }
            Some(feature) if level < feature.min => {
                let message = format!("{name} is at level {shown}, below {}", MetadataVersion::MIN);
                report.blocker("features", message, "Raise it with Kafka first: kafka-features.sh upgrade.");
            }
            Some(_) if name == METADATA_VERSION && level < MetadataVersion::LATEST.0 => {
                let remedy = "Raise no feature level until you have decided to stay: this Kafka may not start afterwards.";
                report.note("features", format!("{name} is {shown}, and a takeover leaves it there"), remedy);
            }
            Some(_) => {}
        }
    }
    if !survey.features.contains_key(METADATA_VERSION) {
        let remedy = "KRaft before Kafka 3.3 has none, and must be upgraded with Kafka first.";
        report.blocker("features", "No broker reported a metadata.version", remedy);
    }
}

fn judge_quorum(survey: &Survey, report: &mut Report) {
    if !survey.voters_behind.is_empty() {
        let message =
            "These voters do not follow the quorum's leader, so restarting another may lose the majority";
        let remedy =
            "Start them, and wait until `corelog metadata-quorum describe --replication` shows no lag.";
        report.blocker("quorum", message, remedy).nodes(survey.voters_behind.iter().copied());
    }
    for id in &survey.voters_without_vote {
        let message = "These voters have a new directory id and so no vote, and restarting another may lose the majority";
        let remedy = "Run `corelog metadata-quorum remove-controller` with the old directory id, then `add-controller`.";
        report.blocker("quorum", message, remedy).node(*id);
    }
    for id in &survey.former_controllers {
        let message = "These controllers have left the quorum but are still registered, so no feature level can be \
                       raised above those of their last release";
        let remedy = if survey.level().is_some_and(MetadataVersion::has_controller_unregistration) {
            "Remove them with `corelog cluster unregister-controller`."
        } else {
            "Before you raise one, run a Corelog controller with each of these ids once as an observer, as \
             docs/run/upgrading.md describes."
        };
        report.warning("quorum", message, remedy).node(*id);
    }
    if (1..3).contains(&survey.voters.len()) {
        let message =
            "The quorum has fewer than three voters, so no leader can change while one of them restarts";
        let remedy = "Take them over last and at a quiet time, or add voters first.";
        report.warning("quorum", message, remedy).nodes(survey.voters.iter().copied());
    }
}

fn judge_topic(survey: &Survey, topic: &Topic, config: &TopicConfig, report: &mut Report) {
    const RESTART: &str = "rolling-restart";
    const WAIT: &str = "Wait until `corelog topics --describe --under-replicated-partitions` prints nothing.";
    let name = topic.name.as_str();
    for partition in &topic.partitions {
        let adding = survey.moving.get(&(topic.name.clone(), partition.index));
        if adding.is_some() {
            report
                .warning(RESTART, "Partitions are being reassigned", "Let the reassignment finish first.")
                .topic(name);
        }
        // A replica that a reassignment adds counts only once it is in sync.
        let counts = |id: &&i32| partition.isr.contains(id) || adding.is_none_or(|it| !it.contains(id));
        let replicas = partition.replicas.iter().filter(counts).count();
        let isr = partition.isr.len();
        let is_down = |id: &&i32| survey.nodes.get(id).is_none_or(|node| !node.is_broker);
        for id in partition.replicas.iter().filter(is_down) {
            let remedy = "Start them, or move their replicas to other brokers.";
            report
                .blocker("brokers", "These brokers have replicas but are down, and were not examined", remedy)
                .node(*id);
        }
        if partition.leader < 0 {
            report.blocker(RESTART, "Partitions have no leader", "Start their replicas first.").topic(name);
        } else if isr < replicas && isr <= config.min_isr {
            let message = "Partitions are under-replicated and have no in-sync replica to spare, so a restart stops them";
            report.blocker(RESTART, message, WAIT).topic(name);
        } else if isr < replicas {
            report.warning(RESTART, "Partitions are under-replicated", WAIT).topic(name);
        }
        if replicas == 1 {
            let message =
                "Partitions have a replication factor of 1, so they are offline while their broker restarts";
            report.warning(RESTART, message, "Add replicas first, or plan for that outage.").topic(name);
        }
        if replicas <= config.min_isr && config.min_isr > 1 {
            let message = "min.insync.replicas is not below the replication factor, so writes with acks=all fail \
                           while a replica restarts";
            report.warning(RESTART, message, "Add replicas, or lower min.insync.replicas.").topic(name);
        }
        if replicas > 1 && config.allows_unclean_election {
            let message =
                "unclean.leader.election.enable is true, so a restart at the wrong time can lose records";
            report.warning(RESTART, message, "Set it to false for the migration.").topic(name);
        }
    }
}
