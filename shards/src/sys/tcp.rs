//! The kernel's measurements of a TCP connection, and the options of a connection between nodes.
//!
//! A kernel that lacks an option leaves the connection as it is; `corelog doctor` names the alternative.

use std::os::fd::{AsRawFd, BorrowedFd, OwnedFd};
use std::time::Duration;

use rustix::net::sockopt;

use super::net::{option, set_option, tcp_socket};

/// From Linux 6.15 on.
const TCP_RTO_MIN_US: i32 = 45;
const TCP_DELACK_MAX_US: i32 = 46;
/// From Linux 5.15 on. Its bits say which buffers have a fixed size.
const SO_BUF_LOCK: i32 = 72;
const SEND_LOCK: i32 = 1;
const RECEIVE_LOCK: i32 = 2;

/// The kernel takes no less than two timer ticks: 8 ms at 250 Hz, and 20 ms at 100 Hz.
const RTO_MIN_US: [i32; 2] = [8_000, 20_000];
/// An acknowledgement must arrive before the other end's timeout. With a slower timer the kernel rejects
/// this, and stays a tick below the timeout by itself.
const DELACK_MAX_US: i32 = 4_000;
/// Kafka's default for both buffers, which its sample files repeat.
const SAMPLE_BUFFER_SIZE: i32 = 102_400;
/// An idle link is probed after this time, and then every second.
const KEEPALIVE_IDLE: Duration = Duration::from_secs(2);
const USER_TIMEOUT_MS: u32 = 5_000;

#[derive(Clone, Copy, Debug)]
pub struct RoundTrips {
    pub smoothed: Duration,
    /// Of the last minutes.
    pub least: Duration,
}

/// Parts of `tcp_info`. The counters are of the connection's whole life, and wrap.
#[derive(Clone, Copy, Default, Debug)]
pub struct TcpInfo {
    /// Since data was last sent or retransmitted.
    pub sent_age: Duration,
    pub acknowledged_age: Duration,
    /// `None` before the first measurement.
    pub round_trips: Option<RoundTrips>,
    /// Segments with data, including retransmissions.
    pub segments: u32,
    pub retransmissions: u32,
    /// Retransmissions of which the other end has reported that it already had them.
    pub duplicates: u32,
    /// The retransmission timeout has expired, and no acknowledgement has come since.
    pub is_timed_out: bool,
    /// For how long data has waited because the other end did not read.
    pub window_limited: Duration,
}

/// Makes a lost packet cost the round trip and about 10 ms, not 200 ms. Only the timeout shows the loss
/// of the last packet of a burst. On a connected socket, it falls within about ten round trips. Returns
/// whether the kernel has the option.
pub fn shorten_retransmission_timeout(socket: &impl AsRawFd) -> bool {
    RTO_MIN_US.iter().any(|us| set_option(socket, libc::IPPROTO_TCP, TCP_RTO_MIN_US, *us).is_ok())
}

pub fn hasten_acknowledgements(socket: &OwnedFd) {
    let _ = set_option(socket, libc::IPPROTO_TCP, TCP_DELACK_MAX_US, DELACK_MAX_US);
}

/// Whether a node can shorten the retransmission timeout of its connections on this kernel.
#[must_use]
pub fn can_shorten_retransmission_timeout() -> bool {
    tcp_socket(([127, 0, 0, 1], 0).into()).is_ok_and(|socket| shorten_retransmission_timeout(&socket))
}

/// Tunes a connection that another node has opened. Its buffers return to the kernel's tuning, unless the
/// operator has made them larger than in Kafka's sample: that size allows 10 MB/s over 20 ms.
pub fn tune_accepted_link(socket: &OwnedFd) {
    hasten_acknowledgements(socket);
    let Ok(mut locks) = option(socket, libc::SOL_SOCKET, SO_BUF_LOCK) else { return };
    for (name, lock) in [(libc::SO_SNDBUF, SEND_LOCK), (libc::SO_RCVBUF, RECEIVE_LOCK)] {
        // The kernel doubles the size that it is given.
        if option(socket, libc::SOL_SOCKET, name).is_ok_and(|size| size <= 2 * SAMPLE_BUFFER_SIZE) {
            locks &= !lock;
        }
    }
    let _ = set_option(socket, libc::SOL_SOCKET, SO_BUF_LOCK, locks);
}

/// Breaks a connection whose peer's kernel has stopped acknowledging, as behind a firewall that has forgotten
/// the connection. A slow or paused process keeps it, unless its receive buffer stays full for as long.
pub fn detect_lost_peer(socket: &OwnedFd) {
    let _ = sockopt::set_tcp_keepidle(socket, KEEPALIVE_IDLE);
    let _ = sockopt::set_tcp_keepintvl(socket, Duration::from_secs(1));
    let _ = sockopt::set_tcp_user_timeout(socket, USER_TIMEOUT_MS);
}

/// How long ago the last data arrived (`tcpi_last_data_recv`).
pub fn last_data_age_ms(socket: BorrowedFd<'_>) -> Option<u32> {
    info_words::<14>(socket).map(|words| words[13])
}

