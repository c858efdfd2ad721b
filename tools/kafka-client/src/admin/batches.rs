//! Requests about many topics, groups or transactional ids, with a result for each name.
//!
//! A request is retried for the sake of its first name, as a request for that name alone would be. Other
//! names with a retriable error go into the next request. So every call ends at least one name.

use crate::cluster::{Cluster, Route, exception_of, is_retriable};
use crate::failure::Exception;
use client::{Connection, Error};
use std::collections::{BTreeMap, BTreeSet};

/// The result for each distinct name.
pub type ByName<T> = BTreeMap<String, Result<T, Exception>>;

/// The entries of a response, each with its name. The results are nested as those of
/// [`entry_result`](super::entry_result).
pub type Entries<T> = Vec<(String, Result<Result<T, Exception>, Error>)>;

/// The most names in a request. A few records for each stay below a controller's limit of 10,000.
pub const NAMES_COUNT_MAX: usize = 2_000;
/// The most groups in a request for offsets, since each may have those of thousands of partitions.
pub const OFFSETS_GROUPS_COUNT_MAX: usize = 100;

/// The result of a call for one name.
pub fn only<T>(mut results: ByName<T>) -> Result<T, Exception> {
    results.pop_first().expect("every name has a result").1
}

impl Cluster {
    /// Sends requests for all names to one node.
    pub fn call_for_each<T>(
        &mut self,
        call: &str,
        at: Route<'_>,
        names: &[impl AsRef<str>],
        mut send: impl FnMut(&mut Connection, &[&str]) -> Result<Entries<T>, Error>,
    ) -> ByName<T> {
        let mut pending = distinct(names);
        let mut results = ByName::new();
        while !pending.is_empty() {
            if let Err(error) =
                self.call_for_first(call, at, &pending, NAMES_COUNT_MAX, &mut results, &mut send)
            {
                fail(&mut results, &pending, &error);
            }
            pending.retain(|name| !results.contains_key(*name));
        }
        results
    }

