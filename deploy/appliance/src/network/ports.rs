//! The machine's Ethernet ports, and the choice among them when the config file names none.
//!
//! A port has *responded* if it has a DHCP lease or, with a static address, if a host of that subnet has
//! replied to ARP on it. The choice is a pure function.

use crate::os::{names, read};
use std::path::Path;
use std::time::Duration;

/// Links come up at different speeds. This wait makes the choice among them the same at every boot.
const LINK_WAIT: Duration = Duration::from_secs(10);
/// Spanning tree blocks a new link for 30 seconds.
const RESPONSE_WAIT: Duration = Duration::from_secs(45);
/// A switch that boots slowly must not make a stand-in port permanent.
const STAND_IN_MAX: Duration = Duration::from_hours(1);

#[derive(Clone, Debug, PartialEq)]
pub struct Port {
    pub name: String,
    pub mac: String,
    /// The kernel's index, which differs when a card is plugged in again.
    pub index: u32,
}

#[derive(Clone, Copy, Debug)]
pub struct Candidate {
    pub linked_for: Option<Duration>,
    pub has_responded: bool,
    pub is_remembered: bool,
    pub is_current: bool,
}

impl Port {
    pub fn is_named(&self, name: &str) -> bool {
        self.name == name || self.mac == name
    }
}

impl Candidate {
    fn works(&self) -> bool {
        self.linked_for.is_some() && self.has_responded
    }
}

pub fn list(sys: &Path) -> Vec<Port> {
    let port = |name: String| {
        let dir = sys.join("class/net").join(&name);
        // A bond overwrites the address of its members.
        let own = Some(read(dir.join("bonding_slave/perm_hwaddr"))).filter(|mac| !mac.is_empty());
        // Hyper-V puts a virtual function under its synthetic card.
        let is_taken = own.is_none() && dir.join("master").exists();
        if is_taken || read(dir.join("type")) != "1" || name.starts_with("bond") || name.contains('.') {
            return None;
        }
        let mac = own.unwrap_or_else(|| read(dir.join("address")));
        Some(Port { name, mac, index: read(dir.join("ifindex")).parse().ok()? })
    };
    names(sys.join("class/net")).into_iter().filter_map(port).collect()
}

pub fn attribute(device: &str, name: &str) -> String {
    read(format!("/sys/class/net/{device}/{name}"))
}

pub fn has_link(device: &str) -> bool {
    attribute(device, "carrier") == "1"
}

/// The index of the candidate that gets the address.
pub fn choose(candidates: &[Candidate], is_static: bool) -> Option<usize> {
    let mut ranked: Vec<(usize, &Candidate)> = candidates.iter().enumerate().collect();
    ranked.sort_by_key(|(_, it)| !it.is_remembered);
    let first = |is_fit: &dyn Fn(&Candidate, bool) -> bool| {
        let mut wait = Duration::ZERO;
        ranked.iter().find_map(|(index, it)| {
            let has_waited = it.linked_for >= Some(wait);
            wait =
                wait.max(if it.is_remembered || it.linked_for.is_some() { RESPONSE_WAIT } else { LINK_WAIT });
            is_fit(it, has_waited).then_some(*index)
        })
    };
    first(&|it, _| it.works() && (it.is_remembered || it.is_current))
        // An ARP reply identifies the subnet, whereas a lease may be that of a management network.
        .or_else(|| first(&|it, has_waited| it.works() && (is_static || has_waited)))
        .or_else(|| first(&|_, has_waited| is_static && has_waited))
        .or_else(|| first(&|it, _| it.is_current))
}

/// Whether the search is over: the chosen port is remembered, and the others go down.
pub fn is_final(candidates: &[Candidate], chosen: usize) -> bool {
    let port = candidates[chosen];
    let is_stand_in = !port.is_remembered && candidates.iter().any(|it| it.is_remembered);
    port.works() && (!is_stand_in || port.linked_for >= Some(STAND_IN_MAX))
}

#[cfg(test)]
mod tests {
    use super::*;
    use it::folder::Folder;

    /// Each port is the seconds of its link or `-`, then `r`esponded, re`m`embered, `c`urrent.
    fn check(is_static: bool, cases: &[(&str, Option<(usize, bool)>)]) {
        let candidate = |word: &str| Candidate {
            linked_for: word.trim_end_matches(['r', 'm', 'c']).parse().ok().map(Duration::from_secs),
            has_responded: word.contains('r'),
            is_remembered: word.contains('m'),
            is_current: word.contains('c'),
        };
        for (ports, expected) in cases {
            let all: Vec<Candidate> = ports.split_whitespace().map(candidate).collect();
            assert_eq!(choose(&all, is_static).map(|at| (at, is_final(&all, at))), *expected, "{ports}");
        }
    }

    #[test]
    fn dhcp_takes_a_later_port_once_the_earlier_ones_had_their_time() {
        check(
            false,
            &[
                ("", None),
                ("999 999", None),
                ("0r 0r", Some((0, true))),
                ("- 9r", None),
                ("- 10r", Some((1, true))),
                ("44 44r", None),
                ("45 45r", Some((1, true))),
                ("99r 99rc", Some((1, true))),
            ],
        );
    }

    #[test]
    fn remembered_port_wins_and_takes_over_from_its_stand_in() {
        check(
            false,
            &[
                ("0r 0rm", Some((1, true))),
                ("44r -m", None),
                ("45r -m", Some((0, false))),
                ("300rc 1rm", Some((1, true))),
                ("3600rc -m", Some((0, true))),
                ("5r -rmc", Some((1, false))),
            ],
        );
    }

    #[test]
    fn static_address_moves_until_a_neighbour_responds() {
        check(
            true,
            &[
                ("- -", None),
                ("0 0", Some((0, false))),
                ("- 10", Some((1, false))),
                ("0 99c", Some((0, false))),
                ("3c 3r", Some((1, true))),
                ("0 99rc", Some((1, true))),
                ("44 -m", None),
            ],
        );
    }

    #[test]
    fn ports_keep_their_own_mac_in_a_bond_and_exclude_virtual_devices() {
        let sys = Folder::new("appliance");
        for (name, kind) in
            [("lo", "772"), ("bond0", "1"), ("eth0", "1"), ("eth0.7", "1"), ("eth1", "1"), ("eth2", "1")]
        {
            std::fs::create_dir_all(sys.join(&format!("class/net/{name}/bonding_slave"))).unwrap();
            for (file, text) in [("type", kind), ("address", "aa"), ("ifindex", "2")] {
                sys.file(&format!("class/net/{name}/{file}"), text);
            }
        }
        for file in ["eth1/master", "eth1/bonding_slave/perm_hwaddr", "eth2/master"] {
            sys.file(&format!("class/net/{file}"), "bb");
        }
        let found: Vec<String> =
            list(sys.path()).iter().map(|it| format!("{} {}", it.name, it.mac)).collect();
        assert_eq!(found, ["eth0 aa", "eth1 bb"]);
    }
}
