//! Lists and properties from the command line. Properties are inline or in a file, under an option's current
//! or deprecated name.

use crate::cli::EarlyExit;
use crate::cli::options::Options;
use kafka_client::address::{self, Address};
use kafka_client::client_config::{self, Client};
use kafka_client::failure::Exception;
use kafka_client::files;
use kafka_client::warning::{did_you_mean, warn};
use metadata::config::Props;

/// The elements of a list. As in Kafka's tools, final commas are ignored.
pub fn list(text: &str) -> impl Iterator<Item = &str> {
    text.trim_end_matches(',').split(',')
}

/// Parses `key=value` pairs. The last pair for a key wins, and a missing value is empty.
#[must_use]
pub fn pairs(texts: &[String]) -> Props {
    let pair = |text: &String| {
        let (key, value) = text.split_once('=').unwrap_or((text, ""));
        (key.to_owned(), value.to_owned())
    };
    texts.iter().map(pair).collect()
}

/// The client configs in the file that one option or the other names, or nothing.
pub fn file(options: &Options, names: [&str; 2], client: Client) -> Result<Props, Exception> {
    client_config::load(names.into_iter().find_map(|name| options.value(name)), &[client])
}

/// The client configs on the command line.
pub fn configs(texts: &[String], client: Client) -> Result<Props, Exception> {
    client_config::checked(pairs(texts), &[client])
}

/// The settings of a formatter or a line reader in the file that an option names, or nothing.
pub fn settings(options: &Options, name: &str) -> Result<Props, Exception> {
    options.value(name).map_or(Ok(Props::new()), files::props)
}

/// Warns of settings that are neither among `flags` nor `texts`, and of flags that are neither true nor
/// false.
pub fn warn_of_unused(settings: &Props, user: &str, flags: &[&str], texts: &[&str]) {
    for (key, value) in settings {
        let is_boolean = ["true", "false"].iter().any(|word| value.trim().eq_ignore_ascii_case(word));
        if flags.contains(&key.as_str()) && !is_boolean {
            warn(&format!("{key} is neither true nor false, and counts as false."));
        } else if !flags.contains(&key.as_str()) && !texts.contains(&key.as_str()) {
            let hint = did_you_mean(key, flags.iter().chain(texts).copied());
            warn(&format!("ignoring {key:?}: the {user} has no such setting.{hint}"));
        }
    }
}

/// Sets a config that Kafka's tool always takes from an option, even from its default. That default overrides
/// the user's config silently in Kafka; here it does so with a warning.
pub fn impose(props: &mut Props, key: &str, value: &str, options: &Options, name: &str) {
    let overridden = props.insert(key.to_owned(), value.to_owned());
    if !options.has(name) && overridden.is_some_and(|old| !old.trim().eq_ignore_ascii_case(value)) {
        warn(&format!("ignoring {key:?}: this tool sets it from --{name}, and without that to {value}."));
    }
}

/// The values of whichever of two options was given.
#[must_use]
pub fn values<'o>(options: &'o Options, names: [&str; 2]) -> &'o [String] {
    names.into_iter().map(|name| options.values(name)).find(|values| !values.is_empty()).unwrap_or_default()
}

/// Rejects a deprecated option together with its replacement.
pub fn exclusive(options: &Options, one: &str, other: &str) -> Result<(), EarlyExit> {
    if options.has(one) && options.has(other) {
        let text = format!("Options --{one} and --{other} cannot be specified together.");
        return Err(EarlyExit::Usage(text));
    }
    Ok(())
}

/// Kafka's check of a list of servers.
pub fn check_servers(servers: &str) -> Result<(), EarlyExit> {
    if servers.trim().is_empty() {
        return Err(EarlyExit::Usage("Error while validating the bootstrap address\n".to_owned()));
    }
    if address::list(servers).all(|server| Address::parse(server).is_some()) {
        return Ok(());
    }
    Err(EarlyExit::Usage("Please provide valid host:port like host1:9091,host2:9092\n".to_owned()))
}

/// Merges an option into the configs as Kafka does: an explicit option overrides the property, which
/// overrides the option's default.
pub fn merge(props: &mut Props, key: &str, options: &Options, name: &str) {
    if options.has(name) || !props.contains_key(key) {
        match options.value(name) {
            Some(value) => props.insert(key.to_owned(), value.to_owned()),
            None => props.remove(key),
        };
    }
}
