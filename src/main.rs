//! The `corelog` binary: parses the command line and dispatches the command.
//!
//! Called through a link named like one of Kafka's scripts, it behaves as that script. Signals are blocked
//! before any thread exists, so that every thread inherits the mask and only the signal thread sees them.

// The print macros panic on a write error; `output` does not.
#![deny(clippy::print_stdout, clippy::print_stderr)]

mod admin;
mod cli;
mod commands;
#[cfg(test)]
mod commit;
mod format;
mod log;
mod metrics;
mod node;
mod os;
mod output;
mod services;
mod settings;
mod start;
mod view;

use cli::{Command, generate, stop};
use commands::{
    appliance, cluster, config_check, doctor, inspect, link_tools, migrate, storage_tool, traffic,
};
use node::{development, signal, start_script};
use start::{container, strimzi};
use std::process::ExitCode;

fn main() -> ExitCode {
    // SAFETY: no other thread has started.
    unsafe { client::export_kerberos_config() };
    let mut args = std::env::args_os().map(|a| a.to_string_lossy().into_owned());
    let name = args.next().unwrap_or_default();
    let command = match cli::parse(&name, args) {
        Ok(command) => command,
        Err(rejection) => {
            output::print_error(&rejection);
            return ExitCode::from(1);
        }
    };
    if let Command::Start { file, options } = &command
        && options.is_script
    {
        // The background process of `-daemon` inherits the command line.
        start_script::maybe_rename_process(file);
    }
    if matches!(
        command,
        Command::Develop(_) | Command::Start { .. } | Command::StartFromEnv(_) | Command::Strimzi(_)
    ) {
        // Reading the settings and formatting may take a while.
        os::block_quit();
    }
    let code = match command {
        Command::Help(text) => output::print(&text, 0),
        Command::Version => {
            let (own, kafka) = (env!("CARGO_PKG_VERSION"), view::KAFKA_VERSION);
            let commit = env!("CORELOG_COMMIT");
            output::print(&format!("corelog {own} (Apache Kafka {kafka}) commit {commit}\n"), 0)
        }
        Command::Develop(options) => start(development::prepare(&options.overrides), &options),
        Command::Start { file, options } => start(settings::load(&file, &options.overrides), &options),
        Command::StartFromEnv(args) => container::run(args, start),
        Command::Strimzi(args) => strimzi::run(&args),
        Command::CheckConfig { file, overrides } => config_check::run(&file, &overrides),
        Command::Inspect { dirs, takes_over } => inspect::run(&dirs, takes_over),
        Command::Migrate(options) => migrate::run(&options),
        Command::InspectRemote(options) => inspect::remote::run(&options),
        Command::Cluster(command) => cluster::run(&command),
        Command::Appliance(options) => appliance::run(&options),
        Command::Bench(args) => bench::main(&args),
        Command::Stop(wanted) => stop::run(&wanted),
        Command::Storage(command) => storage_tool::run(&command),
        Command::Tool { name, args } => tool(name, &args),
        Command::LinkTools(dir) => link_tools::run(&dir),
        Command::Doctor(options) => doctor::run(&options),
        Command::Traffic(options) => traffic::run(&options),
        Command::Generate(output) => generate::run(&output),
    };
    ExitCode::from(code)
}

/// Runs one of Kafka's tools on the standard streams.
fn tool(name: &str, args: &[String]) -> u8 {
    let tool = tools::find(name).expect("the command line was read with the same table");
    let mut streams = tools::Streams {
        input: &mut std::io::stdin().lock(),
        out: &mut std::io::BufWriter::new(std::io::stdout().lock()),
        err: &mut std::io::stderr(),
    };
    tools::run(tool, args, &mut streams)
}

fn start(settings: Result<settings::Settings, String>, options: &cli::StartOptions) -> u8 {
    os::return_large_memory();
    signal::block();
    if let Err(why) = log::init(options.log_level, options.log_format) {
        output::print_error(&why);
        return 1;
    }
    if options.is_daemon {
        // The settings are also validated before detaching, since the background process cannot report errors
        // to the caller.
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
    let code = match settings {
        Ok(settings) => node::run_node(settings, options.is_script),
        Err(why) => {
            log::error(&why, &[]);
            1
        }
    };
    log::flush();
    code
}
