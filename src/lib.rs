//! All of the `corelog` binary: parses the command line and dispatches the command.
//!
//! Its folders are floors: each imports only those below it, in the order of `tests/tidy/floors.rs`.
//!
//! Called through a link named like one of Kafka's scripts, it behaves as that script. Signals are blocked
//! before any thread exists, so that every thread inherits the mask and only the signal thread sees them.

// The print macros panic on a write error; `output` does not.
#![deny(clippy::print_stdout, clippy::print_stderr)]

mod admin;
mod args;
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
mod workload;

use args::Exit;
use cli::{Command, generate, stop};
use commands::{
    appliance, cluster, config_check, doctor, inspect, link_tools, migrate, storage_tool, traffic,
};
use node::start_script;
use start::{container, strimzi};
use std::process::ExitCode;

/// # Safety
///
/// No other thread may have started, since this changes the environment.
pub unsafe fn run_command_line() -> ExitCode {
    // SAFETY: no other thread has started.
    unsafe { os::rndr::remove_variable() };
    // SAFETY: no other thread has started.
    unsafe { client::export_kerberos_config() };
    os::maybe_exit_on_signals();
    let mut args = std::env::args_os().map(|a| a.to_string_lossy().into_owned());
    let name = args.next().unwrap_or_default();
    ExitCode::from(match cli::parse(&name, args) {
        Ok(command) => run(command),
        Err(Exit::Help(text)) => output::print(&text, 0),
        Err(Exit::Version) => {
            let own = env!("CARGO_PKG_VERSION");
            let kafka = view::KAFKA_VERSION;
            let commit = env!("CORELOG_COMMIT");
            output::print(&format!("corelog {own} (Apache Kafka {kafka}) commit {commit}\n"), 0)
        }
        Err(Exit::Error(error)) => {
            output::print_error(&error);
            1
        }
    })
}

/// Returns the exit code.
fn run(command: Command) -> u8 {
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
    match command {
        Command::Develop(options) => start::run(container::prepare_development(&options.overrides), &options),
        Command::Start { file, options } => start::run(settings::load(&file, &options.overrides), &options),
        Command::StartFromEnv(args) => container::run(args),
        Command::Strimzi(args) => strimzi::run(&args),
        Command::CheckConfig(options) => config_check::run(&options),
        Command::Inspect(options) => inspect::run(&options),
        Command::Migrate(options) => migrate::run(&options),
        Command::Cluster(command) => cluster::run(&command),
        Command::Appliance(options) => appliance::run(&options),
        Command::Bench(args) => bench::main(&args),
        Command::Stop(wanted) => stop::run(&wanted),
        Command::Storage(command) => storage_tool::run(&command),
        Command::Tool { name, args } => tool(name, &args),
        Command::LinkTools(dir) => link_tools::run(&dir),
        Command::Doctor(options) => doctor::run(&options, stop::find_node),
        Command::Traffic(options) => traffic::run(&options),
        Command::Generate(output) => generate::run(&output),
    }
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
