//! A packet socket that sends ARP requests on one interface, and receives the ARP packets of other hosts that
//! use one address. It needs no address of its own, and never blocks.

use super::check;
use rustix::net::{AddressFamily, SocketFlags, SocketType};
use std::fs::File;
use std::io::{self, Read};
use std::net::Ipv4Addr;
use std::os::fd::AsRawFd;

pub type Mac = [u8; 6];

/// Ethernet, IPv4, and the sizes of their addresses. The operation follows.
const HEADER: [u8; 6] = [0, 1, 8, 0, 6, 4];
const REQUEST: [u8; 2] = [0, 1];
const PACKET_SIZE: usize = 28;
const SENDER_MAC_OFFSET: usize = 8;
const SENDER_ADDRESS_OFFSET: u32 = 14;
const PACKETS_PER_READ_MAX: usize = 64;

pub struct Socket {
    file: File,
    broadcast: libc::sockaddr_ll,
    address: Ipv4Addr,
}

impl Socket {
    /// `index` is the kernel's index of the interface.
    pub fn open(index: i32, address: Ipv4Addr) -> io::Result<Socket> {
        let flags = SocketFlags::NONBLOCK | SocketFlags::CLOEXEC;
        // Without a protocol it receives nothing until `bind`.
        let file =
            File::from(rustix::net::socket_with(AddressFamily::PACKET, SocketType::DGRAM, flags, None)?);
        let mut steps = filter(index, address);
        let program = libc::sock_fprog { len: steps.len() as u16, filter: steps.as_mut_ptr() };
        let broadcast = libc::sockaddr_ll {
            sll_family: libc::AF_PACKET as u16,
            sll_protocol: (libc::ETH_P_ARP as u16).to_be(),
            sll_ifindex: index,
            sll_hatype: 0,
            sll_pkttype: 0,
            sll_halen: 6,
            sll_addr: [0xff; 8],
        };
        let level = libc::SOL_SOCKET;
        let option = libc::SO_ATTACH_FILTER;
        // SAFETY: the kernel reads the given sizes and `steps`, all of which outlive the calls.
        unsafe {
            let size = size_of_val(&program) as libc::socklen_t;
            check(libc::setsockopt(file.as_raw_fd(), level, option, (&raw const program).cast(), size))?;
            let size = size_of_val(&broadcast) as libc::socklen_t;
            check(libc::bind(file.as_raw_fd(), (&raw const broadcast).cast(), size))?;
        }
        Ok(Socket { file, broadcast, address })
    }

    pub fn index(&self) -> i32 {
        self.broadcast.sll_ifindex
    }

    /// Broadcasts a request for the address. A packet that cannot be sent counts as lost.
    pub fn request(&self, own: Mac, sender: Ipv4Addr) {
        let packet =
            [&HEADER[..], &REQUEST, &own, &sender.octets(), &[0; 6], &self.address.octets()].concat();
        let to = (&raw const self.broadcast).cast();
        let size = size_of_val(&self.broadcast) as libc::socklen_t;
        // SAFETY: the kernel reads the given sizes of `packet` and `broadcast`.
        unsafe { libc::sendto(self.file.as_raw_fd(), packet.as_ptr().cast(), packet.len(), 0, to, size) };
    }

    /// The hosts that have sent a request or a reply from the address since the last call.
    pub fn senders(&self) -> Vec<Mac> {
        let mut senders = Vec::new();
        let mut packet = [0; PACKET_SIZE];
        for _ in 0..PACKETS_PER_READ_MAX {
            let Ok(size) = (&self.file).read(&mut packet) else { break };
            if size == PACKET_SIZE && packet.starts_with(&HEADER) {
                senders.extend(packet[SENDER_MAC_OFFSET..].first_chunk::<6>());
            }
        }
        senders
    }
}

/// Keeps a busy network from filling the socket. It also drops the packets of other VLANs, which the kernel
/// passes on with another interface or as meant for another host.
fn filter(index: i32, address: Ipv4Addr) -> [libc::sock_filter; 8] {
    let step = |code: u32, jt, jf, k| libc::sock_filter { code: code as u16, jt, jf, k };
    let load = |offset: u32| step(libc::BPF_LD | libc::BPF_W | libc::BPF_ABS, 0, 0, offset);
    let if_equal = libc::BPF_JMP | libc::BPF_JEQ | libc::BPF_K;
    [
        load(SENDER_ADDRESS_OFFSET),
        step(if_equal, 0, 5, address.to_bits()),
        load((libc::SKF_AD_OFF + libc::SKF_AD_IFINDEX) as u32),
        step(if_equal, 0, 3, index as u32),
        load((libc::SKF_AD_OFF + libc::SKF_AD_PKTTYPE) as u32),
        step(if_equal, 1, 0, libc::PACKET_OTHERHOST.into()),
        step(libc::BPF_RET | libc::BPF_K, 0, 0, PACKET_SIZE as u32),
        step(libc::BPF_RET | libc::BPF_K, 0, 0, 0),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::process::Command;
    use std::time::{Duration, Instant};

    const TAKEN: Ipv4Addr = Ipv4Addr::new(192, 0, 2, 7);
    const FREE: Ipv4Addr = Ipv4Addr::new(192, 0, 2, 8);
    const NEAR: Mac = [2, 0, 0, 0, 0, 1];
    const FAR: Mac = [2, 0, 0, 0, 0, 2];

    /// Repeats `send`, since a new link drops packets for a moment.
    fn first_sender(socket: &Socket, send: impl Fn()) -> Mac {
        let start = Instant::now();
        loop {
            send();
            std::thread::sleep(Duration::from_millis(20));
            if let Some(sender) = socket.senders().first() {
                return *sender;
            }
            assert!(start.elapsed() < Duration::from_mins(1), "no packet arrives");
        }
    }

    #[test]
    fn kernel_of_the_owner_replies_to_a_probe_and_only_an_announcement_counts_as_use() {
        let ip = |line: &str| Command::new("ip").args(line.split(' ')).status().is_ok_and(|it| it.success());
        let cable = "link add name near index 11 address 2:0:0:0:0:1 type veth peer name far index 12 address 2:0:0:0:0:2";
        // SAFETY: the call takes no pointer, and moves only this test's thread.
        if unsafe { libc::unshare(libc::CLONE_NEWNET) } != 0 || !ip(cable) {
            return skips::not_applicable("it needs `ip`, veth, and the right to make a network namespace");
        }
        assert!(ip("link set near up") && ip("link set far up") && ip("addr add 192.0.2.7/24 dev far"));
        let [taken, free] = [TAKEN, FREE].map(|address| Socket::open(11, address).unwrap());
        let other = Socket::open(12, FREE).unwrap();

        let probe = || {
            free.request(NEAR, Ipv4Addr::UNSPECIFIED);
            taken.request(NEAR, Ipv4Addr::UNSPECIFIED);
        };
        assert_eq!(first_sender(&taken, probe), FAR);
        assert!(free.senders().is_empty() && other.senders().is_empty());
        assert_eq!(first_sender(&other, || free.request(NEAR, FREE)), NEAR);
        assert!(free.senders().is_empty(), "a socket does not receive its own packets");
    }
}
