//! The node's present state and its problems, for `corelog appliance status`, and the summary on the console
//! when the broker is ready. There is no login, so they show what an operator would look up.
//!
//! Invariant: nothing here waits for the main thread, or for a disk beyond a few seconds.

pub mod broker;
pub mod disks;
mod stalls;
pub mod time;

use crate::console::say;
use crate::os::{names, read};
use crate::{log, management, network, nvme, watchdog};
use std::net::{IpAddr, SocketAddr};

/// The state of one part of the machine.
#[derive(Debug, Default)]
pub struct Survey {
    pub lines: Vec<String>,
    pub problems: Vec<String>,
}

/// Starts the threads that follow the broker, the time servers and the disks.
pub fn start() -> Result<(), String> {
    std::thread::spawn(time::follow_servers);
    std::thread::spawn(stalls::follow);
    std::thread::spawn(nvme::follow);
    broker::listen()
}

pub fn print(address: IpAddr) {
    let mounts = read("/proc/mounts");
    let root =
        mounts.lines().map(|line| line.split(' ').collect::<Vec<_>>()).find(|it| it.get(1) == Some(&"/"));
    let is_read_only =
        root.is_some_and(|fields| fields.get(3).is_some_and(|options| options.starts_with("ro")));
    say!("root file system: {}", if is_read_only { "read-only" } else { "writable" });
    say!("{}", watchdog::describe());

    // Kernel threads have no command line.
    let is_program =
        |pid: &String| pid.parse::<u32>().is_ok() && !read(format!("/proc/{pid}/cmdline")).is_empty();
    let programs = names("/proc").into_iter().filter(is_program).map(|pid| read(format!("/proc/{pid}/comm")));
    say!("processes: {}", programs.collect::<Vec<_>>().join(", "));

    let mut all = Vec::new();
    for (table, state) in [("tcp", "0A"), ("tcp6", "0A"), ("udp", "07"), ("udp6", "07")] {
        let sockets = listeners(&read(format!("/proc/net/{table}")), state);
        all.extend(sockets.iter().map(|socket| format!("{} {socket}", &table[..3])));
    }
    all.sort();
    say!("listeners: {}", all.join(", "));
    say!(
        "ready at {address}, {} s after the kernel started",
        read("/proc/uptime").split(' ').next().unwrap_or("?")
    );
}

/// Lines for `corelog appliance status`.
pub fn describe() -> Vec<String> {
    let init = read("/proc/self/status");
    let parts = [disks::survey().lines, time::survey().lines, log::previous::describe()].concat().into_iter();
    let peak = init.lines().find_map(|line| line.strip_prefix("VmHWM:")).unwrap_or_default();
    let others = [
        watchdog::describe(),
        format!("host name: {}", read("/proc/sys/kernel/hostname")),
        format!("uptime: {} s", read("/proc/uptime").split('.').next().unwrap_or_default()),
        format!("peak memory of init: {}", peak.trim()),
    ];
    parts.chain(others).collect()
}

/// What makes the node unhealthy, apart from a broker that is not ready.
pub fn problems() -> Vec<String> {
    [disks::survey().problems, problems_besides_disks()].concat()
}

/// Why a trial would fail if it ended now. It touches no disk.
pub fn cause_of_failure() -> String {
    let broker = broker::summary();
    let problems = [disks::faults(), problems_besides_disks()].concat();
    let unreached = management::awaits_operator().then(|| "no request reached the management port".into());
    let addresses = network::describe().into_iter().filter(|line| line.starts_with("address "));
    let addresses = addresses.map(|line| format!("the node had the {line}"));
    broker
        .lines()
        .map(String::from)
        .chain(unreached)
        .chain(problems)
        .chain(addresses)
        .collect::<Vec<_>>()
        .join("; ")
}

fn problems_besides_disks() -> Vec<String> {
    let network = network::problems().into_iter().map(|line| format!("network: {line}")).collect();
    [broker::problems(), time::survey().problems, network].concat()
}

/// The local addresses of the sockets in `state`, from a table of `/proc/net`.
fn listeners(table: &str, state: &str) -> Vec<SocketAddr> {
    let parse = |line: &str| {
        let fields: Vec<&str> = line.split_whitespace().collect();
        let (host, port) = fields.get(1).filter(|_| fields.get(3) == Some(&state))?.split_once(':')?;
        let mut bytes = Vec::new();
        for at in (0..host.len()).step_by(8) {
            bytes.extend(u32::from_str_radix(host.get(at..at + 8)?, 16).ok()?.to_ne_bytes());
        }
        let v4 = <[u8; 4]>::try_from(&bytes[..]).map(IpAddr::from);
        let host = v4.or_else(|_| <[u8; 16]>::try_from(&bytes[..]).map(IpAddr::from)).ok()?;
        Some(SocketAddr::new(host, u16::from_str_radix(port, 16).ok()?))
    };
    table.lines().filter_map(parse).collect()
}

#[cfg(test)]
mod tests {
    #[test]
    fn only_listening_sockets_are_listed() {
        let table = "sl local rem st\n0: 0100007F:2385 00000000:0000 0A\n1: 0100007F:2385 0100007F:9000 01\n\
                     2: 00000000000000000000000000000000:2384 0:0 0A";
        assert_eq!(format!("{:?}", super::listeners(table, "0A")), "[127.0.0.1:9093, [::]:9092]");
    }
}
