//! The findings of `migrate check`, as text and as JSON. A finding that holds for several nodes or topics is
//! listed once.

use super::survey::Survey;
use crate::output::visible;
use serde::Serialize;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

/// The text names this many topics of a finding; JSON has all.
const TOPICS_SHOWN_MAX: usize = 20;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Severity {
    /// A node would not start, or clients would fail.
    Blocker,
    Warning,
    Note,
    Unseen,
}

/// Each severity with its heading.
const SECTIONS: [(Severity, &str); 4] = [
    (Severity::Blocker, "Blockers"),
    (Severity::Warning, "Warnings"),
    (Severity::Note, "Notes"),
    (Severity::Unseen, "Not checked"),
];

#[derive(Debug, Serialize)]
pub struct Finding {
    #[serde(skip)]
    severity: Severity,
    /// A stable name for scripts.
    check: &'static str,
    message: String,
    remedy: String,
    nodes: BTreeSet<i32>,
    topics: BTreeSet<String>,
}

#[derive(Default, Debug)]
pub struct Report {
    /// The first line of the text, and the same in JSON.
    cluster: Option<(String, Cluster)>,
    findings: Vec<Finding>,
    missing_permissions: BTreeSet<&'static str>,
}

/// What `--json` prints.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Sections<'a> {
    cluster: Option<&'a Cluster>,
    missing_permissions: &'a BTreeSet<&'static str>,
    blockers: Vec<&'a Finding>,
    warnings: Vec<&'a Finding>,
    notes: Vec<&'a Finding>,
    unseen: Vec<&'a Finding>,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct Cluster {
    id: String,
    nodes: Vec<Node>,
    features: BTreeMap<String, i16>,
    topic_count: usize,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct Node {
    id: i32,
    broker: bool,
    controller: bool,
    kafka_release: Option<String>,
    corelog: bool,
    configs_seen: bool,
}

impl Finding {
    pub fn node(&mut self, id: i32) {
        self.nodes.insert(id);
    }

    pub fn nodes(&mut self, ids: impl IntoIterator<Item = i32>) {
        self.nodes.extend(ids);
    }

    pub fn topic(&mut self, name: &str) {
        self.topics.insert(name.to_owned());
    }
}

impl Report {
    pub fn blocker(&mut self, check: &'static str, message: impl Into<String>, remedy: &str) -> &mut Finding {
        self.add(Severity::Blocker, check, message.into(), remedy)
    }

    pub fn warning(&mut self, check: &'static str, message: impl Into<String>, remedy: &str) -> &mut Finding {
        self.add(Severity::Warning, check, message.into(), remedy)
    }

    pub fn note(&mut self, check: &'static str, message: impl Into<String>, remedy: &str) -> &mut Finding {
        self.add(Severity::Note, check, message.into(), remedy)
    }

    pub fn unseen(&mut self, check: &'static str, message: impl Into<String>, remedy: &str) -> &mut Finding {
        self.add(Severity::Unseen, check, message.into(), remedy)
    }

    /// Returns the finding with these words, which is new unless it was reported for another node or topic.
    pub fn add(
        &mut self,
        severity: Severity,
        check: &'static str,
        text: String,
        remedy: &str,
    ) -> &mut Finding {
        let message = format!("{}.", text.trim_end_matches('.'));
        let is_same = |it: &Finding| it.severity == severity && it.message == message && it.remedy == remedy;
        let index = self.findings.iter().position(is_same).unwrap_or(self.findings.len());
        if index == self.findings.len() {
            let remedy = remedy.to_owned();
            let nodes = BTreeSet::new();
            let topics = BTreeSet::new();
            self.findings.push(Finding { severity, check, message, remedy, nodes, topics });
        }
        &mut self.findings[index]
    }

    /// A missing permission is a blocker, because the check cannot pass what it may not read.
    pub fn lacks(&mut self, permission: &'static str, unseen: &str) -> &mut Finding {
        self.missing_permissions.insert(permission);
        let remedy = format!("Grant {permission} to the user of --command-config, and run the check again.");
        self.blocker("permissions", format!("The check is incomplete: it lacks {permission}"), &remedy);
        self.unseen("permissions", unseen, &remedy)
    }

