//! The host's metrics on an appliance. Its init process writes them, in Prometheus's text format, to each
//! connection of the socket that `CORELOG_HOST_METRICS_SOCKET` names.
//!
//! Invariant: a scrape waits for them for a bounded time, and succeeds without them.

use std::io::{self, ErrorKind};
use std::path::Path;
use std::time::Duration;
use tokio::net::UnixStream;

/// Half of Prometheus's default scrape timeout, and longer than init waits for a disk.
const TIMEOUT: Duration = Duration::from_secs(5);
const SIZE_BYTES_MAX: usize = 4 << 20;

/// Lines to append to `/metrics`.
pub async fn metrics() -> String {
    match std::env::var_os("CORELOG_HOST_METRICS_SOCKET") {
        Some(path) => collect(path.as_ref(), TIMEOUT).await,
        None => String::new(),
    }
}

async fn collect(path: &Path, timeout: Duration) -> String {
    let text = tokio::time::timeout(timeout, read(path)).await.ok().and_then(Result::ok);
    // Prometheus rejects a whole scrape for a truncated line.
    let text = text.filter(|text| text.ends_with('\n'));
    let success = u8::from(text.is_some());
    format!(
        "{}# HELP node_scrape_collector_success Whether the host's metrics were read.\n\
         # TYPE node_scrape_collector_success gauge\n\
         node_scrape_collector_success{{collector=\"host\"}} {success}\n",
        text.unwrap_or_default()
    )
}

async fn read(path: &Path) -> io::Result<String> {
    let stream = UnixStream::connect(path).await?;
    let mut bytes = Vec::new();
    let mut buffer = vec![0; 16 << 10];
    while bytes.len() <= SIZE_BYTES_MAX {
        stream.readable().await?;
        match stream.try_read(&mut buffer) {
            Ok(0) => return String::from_utf8(bytes).map_err(io::Error::other),
            Ok(size) => bytes.extend(&buffer[..size]),
            Err(error) if error.kind() == ErrorKind::WouldBlock => {}
            Err(error) => return Err(error),
        }
    }
    Err(ErrorKind::FileTooLarge.into())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::Write;
    use std::os::unix::net::UnixListener;

    #[test]
    fn scrape_gets_the_whole_host_metrics_or_none_in_time() {
        let path = std::env::temp_dir().join(format!("corelog-host-metrics-{}", std::process::id()));
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        let scrape = |timeout| {
            let text = runtime.block_on(collect(&path, timeout));
            text.lines().filter(|line| !line.starts_with('#')).collect::<Vec<_>>().join("; ")
        };
        const FAILED: &str = "node_scrape_collector_success{collector=\"host\"} 0";
        assert_eq!(scrape(Duration::from_mins(1)), FAILED);
        let listener = UnixListener::bind(&path).unwrap();
        let server = std::thread::spawn(move || {
            for text in ["node_load1 2\n", "node_load1 2\nnode_lo"] {
                listener.accept().unwrap().0.write_all(text.as_bytes()).unwrap();
            }
            listener
        });
        assert_eq!(scrape(Duration::from_mins(1)), format!("node_load1 2; {}", FAILED.replace('0', "1")));
        assert_eq!(scrape(Duration::from_mins(1)), FAILED);
        let _hung = server.join().unwrap();
        assert_eq!(scrape(Duration::from_millis(20)), FAILED);
        std::fs::remove_file(&path).unwrap();
    }
}
