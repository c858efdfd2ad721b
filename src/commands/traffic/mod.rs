//! `corelog slow-requests` and `corelog clients`. Both read the routes of the web console, so its rules of
//! access apply, and the nodes decide what the user may see.

mod nodes;
mod report;
mod table;

use crate::admin::console_session as session;
use crate::args::{Exit, Reader};
use crate::output;
use console::api::{latency, to_json};
use nodes::Figures;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use report::{Clients, Coverage, SlowRequests};

macro_rules! connection_help {
    () => {
        "  --bootstrap-server HOST:PORT  Find each broker's web console through this broker. Needs DescribeConfigs on the cluster
  --url URL                     The console of one node, which also has its peers. Default: http://localhost:9404
  --command-config FILE         Client properties: the trust store, and the SASL credentials to sign in with
  --certificate FILE            On a cluster with mutual TLS, a certificate and its key in PEM. Both are sent to the node
  --json                        Print one JSON object

It needs Describe on the cluster, and DescribeConfigs to name other principals' clients. Where
corelog.admin.users applies, set CORELOG_ADMIN_USER=NAME:PASSWORD. Nodes that were not seen are named on standard error.

Exit code: 0 if at least one node was seen, otherwise 1.
"
    };
}

pub const SLOW_REQUESTS_HELP: &str = concat!(
    "\
List the slowest requests of the last day, each with its cause

Usage: corelog slow-requests [--bootstrap-server HOST:PORT | --url URL] [OPTIONS]

Requests that are still waiting come first. docs/failures/slow-requests.md has the remedy for each cause.
Times of day are UTC.

Options:
  --last PERIOD                 Such as 10m or 2h, extended to the start of a minute. Default: 24h
  --cause CAUSE                 Only disk, follower, busy-shard, host, quota, client, coordinator, remote-store, network or unknown
  --topic TOPIC                 Only requests that waited last for a partition of this topic
  --client ID                   Only requests with this client id
  --api API                     Only requests of this API, such as Produce or Fetch
  --limit N                     The most requests to list, up to 1000. Default: 20, or 1000 with --json
",
    connection_help!()
);

pub const CLIENTS_HELP: &str = concat!(
    "\
List the connected clients with their software, traffic and use of quotas

Usage: corelog clients [--bootstrap-server HOST:PORT | --url URL] [OPTIONS]

A row has the open connections of one client to one node. Rates cover the last 11 to 22 seconds.

Options:
  --sort COLUMN                 bytes (default), requests, quota or software
  --limit N                     The most clients to list, up to 1000. Default: 50, or 1000 with --json
",
    connection_help!()
);

const LIMIT_MAX: usize = 1000;

#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub enum Subject {
    #[default]
    SlowRequests,
    Clients,
}

#[derive(Clone, Copy, Debug, Default, PartialEq)]
enum Sort {
    #[default]
    Bytes,
    Requests,
    Quota,
    Software,
}

#[derive(Debug, Default, PartialEq)]
pub struct Options {
    subject: Subject,
    bootstrap_server: Option<String>,
    url: Option<String>,
    command_config: Option<String>,
    certificate: Option<String>,
    last_s: Option<u32>,
    cause: Option<&'static str>,
    topic: Option<String>,
    client_id: Option<String>,
    api: Option<&'static str>,
    sort: Sort,
    limit: Option<usize>,
    is_json: bool,
}

impl Subject {
    /// The name of the command, and of its route.
    fn name(self) -> &'static str {
        match self {
            Self::SlowRequests => "slow-requests",
            Self::Clients => "clients",
        }
    }
}

impl Options {
    /// The filters by what a request was, under the names of the route's parameters.
    fn filters(&self) -> impl Iterator<Item = (&'static str, &str)> {
        let all =
            [("api", self.api), ("topic", self.topic.as_deref()), ("client", self.client_id.as_deref())];
        all.into_iter().filter_map(|(name, value)| Some((name, value?)))
    }

    fn has_filters(&self) -> bool {
        self.filters().next().is_some()
    }

