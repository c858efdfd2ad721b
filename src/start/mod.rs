//! The commands that run a node in this process: `corelog start` here, `start --from-env` in `container/`,
//! and `corelog strimzi`. They differ in where the settings come from.

pub mod container;
pub mod strimzi;

use crate::args::{Exit, Reader};
use crate::log::{self, Format, Level};
use crate::node::{self, daemon, signal, start_script};
use crate::settings::Settings;
use crate::{os, output};

pub const HELP: &str = "\
Start a node from a server.properties file

Usage: corelog start [-daemon] FILE [OPTIONS]
       corelog start --from-env [FILE] [--save PATH] [OPTIONS]

The log directories must be formatted; see `corelog storage format`. Without a command, `corelog [OPTIONS]`
starts in development mode: one node on 127.0.0.1:9092 that formats and uses ./data. There,
--override rsm.config.dir=FOLDER turns tiered storage on, with FOLDER as the remote store.

Options:
  -daemon               Run in the background, with the output in $LOG_DIR/kafkaServer.out (default: ./logs).
                        Returns once the node has bound its ports, or after 10 s; fails if it exits before
  --from-env            As in Kafka's container images: read KAFKA_* variables over FILE or a mounted
                        server.properties, and format new log directories
  --save PATH           With --from-env: write the resulting server.properties and start nothing
  --override KEY=VALUE  Override a setting of the file; repeatable
  --log-level LEVEL     error, warn, info (default) or debug; also CORELOG_LOG
  --log-format FORMAT   human, logfmt, json or kafka; also CORELOG_LOG_FORMAT
                        Default: human on a terminal, otherwise logfmt

Example:
  corelog start server.properties --override num.partitions=4
";

/// The text is Kafka's.
const SCRIPT_START_USAGE: &str =
    "USAGE: kafka-server-start.sh [-daemon] server.properties [--override property=value]*";

/// Options for `start` and for development mode.
#[derive(Debug, Default, PartialEq)]
pub struct StartOptions {
    /// Settings that override the file's, in order.
    pub overrides: Vec<(String, String)>,
    pub log_level: Option<Level>,
    pub log_format: Option<Format>,
    /// Run in the background.
    pub is_daemon: bool,
    /// Started as `kafka-server-start.sh`.
    pub is_script: bool,
}

impl StartOptions {
    /// Takes the current option with its value. Returns false if it is not a start option.
    pub fn read(&mut self, args: &mut Reader<'_>) -> Result<bool, Exit> {
        let name = args.name();
        let wrong = |text: &str, choices| format!("corelog: {name} {text}: must be one of {choices}");
        match name {
            "--override" => self.overrides.push(read_override(args)?),
            "--log-level" => {
                let text = args.script_value()?;
                self.log_level = Some(Level::parse(&text).ok_or_else(|| wrong(&text, Level::CHOICES))?);
            }
            "--log-format" => {
                let text = args.script_value()?;
                self.log_format = Some(Format::parse(&text).ok_or_else(|| wrong(&text, Format::CHOICES))?);
            }
            _ => return Ok(false),
        }
        Ok(true)
    }
}

/// The key and value of `--override`. As in Kafka, a key alone sets the empty value.
pub fn read_override(args: &mut Reader<'_>) -> Result<(String, String), Exit> {
    let pair = args.script_value()?;
    let (key, text) = pair.split_once('=').unwrap_or((&pair, ""));
    if key.trim().is_empty() || key.starts_with('-') {
        return Err(format!("corelog: --override needs KEY=VALUE, not '{pair}'").into());
    }
    Ok((key.trim().to_string(), text.trim().to_string()))
}

/// Returns the config file and the options.
pub fn parse(words: &[String], is_script: bool) -> Result<(String, StartOptions), Exit> {
    let mut args = Reader::new(HELP, words);
    let mut file = None;
    let mut options = StartOptions { is_script, ..StartOptions::default() };
    while let Some(word) = args.next() {
        match word {
            "-daemon" => options.is_daemon = true,
            "--help" | "-h" if is_script => return Err(Exit::Help(format!("{SCRIPT_START_USAGE}\n"))),
            "--help" | "-h" => return Err(Exit::Help(HELP.into())),
            "--version" => return Err(Exit::Version),
            _ if options.read(&mut args)? => {}
            _ if file.is_none() && !word.starts_with('-') => file = Some(word.to_owned()),
            _ if is_script => {
                return Err(format!("corelog: unexpected argument '{word}'\n{SCRIPT_START_USAGE}").into());
            }
            _ => return Err(args.unexpected()),
        }
    }
    match file {
        Some(file) => Ok((file, options)),
        None if is_script => Err(SCRIPT_START_USAGE.to_owned().into()),
        None => Err(args.error("FILE is missing")),
    }
}

/// Runs a node, and returns the exit code.
pub fn run(settings: Result<Settings, String>, options: &StartOptions) -> u8 {
    os::return_large_memory();
    // Ctrl-C ends the wait for a daemon.
    if !options.is_daemon {
        signal::block();
    }
    container::image::maybe_mark_started();
    if let Err(why) = log::init(options.log_level, options.log_format) {
        output::print_error(&why);
        return 1;
    }
    if options.is_daemon {
        // Invalid settings leave the output of the previous run as it is.
        return match settings.and_then(|settings| settings.check_supported().map(drop)) {
            Ok(()) => start_script::detach(options.is_script),
            Err(why) => {
                output::print_error(&format!("corelog: {}", output::visible(&why)));
                1
            }
        };
    }
    if options.is_script {
        start_script::open_server_log();
    }
    let on_started = |_: &_, _: &_| drop(daemon::report_started(""));
    let result = settings.and_then(|settings| node::run(&settings, options.is_script, on_started));
    if let Err(why) = &result {
        log::error(why, &[]);
        daemon::report_error(why);
    }
    log::flush();
    u8::from(result.is_err())
}
