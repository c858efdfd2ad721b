//! The system calls of the network: its namespace, its TUN device and its TCP settings.

use std::ffi::CStr;
use std::fs::File;
use std::io::{self, Read, Write};
use std::net::{Ipv4Addr, UdpSocket};
use std::os::fd::{AsRawFd, FromRawFd};
use std::os::unix::fs::OpenOptionsExt;

/// The `virtio_net_hdr` before each packet. It lets the kernel pass on many segments at once.
pub const HEADER_SIZE: usize = 10;
pub const PACKET_SIZE_MAX: usize = HEADER_SIZE + (64 << 10);

const NAME: &str = "wan0";
const QUEUE_LENGTH: i32 = 8192;

/// Moves the calling thread into a new network namespace, with loopback and a device that has `address` in a
/// /24. Reads of the device do not block.
pub fn create_in_new_namespace(address: Ipv4Addr) -> io::Result<File> {
    // SAFETY: the call takes no pointer.
    check(unsafe { libc::unshare(libc::CLONE_NEWNET) })?;
    let device =
        File::options().read(true).write(true).custom_flags(libc::O_NONBLOCK).open("/dev/net/tun")?;
    let kind = (libc::IFF_TUN | libc::IFF_NO_PI | libc::IFF_VNET_HDR) as i16;
    configure(&device, libc::TUNSETIFF, NAME, &kind.to_ne_bytes())?;
    let offloads = libc::c_ulong::from(libc::TUN_F_CSUM | libc::TUN_F_TSO4);
    // SAFETY: this request takes an integer.
    check(unsafe { libc::ioctl(device.as_raw_fd(), libc::TUNSETOFFLOAD, offloads) })?;

    // Any socket of the namespace can configure its devices.
    let socket = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0))?;
    let sockaddr = |ip: [u8; 4]| [&(libc::AF_INET as u16).to_ne_bytes()[..], &[0; 2], &ip].concat();
    configure(&socket, libc::SIOCSIFADDR as libc::Ioctl, NAME, &sockaddr(address.octets()))?;
    configure(&socket, libc::SIOCSIFNETMASK as libc::Ioctl, NAME, &sockaddr([255, 255, 255, 0]))?;
    configure(&socket, libc::SIOCSIFTXQLEN as libc::Ioctl, NAME, &QUEUE_LENGTH.to_ne_bytes())?;
    for name in ["lo", NAME] {
        configure(&socket, libc::SIOCSIFFLAGS as libc::Ioctl, name, &(libc::IFF_UP as i16).to_ne_bytes())?;
    }
    Ok(device)
}

/// Gives the calling thread's namespace Linux's TCP defaults, where it would inherit the machine's settings.
/// Its other sysctls, such as `tcp_slow_start_after_idle=1`, begin with their defaults.
pub fn use_tcp_defaults(far: Ipv4Addr) -> io::Result<()> {
    for (name, sizes) in [("tcp_rmem", "4096 131072 6291456"), ("tcp_wmem", "4096 16384 4194304")] {
        std::fs::write(format!("/proc/sys/net/ipv4/{name}"), sizes)?;
    }
    // A namespace's sysctl takes only the algorithms that the machine allows, but a route takes any.
    route_with_cubic(far, c"wan0", [libc::RT_TABLE_MAIN, libc::RT_SCOPE_LINK, libc::RTN_UNICAST])?;
    route_with_cubic(Ipv4Addr::LOCALHOST, c"lo", [libc::RT_TABLE_LOCAL, libc::RT_SCOPE_HOST, libc::RTN_LOCAL])
}

/// Does what `ip route replace TO dev DEVICE congctl cubic` does.
fn route_with_cubic(to: Ipv4Addr, device: &CStr, [table, scope, kind]: [u8; 3]) -> io::Result<()> {
    const RTAX_CC_ALGO: u16 = 16;
    // Every value is a multiple of four bytes long, so none needs padding.
    let attribute = |name: u16, value: &[u8]| {
        [&(4 + value.len() as u16).to_ne_bytes()[..], &name.to_ne_bytes(), value].concat()
    };
    // SAFETY: the name ends with a zero.
    let index = unsafe { libc::if_nametoindex(device.as_ptr()) };
    let flags = (libc::NLM_F_REQUEST | libc::NLM_F_ACK | libc::NLM_F_CREATE | libc::NLM_F_REPLACE) as u16;
    // An `nlmsghdr` without its length, an `rtmsg`, and the attributes.
    let message = [
        &libc::RTM_NEWROUTE.to_ne_bytes()[..],
        &flags.to_ne_bytes(),
        &[0; 8],
        &[libc::AF_INET as u8, 32, 0, 0, table, libc::RTPROT_BOOT, scope, kind, 0, 0, 0, 0],
        &attribute(libc::RTA_DST, &to.octets()),
        &attribute(libc::RTA_OIF, &index.to_ne_bytes()),
        &attribute(libc::RTA_METRICS, &attribute(RTAX_CC_ALGO, b"cubic\0\0\0")),
    ]
    .concat();
    // SAFETY: the call takes no pointer.
    let fd =
        unsafe { libc::socket(libc::AF_NETLINK, libc::SOCK_RAW | libc::SOCK_CLOEXEC, libc::NETLINK_ROUTE) };
    check(fd)?;
    // SAFETY: nothing else owns the new descriptor.
    let mut socket = unsafe { File::from_raw_fd(fd) };
    socket.write_all(&[&(4 + message.len() as u32).to_ne_bytes()[..], &message].concat())?;
    // The response has a header, and then a negative errno or zero.
    let mut response = [0; 20];
    socket.read_exact(&mut response)?;
    let [.., a, b, c, d] = response;
    match i32::from_ne_bytes([a, b, c, d]) {
        0 => Ok(()),
        code => Err(io::Error::from_raw_os_error(-code)),
    }
}

pub fn wait_until_readable(device: &File, timeout_ms: i32) {
    let mut entry = libc::pollfd { fd: device.as_raw_fd(), events: libc::POLLIN, revents: 0 };
    // SAFETY: the pointer is to one entry.
    unsafe { libc::poll(&raw mut entry, 1, timeout_ms) };
}

/// Keeps busy nodes from delaying the packets, where real-time priority is allowed.
pub fn raise_priority() {
    // SAFETY: an all-zero `sched_param` is valid, and the call only reads it.
    unsafe {
        let mut param: libc::sched_param = std::mem::zeroed();
        param.sched_priority = 1;
        libc::pthread_setschedparam(libc::pthread_self(), libc::SCHED_FIFO, &raw const param);
    }
}

/// Makes a request that takes an `ifreq`: a device's name, and then a value.
fn configure(fd: &impl AsRawFd, request: libc::Ioctl, name: &str, value: &[u8]) -> io::Result<()> {
    let mut bytes = [0_u8; size_of::<libc::ifreq>()];
    bytes[..name.len()].copy_from_slice(name.as_bytes());
    bytes[libc::IFNAMSIZ..][..value.len()].copy_from_slice(value);
    // SAFETY: the kernel copies one `ifreq` from and to `bytes`, and these requests follow no pointer in it.
    check(unsafe { libc::ioctl(fd.as_raw_fd(), request, bytes.as_mut_ptr()) })
}

fn check(result: i32) -> io::Result<()> {
    if result < 0 { Err(io::Error::last_os_error()) } else { Ok(()) }
}