    /// The console of an earlier release forwards only some filters, and its peer confirms those.
    fn are_filters_applied(&self, node: &latency::SlowRequests) -> bool {
        let mut rows = node.requests.iter().map(|row| &row.request).chain(&node.waiting);
        let matches = |row: &latency::WaitingRequest| {
            self.api.is_none_or(|api| row.api == api)
                && (self.topic.is_none() || row.topic == self.topic)
                && (self.client_id.is_none() || row.client_id == self.client_id)
        };
        node.is_filtered.is_some() && rows.all(matches)
    }

    fn limit_or(&self, default: usize) -> usize {
        self.limit.unwrap_or(if self.is_json { LIMIT_MAX } else { default })
    }
}

pub fn parse(subject: Subject, words: &[String]) -> Result<Options, Exit> {
    let help = if subject == Subject::Clients { CLIENTS_HELP } else { SLOW_REQUESTS_HELP };
    let mut args = Reader::new(help, words);
    let mut options = Options { subject, ..Options::default() };
    while args.next().is_some() {
        match (args.name(), subject) {
            ("--help" | "-h", _) => return Err(Exit::Help(help.into())),
            ("--json", _) if args.is_bare() => options.is_json = true,
            ("--bootstrap-server", _) => options.bootstrap_server = Some(args.value()?),
            ("--url", _) => options.url = Some(args.value()?),
            ("--command-config", _) => options.command_config = Some(args.value()?),
            ("--certificate", _) => options.certificate = Some(args.value()?),
            ("--limit", _) => {
                let limit = args.value()?.parse().ok().filter(|limit| (1..=LIMIT_MAX).contains(limit));
                options.limit = Some(limit.ok_or_else(|| args.invalid("must be a number from 1 to 1000"))?);
            }
            ("--last", Subject::SlowRequests) => {
                let seconds = seconds_of(&args.value()?);
                options.last_s =
                    Some(seconds.ok_or_else(|| args.invalid("must be a period such as 90s, 10m or 2h"))?);
            }
            ("--cause", Subject::SlowRequests) => {
                let given = args.value()?;
                let known = shards::report::Cause::NAMES;
                let cause = known.into_iter().find(|name| *name == given);
                options.cause =
                    Some(cause.ok_or_else(|| args.invalid(&format!("must be one of {}", known.join(", "))))?);
            }
            ("--topic", Subject::SlowRequests) => options.topic = Some(args.value()?),
            ("--client", Subject::SlowRequests) => options.client_id = Some(args.value()?),
            ("--api", Subject::SlowRequests) => {
                let api = crate::admin::api_named(&args.value()?);
                options.api =
                    Some(api.ok_or_else(|| args.invalid("must be an API such as Produce or Fetch"))?.name());
            }
            ("--sort", Subject::Clients) => {
                options.sort = match &*args.value()? {
                    "bytes" => Sort::Bytes,
                    "requests" => Sort::Requests,
                    "quota" => Sort::Quota,
                    "software" => Sort::Software,
                    _ => return Err(args.invalid("must be bytes, requests, quota or software")),
                };
            }
            _ => return Err(args.unexpected()),
        }
    }
    if options.bootstrap_server.is_some() && options.url.is_some() {
        return Err(args.error("--bootstrap-server and --url exclude each other"));
    }
    Ok(options)
}

/// Prints the list and returns the exit code.
pub fn run(options: &Options) -> u8 {
    let name = options.subject.name();
    let complain = |text: &str| output::print_error(&format!("corelog {name}: {}", output::visible(text)));
    let mut route = format!("node/{name}?limit={LIMIT_MAX}");
    route.extend(options.last_s.map(|seconds| format!("&seconds={seconds}")));
    route.extend(options.cause.map(|cause| format!("&cause={cause}")));
    for (name, value) in options.filters() {
        route += &format!("&{name}={}", utf8_percent_encode(value, NON_ALPHANUMERIC));
    }
    route += match options.sort {
        Sort::Bytes => "",
        Sort::Requests => "&sort=requests",
        Sort::Quota => "&sort=quota",
        Sort::Software => "&sort=software",
    };
    let read = match options.subject {
        Subject::SlowRequests => nodes::read(options, &route).map(|it| slow_requests(it, options)),
        Subject::Clients => nodes::read(options, &route).map(|it| clients(it, options)),
    };
    let (text, coverage) = match read {
        Ok(read) => read,
        Err(why) => {
            complain(&why);
            return 1;
        }
    };
    let code = if coverage.nodes.is_empty() { 1 } else { output::print(&text, 0) };
    for unseen in coverage.unseen {
        complain(&format!("node {} was not seen: {}", unseen.node_id, unseen.reason));
    }
    code
}