    /// Sends each coordinator requests for at most `count_max` of its ids. `send` also gets its node id.
    pub fn call_coordinators<'a, T>(
        &mut self,
        call: &str,
        at: impl Fn(&'a str) -> Route<'a>,
        (ids, count_max): (&'a [impl AsRef<str>], usize),
        mut send: impl FnMut(&mut Connection, &[&str], i32) -> Result<Entries<T>, Error>,
    ) -> ByName<T> {
        let mut pending = distinct(ids);
        let mut results = ByName::new();
        while let Some(first) = pending.first() {
            let mut by_node: BTreeMap<i32, Vec<&str>> = BTreeMap::new();
            let coordinators = self.coordinators(at(first), &pending);
            for id in &pending {
                match &coordinators[*id] {
                    Ok(node) => by_node.entry(*node).or_default().push(id),
                    Err(exception) => drop(results.insert((*id).to_owned(), Err(exception.clone()))),
                }
            }
            for (node, mut ids) in by_node {
                let send = |connection: &mut Connection, ids: &[&str]| send(connection, ids, node);
                if let Err(error) = self.call_for_first(call, at(ids[0]), &ids, count_max, &mut results, send)
                {
                    // The others may have moved to a coordinator that works.
                    let now = self.coordinators(at(ids[0]), &ids[1..]);
                    ids.retain(|id| !matches!(now.get(*id), Some(Ok(other)) if *other != node));
                    fail(&mut results, &ids, &error);
                }
            }
            pending.retain(|id| !results.contains_key(*id));
        }
        results
    }

    /// Adds the results of the first name and of any others. Fails if the last attempt had no response.
    fn call_for_first<T>(
        &mut self,
        call: &str,
        at: Route<'_>,
        names: &[&str],
        mut count_max: usize,
        results: &mut ByName<T>,
        mut send: impl FnMut(&mut Connection, &[&str]) -> Result<Entries<T>, Error>,
    ) -> Result<(), Exception> {
        loop {
            // The names with a retriable error in the last response.
            let mut retried = Vec::new();
            let mut is_too_large = false;
            let called = self.call(call, at, |connection| {
                retried.clear();
                let pending = names.iter().copied().filter(|name| !results.contains_key(*name));
                let entries = send(connection, &Vec::from_iter(pending.take(count_max)))
                    .inspect_err(|error| is_too_large = matches!(error, Error::FrameSize(_)))?;
                let mut first_error = Error::Missing("entry");
                for (name, entry) in entries {
                    match entry {
                        Err(error) if is_retriable(&error) => {
                            first_error = if name == names[0] { error } else { first_error };
                            retried.push(name);
                        }
                        Err(error) => drop(results.insert(name, Err(exception_of(&error)))),
                        Ok(result) => drop(results.insert(name, result)),
                    }
                }
                if results.contains_key(names[0]) { Ok(()) } else { Err(first_error) }
            });
            match called {
                Err(_) if is_too_large && count_max.min(names.len()) > 1 => {
                    count_max = count_max.min(names.len()) / 2
                }
                Err(error) if !retried.is_empty() => {
                    fail(results, &retried, &error);
                    return Ok(());
                }
                called => return called,
            }
        }
    }
}

/// Gives the error to each name without a result.
fn fail<T>(results: &mut ByName<T>, names: &[impl AsRef<str>], error: &Exception) {
    for name in names {
        results.entry(name.as_ref().to_owned()).or_insert_with(|| Err(error.clone()));
    }
}

fn distinct(names: &[impl AsRef<str>]) -> Vec<&str> {
    let mut seen = BTreeSet::new();
    names.iter().map(AsRef::as_ref).filter(|name| seen.insert(*name)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::admin::entry_result;
    use crate::stub::{Reply, brokers};
    use protocol::ErrorCode;
    use std::time::Duration;

    /// Returns the requests and the results, if `errors` has the errors of each name's attempts.
    fn run(names: &[&str], errors: &[(&str, &[ErrorCode])]) -> (Vec<String>, Vec<String>) {
        let server = brokers(1, &[0], |_| Reply::Default).remove(0);
        let mut cluster = Cluster::new(&server, false, Default::default()).unwrap();
        cluster.set_timeout(Duration::from_secs(30));
        let mut errors = BTreeMap::from_iter(errors.iter().map(|(name, codes)| (*name, codes.iter())));
        let mut requests = Vec::new();
        let results = cluster.call_coordinators("test", Route::Group, (names, 3), |_, ids, _| {
            requests.push(ids.concat());
            let mut code = |id: &str| errors.get_mut(id).and_then(Iterator::next).map_or(0, |it| it.code());
            Ok(ids.iter().map(|id| ((*id).to_owned(), entry_result(code(id), None))).collect())
        });
        (requests, results.into_iter().filter(|(_, result)| result.is_err()).map(|(id, _)| id).collect())
    }

    #[test]
    fn only_the_groups_with_a_retriable_error_are_requested_again() {
        use ErrorCode::{CoordinatorLoadInProgress, GroupAuthorizationFailed, NotCoordinator};
        let errors: [(&str, &[ErrorCode]); 3] = [
            ("a", &[CoordinatorLoadInProgress]),
            ("b", &[GroupAuthorizationFailed]),
            ("c", &[NotCoordinator; 3]),
        ];
        let (requests, failed) = run(&["a", "b", "a", "c", "d", "e"], &errors);
        assert_eq!((requests.join(" "), failed.concat()), ("abc acd ce c".to_owned(), "b".to_owned()));
    }

    fn stub() -> Cluster {
        let mut cluster =
            Cluster::new(&brokers(1, &[0], |_| Reply::Default)[0], false, Default::default()).unwrap();
        cluster.set_timeout(Duration::from_secs(2));
        cluster
    }

    #[test]
    fn a_name_that_times_out_does_not_fail_those_that_were_not_requested() {
        let results = stub().call_for_each("test", Route::Any, &["a", "b"], |_, names| {
            let code = if names[0] == "a" { ErrorCode::CoordinatorNotAvailable.code() } else { 0 };
            Ok(vec![(names[0].to_owned(), entry_result(code, None))])
        });
        assert_eq!(Vec::from_iter(results.values().map(Result::is_ok)), [false, true]);
    }

    #[test]
    fn a_response_that_is_too_large_is_requested_in_smaller_parts() {
        let results =
            stub().call_for_each("test", Route::Any, &["a", "b", "c", "d"], |_, names| match names {
                [name] => Ok(vec![((*name).to_owned(), entry_result(0, None))]),
                _ => Err(Error::FrameSize(1 << 30)),
            });
        assert_eq!(Vec::from_iter(results.values().map(Result::is_ok)), [true; 4]);
    }
}