    pub fn has_blocker(&self) -> bool {
        self.of(Severity::Blocker).next().is_some()
    }

    pub fn describe(&mut self, survey: &Survey) {
        let ids = |ids: &BTreeSet<i32>| if ids.is_empty() { "none seen".to_owned() } else { list(ids) };
        let brokers = survey.nodes.iter().filter(|(_, node)| node.is_broker).map(|(id, _)| *id).collect();
        let releases: BTreeSet<String> = survey.nodes.values().filter_map(|node| node.release()).collect();
        let level = if releases.is_empty() { String::new() } else { format!(", Kafka {}", list(&releases)) };
        let ours = list(survey.nodes.iter().filter(|(_, node)| node.is_corelog).map(|(id, _)| id));
        let level = if ours.is_empty() { level } else { format!("{level}, Corelog on nodes {ours}") };
        let line = format!(
            "Cluster {}{level}. Brokers: {}. Controllers: {}. Topics: {}.",
            survey.cluster_id,
            ids(&brokers),
            ids(&survey.voters),
            survey.topics.len()
        );
        let nodes = survey.nodes.iter().map(|(&id, node)| Node {
            id,
            broker: node.is_broker,
            controller: survey.voters.contains(&id),
            kafka_release: node.release(),
            corelog: node.is_corelog,
            configs_seen: node.configs.is_some(),
        });
        let cluster = Cluster {
            id: survey.cluster_id.clone(),
            nodes: nodes.collect(),
            features: survey.features.clone(),
            topic_count: survey.topics.len(),
        };
        self.cluster = Some((line, cluster));
    }

    pub fn to_json(&self) -> Value {
        json!(Sections {
            cluster: self.cluster.as_ref().map(|(_, cluster)| cluster),
            missing_permissions: &self.missing_permissions,
            blockers: self.of(Severity::Blocker).collect(),
            warnings: self.of(Severity::Warning).collect(),
            notes: self.of(Severity::Note).collect(),
            unseen: self.of(Severity::Unseen).collect(),
        })
    }

    pub fn to_text(&self) -> String {
        let mut text = self.cluster.as_ref().map_or_default(|(line, _)| visible(line) + "\n\n");
        for (severity, heading) in SECTIONS.into_iter().filter(|it| self.of(it.0).next().is_some()) {
            let _ = writeln!(text, "{heading}:");
            for finding in self.of(severity) {
                let _ = writeln!(text, "  - {}", visible(&finding.message));
                if !finding.nodes.is_empty() {
                    let _ = writeln!(text, "    Nodes: {}", list(&finding.nodes));
                }
                if !finding.topics.is_empty() {
                    let shown = visible(&list(finding.topics.iter().take(TOPICS_SHOWN_MAX)));
                    let _ = match finding.topics.len().saturating_sub(TOPICS_SHOWN_MAX) {
                        0 => writeln!(text, "    Topics: {shown}"),
                        more => writeln!(text, "    Topics: {shown} and {more} more; --json has all"),
                    };
                }
                let _ = writeln!(text, "    Remedy: {}", visible(&finding.remedy));
            }
            text.push('\n');
        }
        let [blockers, warnings, notes, unseen] = SECTIONS.map(|it| self.of(it.0).count());
        let verdict = match blockers {
            0 => "No blocker was found in what could be checked.",
            _ => "Do not take over yet.",
        };
        let _ = writeln!(
            text,
            "{verdict} Blockers: {blockers}, warnings: {warnings}, notes: {notes}, not checked: {unseen}."
        );
        text
    }

    fn of(&self, severity: Severity) -> impl Iterator<Item = &Finding> {
        self.findings.iter().filter(move |finding| finding.severity == severity)
    }
}

pub fn list(items: impl IntoIterator<Item = impl ToString>) -> String {
    items.into_iter().map(|item| item.to_string()).collect::<Vec<_>>().join(", ")
}