/// The text to print, and the nodes that it covers.
fn slow_requests(mut figures: Figures<latency::SlowRequests>, options: &Options) -> (String, Coverage) {
    if options.has_filters() {
        let unfiltered = figures.seen.extract_if(.., |_, node| !options.are_filters_applied(node));
        figures.unseen.extend(unfiltered.map(|(id, _)| (id, session::EARLIER_RELEASE.to_owned())));
    }
    let report = SlowRequests::new(figures, options);
    let text = if options.is_json {
        format!("{:#}\n", to_json(&report))
    } else {
        table::slow_requests(&report, options)
    };
    (text, report.coverage)
}

fn clients(figures: Figures<latency::Clients>, options: &Options) -> (String, Coverage) {
    let report = Clients::new(figures, options);
    let text = if options.is_json { format!("{:#}\n", to_json(&report)) } else { table::clients(&report) };
    (text, report.coverage)
}

fn seconds_of(period: &str) -> Option<u32> {
    let units = [('s', 1), ('m', 60), ('h', 3600), ('d', 86_400)];
    units
        .into_iter()
        .find_map(|(unit, seconds)| period.strip_suffix(unit)?.parse::<u32>().ok()?.checked_mul(seconds))
}

#[cfg(test)]
mod tests {
    use super::*;
    use expect_test::expect_file;
    use serde::de::DeserializeOwned;
    use serde_json::{Value, json};
    use std::collections::BTreeMap;

    /// `nodes` has each node's response under its id.
    fn figures<T: DeserializeOwned>(nodes: Value) -> Figures<T> {
        let seen: BTreeMap<i32, T> = serde_json::from_value(nodes).unwrap();
        Figures { seen, unseen: [(3, "timed out".into())].into(), silent: Default::default() }
    }

    fn read(subject: Subject, line: &str) -> Result<Options, Exit> {
        parse(subject, &crate::args::tests::words(line))
    }

    #[test]
    fn invalid_options_of_slow_requests_are_rejected_by_name() {
        assert_eq!(read(Subject::SlowRequests, "--last=2h").unwrap().last_s, Some(7200));
        for (line, words) in [
            ("--last 10", "--last must be a period"),
            ("--last 99999999d", "--last must be a period"),
            ("--limit 0", "from 1 to 1000"),
            ("--cause dsik", "must be one of disk"),
            ("--api prodcue", "must be an API such as"),
            ("--sort bytes", "unexpected argument '--sort'"),
            ("--url", "--url needs a value"),
            ("--url a --bootstrap-server b", "exclude each other"),
        ] {
            assert!(crate::args::tests::error(read(Subject::SlowRequests, line)).contains(words), "{line}");
        }
        assert!(shards::report::Cause::NAMES.iter().all(|name| SLOW_REQUESTS_HELP.contains(name)));
    }

    /// Scripts read these keys, and their nulls are promised too. The responses are those of 0.9.0.
    #[test]
    fn responses_of_an_earlier_release_give_the_same_json_and_tables() {
        for (line, extension) in [("--json", "json"), ("--limit 20", "txt")] {
            let nodes = include_str!("snapshots/slow-requests.nodes.json").parse().unwrap();
            let (text, _) = slow_requests(figures(nodes), &read(Subject::SlowRequests, line).unwrap());
            expect_file![format!("snapshots/slow-requests.{extension}")].assert_eq(&text);
            let nodes = include_str!("snapshots/clients.nodes.json").parse().unwrap();
            let (text, _) = clients(figures(nodes), &read(Subject::Clients, line).unwrap());
            expect_file![format!("snapshots/clients.{extension}")].assert_eq(&text);
        }
    }