pub fn info(socket: BorrowedFd<'_>) -> Option<TcpInfo> {
    let words = info_words::<56>(socket)?;
    let rtt_us = words[17];
    let rtt_min_us = words[37];
    let is_measured = rtt_us > 0 && rtt_min_us < u32::MAX;
    let mut window_limited_us = [0; 8];
    window_limited_us.copy_from_slice([words[44], words[45]].map(u32::to_ne_bytes).as_flattened());
    Some(TcpInfo {
        sent_age: Duration::from_millis(words[11].into()),
        acknowledged_age: Duration::from_millis(words[14].into()),
        round_trips: is_measured.then(|| RoundTrips {
            smoothed: Duration::from_micros(rtt_us.into()),
            least: Duration::from_micros(rtt_min_us.into()),
        }),
        segments: words[39],
        retransmissions: words[25],
        duplicates: words[54],
        is_timed_out: words[0].to_ne_bytes()[2] > 0,
        window_limited: Duration::from_micros(u64::from_ne_bytes(window_limited_us)),
    })
}

/// The start of `tcp_info`, which the C libraries declare differently.
fn info_words<const COUNT: usize>(socket: BorrowedFd<'_>) -> Option<[u32; COUNT]> {
    let mut words = [0_u32; COUNT];
    let mut len = size_of_val(&words) as libc::socklen_t;
    // SAFETY: the kernel writes at most `len` bytes into `words`.
    let result = unsafe {
        libc::getsockopt(
            socket.as_raw_fd(),
            libc::IPPROTO_TCP,
            libc::TCP_INFO,
            words.as_mut_ptr().cast(),
            &raw mut len,
        )
    };
    (result == 0 && len as usize == size_of_val(&words)).then_some(words)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::net::listeners::Listeners;
    use crate::{ListenerSetup, RealDisk, Setup};

    #[test]
    fn only_the_controller_listener_accepts_with_the_short_timeout_and_prompt_acknowledgements() {
        if !can_shorten_retransmission_timeout() {
            return skips::not_applicable("this kernel has no TCP_RTO_MIN_US");
        }
        let timers = |socket: &OwnedFd| {
            [TCP_RTO_MIN_US, TCP_DELACK_MAX_US].map(|name| option(socket, libc::IPPROTO_TCP, name).ok())
        };
        // The kernel rounds both to its ticks.
        let [plain, tuned] = [(); 2].map(|()| tcp_socket(([127, 0, 0, 1], 0).into()).expect("a descriptor"));
        shorten_retransmission_timeout(&tuned);
        hasten_acknowledgements(&tuned);
        if timers(&tuned)[1] == timers(&plain)[1] {
            skips::not_applicable("this kernel's timer is too slow to cap delayed acknowledgements");
        }
        for (for_controller, expected) in [(false, plain), (true, tuned)] {
            let mut setup = Setup::new(Arc::new(RealDisk::default()), Arc::new(|_, _| {}));
            let host = "127.0.0.1".to_owned();
            setup.listeners = vec![ListenerSetup {
                name: "A".to_owned(),
                host,
                port: 0,
                for_controller,
                when_ready: false,
            }];
            let (listeners, addresses) = Listeners::open(&setup).expect("a port");
            let socket = listeners.iter().find_map(|(_, it)| it.socket.as_ref()?.try_clone().ok());
            let listener = std::net::TcpListener::from(socket.expect("it is open"));
            listener.set_nonblocking(false).expect("it is a socket");
            let _client = std::net::TcpStream::connect(addresses[0]).expect("it listens");
            let accepted = listener.accept().expect("it waits").0;
            assert_eq!(timers(&accepted.into()), timers(&expected), "for_controller: {for_controller}");
        }
    }

    #[test]
    fn only_a_buffer_above_the_sample_size_stays_fixed_on_a_link() {
        for (send, receive, expected) in [
            (Some(102_400), Some(102_400), 0),
            (Some(8_192), None, 0),
            (Some(1 << 20), Some(102_400), SEND_LOCK),
            (None, Some(1 << 20), RECEIVE_LOCK),
        ] {
            let socket = tcp_socket(([127, 0, 0, 1], 0).into()).expect("a descriptor");
            for (name, size) in [(libc::SO_SNDBUF, send), (libc::SO_RCVBUF, receive)] {
                size.inspect(|size| {
                    set_option(&socket, libc::SOL_SOCKET, name, *size).expect("any size is taken")
                });
            }
            tune_accepted_link(&socket);
            assert_eq!(
                option(&socket, libc::SOL_SOCKET, SO_BUF_LOCK).ok(),
                Some(expected),
                "{send:?} {receive:?}"
            );
        }
    }

    #[test]
    fn link_with_a_full_receive_buffer_breaks_only_once_its_peer_has_stopped_reading() {
        use std::io::{Read, Write};
        let listener = std::net::TcpListener::bind("127.0.0.1:0").expect("a port");
        let near = std::net::TcpStream::connect(listener.local_addr().expect("it is bound"));
        let near = OwnedFd::from(near.expect("it listens"));
        shorten_retransmission_timeout(&near);
        detect_lost_peer(&near);
        let mut near = std::net::TcpStream::from(near);
        let mut far = listener.accept().expect("it waits").0;
        let writer = std::thread::spawn(move || {
            std::iter::repeat_with(|| near.write(&[0; 4096])).find_map(Result::err)
        });
        for _ in 0..USER_TIMEOUT_MS / 1000 + 2 {
            std::thread::sleep(Duration::from_secs(1));
            far.read_exact(&mut vec![0; 1 << 20]).expect("the connection lasts");
        }
        assert!(!writer.is_finished());
        let error = writer.join().expect("it does not panic");
        assert_eq!(error.map(|it| it.kind()), Some(std::io::ErrorKind::TimedOut));
    }
}
