//! The command line of `corelog inspect`.

use super::remote::RemoteOptions;
use crate::args::{self, Exit, Reader};

pub const HELP: &str = "\
Verify the log directories or the remote store of Corelog or Kafka

Usage: corelog inspect DIR
       corelog inspect --takeover DIR...
       corelog inspect --remote FILE --bootstrap-server HOST:PORT [--command-config FILE]

Reads every batch in DIR, a stopped node's log directory or one partition's directory, and reports offsets
and corruption. Nothing is modified.

Options:
  --takeover                    Report whether a node would start on these directories, and what that would
                                change. Pass every directory of log.dirs and metadata.log.dir
  --remote FILE                 List missing and orphaned objects in the remote store that FILE, a broker's
                                server.properties, describes
  --bootstrap-server HOST:PORT  The running cluster from which --remote reads __remote_log_metadata
  --command-config FILE         Client properties for TLS and SASL

Exit code: 0 on success, 1 if DIR or the store is unreadable or a node would not start, 2 if something is
corrupt, missing or orphaned (only without --takeover).
";

#[derive(Debug, PartialEq)]
pub enum Options {
    Dirs { dirs: Vec<String>, takes_over: bool },
    Remote(RemoteOptions),
}

pub fn parse(words: &[String]) -> Result<Options, Exit> {
    let mut args = Reader::new(HELP, words);
    if words.iter().any(|word| args::name(word) == "--remote") {
        return parse_remote(args).map(Options::Remote);
    }
    let mut dirs = Vec::new();
    let mut takes_over = false;
    while let Some(word) = args.next() {
        match word {
            "--takeover" => takes_over = true,
            "--help" | "-h" => return Err(Exit::Help(HELP.into())),
            _ if word.starts_with('-') => return Err(args.unexpected()),
            _ => dirs.push(word.to_owned()),
        }
    }
    match dirs.len() {
        0 => Err(args.error("DIR is missing")),
        2.. if !takes_over => Err(args.error("several directories need --takeover")),
        _ => Ok(Options::Dirs { dirs, takes_over }),
    }
}

fn parse_remote(mut args: Reader<'_>) -> Result<RemoteOptions, Exit> {
    let mut file = None;
    let mut bootstrap_server = None;
    let mut command_config = None;
    while args.next().is_some() {
        match args.name() {
            "--remote" => file = Some(args.script_value()?),
            "--bootstrap-server" => bootstrap_server = Some(args.script_value()?),
            "--command-config" => command_config = Some(args.script_value()?),
            "--help" | "-h" => return Err(Exit::Help(HELP.into())),
            _ => return Err(args.unexpected()),
        }
    }
    let (file, bootstrap_server) =
        file.zip(bootstrap_server).ok_or_else(|| args.error("--remote needs --bootstrap-server"))?;
    Ok(RemoteOptions { file, bootstrap_server, command_config })
}
