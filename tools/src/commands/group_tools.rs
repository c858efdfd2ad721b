//! The code that `share-groups` and `streams-groups` share: option checks, listing, deletion and tables.

use crate::Streams;
use crate::cli::options::{Opt, Options};
use crate::cli::{EarlyExit, given};
use crate::commands::consumer_groups::print_error;
use kafka_client::admin::groups::Listed;
use kafka_client::cluster::{Cluster, Route};
use kafka_client::failure::{ErrorKind, Exception};
use kafka_client::hashed;
use protocol::ErrorCode;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

pub const ACTIONS: [&str; 5] = ["list", "describe", "delete", "reset-offsets", "delete-offsets"];

pub const TIMEOUT: Opt =
    Opt::number(&["timeout"], "Long", "ms", "Time limit for each request, retries included.")
        .default("30000");
pub const MEMBERS: Opt =
    Opt::flag(&["members"], "With --describe: print the members.").only_with(&["describe"]);
pub const OFFSETS: Opt =
    Opt::flag(&["offsets"], "With --describe: print offsets and lag, which is the default view.")
        .only_with(&["describe"]);
pub const STATE: Opt = Opt::text(
    &["state"],
    "states",
    "With --describe: print the group state. With --list: add a state column, and filter by a list such as \
     stable,empty.",
)
.optional()
.only_with(&["describe", "list"]);

/// A type of group.
pub struct Kind {
    /// The group type in ListGroups, capitalised.
    pub name: &'static str,
    pub states: &'static [&'static str],
}

/// Group ids, each with the result of deleting the group.
pub type Deletions = Vec<(String, Result<(), Exception>)>;

impl Kind {
    /// The groups of `--group` or `--all-groups`.
    pub fn chosen(&self, options: &Options, cluster: &mut Cluster) -> Result<Vec<String>, Exception> {
        if !options.has("all-groups") {
            return Ok(options.values("group").to_vec());
        }
        Ok(cluster.list_groups(&[self.name], &[])?.into_iter().map(|group| group.id).collect())
    }

    pub fn list(
        &self,
        options: &Options,
        cluster: &mut Cluster,
        streams: &mut Streams<'_>,
    ) -> Result<(), EarlyExit> {
        let text = options.value("state").unwrap_or_default();
        let states: Vec<&str> = given::list(text).map(str::trim).filter(|_| !text.is_empty()).collect();
        if !states.iter().all(|state| self.states.iter().any(|known| known.eq_ignore_ascii_case(state))) {
            return usage(&format!(
                "Invalid state list '{text}'. Valid states are: {}",
                self.states.join(", ")
            ));
        }
        let groups = cluster.list_groups(&[self.name], &states)?;
        if !options.has("state") {
            return Ok(groups.iter().try_for_each(|group| writeln!(streams.out, "{}", group.id))?);
        }
        let rows = groups.into_iter().map(|group| [group.id, group.state]);
        Ok(write!(streams.out, "{}", columns([("GROUP", 15), ("STATE", 0)], &[], rows))?)
    }

    /// The chosen groups in the order of Kafka's output, with an error for each that is of another type or
    /// not empty.
    pub fn check_deletable(
        &self,
        options: &Options,
        cluster: &mut Cluster,
        missing: impl Fn(&str) -> Exception,
    ) -> Result<Deletions, Exception> {
        let listed: Vec<Listed> = cluster.list_groups(&[self.name], &[])?;
        let ids = match options.has("all-groups") {
            true => listed.iter().map(|group| group.id.clone()).collect(),
            false => options.values("group").to_vec(),
        };
        let listed = BTreeMap::from_iter(listed.iter().map(|group| (&group.id, group)));
        let mut results = Deletions::new();
        let mut seen = BTreeSet::new();
        for id in ids {
            let result = match listed.get(&id) {
                None => Err(missing(&id)),
                Some(group) if group.state == "Empty" => Ok(()),
                Some(_) => Err(Exception::kafka(
                    ErrorCode::NonEmptyGroup,
                    format!("{} group '{id}' is not EMPTY.", self.name),
                )),
            };
            if seen.insert(id.clone()) {
                results.push((id, result));
            }
        }
        let buckets = hashed::buckets_grown_to(results.len());
        hashed::sort(&mut results, buckets, |(id, _)| hashed::text(id));
        Ok(results)
    }

    /// Prints the results of deleting groups. `end` is appended to the line that reports a partial success.
    pub fn print_deleted(
        &self,
        results: &Deletions,
        end: &str,
        streams: &mut Streams<'_>,
    ) -> Result<(), EarlyExit> {
        let kind = self.name.to_ascii_lowercase();
        let deleted = results.iter().filter(|(_, result)| result.is_ok()).map(|(id, _)| format!("'{id}'"));
        let deleted = deleted.collect::<Vec<_>>().join(", ");
        if results.iter().all(|(_, result)| result.is_ok()) {
            return Ok(writeln!(
                streams.out,
                "Deletion of requested {kind} groups ({deleted}) was successful."
            )?);
        }
        print_error(streams, &format!("Deletion of some {kind} groups failed:"))?;
        for (id, result) in results {
            if let Err(exception) = result {
                writeln!(streams.out, "* Group '{id}' could not be deleted due to: {exception}")?;
            }
        }
        if !deleted.is_empty() {
            writeln!(streams.out, "\nThese {kind} groups were deleted successfully: {deleted}{end}")?;
        }
        Ok(())
    }