    #[test]
    fn a_node_that_ignores_a_filter_is_not_seen() {
        let options = read(Subject::SlowRequests, "--topic orders --api produce").unwrap();
        let nodes = json!({"1": {"isFiltered": true}, "2": {"count": 1, "requests": [{"topic": "other"}]}});
        let (text, coverage) = slow_requests(figures(nodes), &options);
        assert_eq!(text, "No kept slow requests with --api Produce --topic orders on node 1.\n");
        assert_eq!((coverage.unseen[0].node_id, &*coverage.unseen[0].reason), (2, session::EARLIER_RELEASE));
    }

    #[test]
    fn a_node_that_got_only_some_of_the_filters_is_not_seen() {
        let options = read(Subject::SlowRequests, "--topic orders --api produce --client app").unwrap();
        let row = |api, client| json!({"topic": "orders", "api": api, "clientId": client});
        let nodes = json!({
            "1": {"isFiltered": true, "requests": [row("Produce", "app")]},
            "2": {"isFiltered": true, "requests": [row("Produce", "app"), row("Fetch", "app")]},
            "4": {"isFiltered": true, "waiting": [row("Produce", "other")]},
        });
        let (_, coverage) = slow_requests(figures(nodes), &options);
        assert_eq!(Vec::from_iter(coverage.unseen.iter().map(|it| it.node_id)), [2, 3, 4]);
    }

    #[test]
    fn an_empty_list_names_its_filters() {
        let options = read(Subject::SlowRequests, "--cause disk --last 1h").unwrap();
        let (text, _) = slow_requests(figures(json!({"1": {"count": 0}})), &options);
        assert_eq!(text, "No slow requests with the cause disk on node 1 in this period.\n");
    }

    #[test]
    fn waiting_requests_blocked_shards_and_the_watchdog_are_printed_although_no_request_has_ended() {
        let node = json!({
            "count": 0,
            "waitingCount": 4,
            "waiting": [{"api": "Produce", "delayMs": 3000, "cause": "follower", "culprit": "broker 2", "clientId": "app"}],
            "silent": [
                {"core": 0, "cause": "disk", "culprit": "write in /data", "blockedMs": 6000},
                {"core": 2, "cause": "unknown", "culprit": "core 2 does not respond", "blockedMs": null},
            ],
            "stuck": [{"name": "log dir /data"}],
        });
        let options = read(Subject::SlowRequests, "--limit 5").unwrap();
        assert_eq!(
            slow_requests(figures(json!({"1": node})), &options).0,
            "\
Node 1: the watchdog reports that log dir /data is stuck. See docs/failures/sick-nodes.md.
Node 1: shard 0 has been blocked for 6000 ms (disk: write in /data). Its requests are waiting, and cannot be listed.
Node 1: core 2 did not respond. Its requests may be waiting, and cannot be listed.

NODE  API      WAITING-MS  CAUSE     CULPRIT   PARTITION  CLIENT-ID  PRINCIPAL  ADDRESS
1     Produce  3000        follower  broker 2  -          app        -          -

1 of 4 waiting requests on node 1.
"
        );
    }

    #[test]
    fn the_clients_of_all_nodes_are_sorted_together_and_escaped_for_the_terminal() {
        let quota = json!([{"key": "producer_byte_rate", "limit": 10, "rate": 9}]);
        let quiet =
            json!({"clients": [{"clientId": "\u{1b}[2J\u{202e}\n", "bytesInRate": 1, "quotas": quota}]});
        let loud = json!({"clients": [{"clientId": "loud", "bytesOutRate": 2}]});
        let nodes = json!({"1": quiet, "2": loud});
        let first = |line| clients(figures(nodes.clone()), &read(Subject::Clients, line).unwrap()).0;
        assert!(first("--limit 1").contains("\n2     loud"));
        let text = first("--limit 1 --sort quota");
        assert!(
            text.contains(r"\u{1b}[2J\u{202e}\n") && text.contains("90% of producer_byte_rate"),
            "{text}"
        );
    }
}
