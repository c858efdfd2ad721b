//! The work that init leaves to a copy of itself without privileges: all TLS, and so all that a peer sends.
//!
//! A child reads its settings from standard input, so that no secret is in its arguments.

use super::settings::{KEY, Settings, TRUST, URL_TRUST};
use crate::os::{self, Context};
use fleet::keys;
use fleet::message::CONFIG_SIZE_MAX;
use std::fs::File;
use std::io::{self, Read, Write};
use std::net::TcpListener;
use std::os::unix::fs::FileExt;
use std::process::{Command, ExitStatus};
use std::time::{Duration, Instant};
use tls::http::Client;

/// The user and group id.
pub const ID: u32 = 997;
pub const SOCKET: &str = "/run/management";
/// The first argument of a child. The second is one of the tasks below.
pub const COMMAND: &str = "management";
pub const SERVE: &str = "serve";
pub const CHECK: &str = "check";
pub const FETCH: &str = "fetch";
const TIMEOUT: Duration = Duration::from_mins(2);

/// `addresses` are the listener for [`SERVE`], and the URLs for [`FETCH`].
pub fn command(task: &str, settings: &Settings, addresses: &[String]) -> Result<Command, String> {
    let fields = [&settings.key, &settings.trust, &settings.url_trust].into_iter().chain(addresses);
    // In PEM, a space may stand for a line end.
    let text: String = fields.map(|field| field.replace('\n', " ") + "\n").collect();
    let mut command = os::unprivileged("/init", &[COMMAND, task], ID);
    command.stdin(input(&text)?);
    Ok(command)
}

pub fn input(text: &str) -> Result<File, String> {
    let file = os::memory_file()?;
    file.write_all_at(text.as_bytes(), 0).map(|()| file).context("standard input")
}

/// Returns the standard output, or after a failure both streams.
pub fn run(command: Command) -> Result<Vec<u8>, String> {
    let (status, out, err) = output(command)?;
    if status.success() {
        return Ok(out);
    }
    let text = String::from_utf8_lossy(&[out, err].concat()).trim().to_string();
    Err(if text.is_empty() { status.to_string() } else { text })
}

/// Ends the command at a timeout or a shutdown.
pub fn output(mut command: Command) -> Result<(ExitStatus, Vec<u8>, Vec<u8>), String> {
    let out = os::memory_file()?;
    let err = os::memory_file()?;
    command.stdout(out.try_clone().context("dup")?).stderr(err.try_clone().context("dup")?);
    let mut child = command.spawn().context("cannot start a process")?;
    let start = Instant::now();
    let status = loop {
        if let Some(status) = child.try_wait().context("wait")? {
            break status;
        }
        if start.elapsed() > TIMEOUT || crate::power::requested().is_some() {
            let _ = child.kill().and_then(|()| child.wait());
            return Err("timed out".into());
        }
        std::thread::sleep(Duration::from_millis(100));
    };
    let read = |mut file: File| {
        let mut bytes = Vec::new();
        let size =
            io::Seek::rewind(&mut file).and_then(|()| file.take(CONFIG_SIZE_MAX).read_to_end(&mut bytes));
        size.map(|_| bytes).context("output")
    };
    Ok((status, read(out)?, read(err)?))
}

/// The child's side of [`command`].
pub fn perform(task: &str) -> Result<(), String> {
    let input = io::read_to_string(io::stdin()).context("standard input")?;
    let [key, trust, url_trust, ref addresses @ ..] = input.lines().collect::<Vec<_>>()[..] else {
        return Err("the settings are missing".into());
    };
    let context = || keys::context((KEY, key), (TRUST, trust));
    match (task, addresses) {
        (SERVE, [address]) => {
            let _ = std::fs::write("/proc/self/comm", "management");
            let context = context()?;
            // The first session seeds the random generator, which can outlast a client's timeout.
            context.connect(keys::NODE_NAME)?;
            let listener = listen(address).context(address)?;
            eprintln!("management: listening on {address}");
            fleet::server::run(&listener, &context, SOCKET.as_ref())
        }
        (FETCH, urls) => {
            let text = fetch(&https(key, url_trust)?, urls)?;
            let mut out = io::stdout();
            out.write_all(&text).and_then(|()| out.flush()).context("standard output")
        }
        _ if trust.is_empty() => https(key, url_trust).map(drop),
        _ => context().and_then(|_| https(key, url_trust)).map(drop),
    }
}

fn listen(address: &str) -> io::Result<TcpListener> {
    match address.rsplit_once(':') {
        Some(("", port)) => TcpListener::bind(format!("[::]:{port}"))
            .or_else(|_| TcpListener::bind(format!("0.0.0.0:{port}"))),
        _ => TcpListener::bind(address),
    }
}

/// The node's key authenticates it to a config server that asks for a certificate.
pub fn https(key: &str, trust: &str) -> Result<Client, String> {
    let rename =
        |it: String| it.replace("ssl.keystore.key", KEY).replace("ssl.truststore.certificates", URL_TRUST);
    let mut client = Client::new(&keys::settings(key, trust)?).map_err(rename)?;
    client.body_size_max = CONFIG_SIZE_MAX as usize;
    client.timeout = Duration::from_secs(30);
    Ok(client)
}

/// The first of the files that exists. Object stores return 403 for a missing one.
pub fn fetch(client: &Client, urls: &[&str]) -> Result<Vec<u8>, String> {
    let mut status = 404;
    for url in urls {
        let response = client.get(url, &[])?;
        status = response.status;
        match status {
            200 => return Ok(response.body),
            403 | 404 => {}
            _ => break,
        }
    }
    Err(format!("the config server responds with status {status}"))
}