    /// Prints the exception that ended an action. A wrong argument and other failures are passed on.
    pub fn report(&self, exit: EarlyExit, streams: &mut Streams<'_>) -> Result<(), EarlyExit> {
        let EarlyExit::Thrown(exception) = exit else { return Err(exit) };
        if exception.kind == ErrorKind::IllegalArgument {
            return usage(exception.message());
        }
        let kind = self.name.to_ascii_lowercase();
        print_error(
            streams,
            &format!("Executing {kind} group command failed due to {}", exception.message()),
        )?;
        streams.note(&exception.trace());
        Ok(())
    }
}

/// The groups that have no error so far.
pub fn deletable(results: &Deletions) -> Vec<&String> {
    results.iter().filter(|(_, result)| result.is_ok()).map(|(id, _)| id).collect()
}

/// Deletes the groups that have no error so far.
pub fn delete(cluster: &mut Cluster, results: &mut Deletions) {
    let mut deleted = cluster.delete_groups(&deletable(results));
    for (id, result) in results.iter_mut() {
        if let Some(outcome) = deleted.remove(id) {
            *result = outcome;
        }
    }
}

/// The cluster, with the time limit of `--timeout`.
pub fn connect(options: &Options) -> Result<Cluster, EarlyExit> {
    let mut cluster = options.cluster()?;
    let is_configured = cluster.config().contains_key("default.api.timeout.ms") && !options.has("timeout");
    if let Some(timeout) = options.number::<u64>("timeout")?.filter(|_| !is_configured) {
        cluster.set_timeout(Duration::from_millis(timeout.min(u32::MAX.into())));
    }
    Ok(cluster)
}

/// The address of a group's coordinator, then `gap` and its id.
pub fn coordinator(cluster: &mut Cluster, group: &str, gap: &str) -> Result<String, Exception> {
    let id = cluster.coordinator(Route::Group(group))?;
    let node = cluster.nodes()?.into_iter().find(|node| node.id == id);
    Ok(node.map_or_default(|node| format!("{}:{}{gap}({id})", node.host, node.port)))
}

/// A table without the `hidden` columns. Each column is as wide as its widest cell, and at least as `head`
/// says.
pub fn columns<const N: usize>(
    head: [(&str, usize); N],
    hidden: &[&str],
    rows: impl IntoIterator<Item = [String; N]>,
) -> String {
    let rows: Vec<[String; N]> = std::iter::once(head.map(|(name, _)| name.to_owned())).chain(rows).collect();
    let width = |at: usize| match head[at].1 {
        least if at == N - 1 || least == 0 => least,
        least => rows.iter().map(|row| row[at].chars().count()).fold(least, usize::max),
    };
    let shown = (0..N).filter(|at| !hidden.contains(&head[*at].0));
    let shown: Vec<(usize, usize)> = shown.map(|at| (at, width(at))).collect();
    let line = |row: &[String; N]| {
        shown.iter().map(|&(at, width)| format!("{:width$}", row[at])).collect::<Vec<_>>().join(" ") + "\n"
    };
    rows.iter().map(line).collect()
}

pub fn usage<T>(text: &str) -> Result<T, EarlyExit> {
    Err(EarlyExit::Usage(text.to_owned()))
}

pub fn check_describe(options: &Options, views: &[&str]) -> Result<(), EarlyExit> {
    if !options.has("describe") {
        return Ok(());
    }
    require_any(options, "describe", &["all-groups", "group"])?;
    if views.iter().filter(|view| options.has(view)).count() > 1 {
        return usage(&format!(
            "Option [describe] takes at most one of these options: [{}]",
            views.join("], [")
        ));
    }
    if options.value("state").is_some() {
        return usage("Option [describe] does not take a value for [state]");
    }
    Ok(())
}

pub fn check_execution(options: &Options) -> Result<(), EarlyExit> {
    match (options.has("dry-run"), options.has("execute")) {
        (true, true) => usage("Option [reset-offsets] only accepts one of [execute] and [dry-run]"),
        (false, false) => usage("Option [reset-offsets] takes the option: [execute] or [dry-run]"),
        _ => Ok(()),
    }
}

pub fn require_any(options: &Options, action: &str, names: &[&str]) -> Result<(), EarlyExit> {
    if names.iter().any(|name| options.has(name)) {
        return Ok(());
    }
    usage(&format!("Option [{action}] takes one of these options: [{}]", names.join("], [")))
}

pub fn exclude_each_other(options: &Options, names: &[&str]) -> Result<(), EarlyExit> {
    (0..names.len()).rev().try_for_each(|at| options.exclude(names[at], &names[..at]))
}
