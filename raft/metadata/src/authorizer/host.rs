//! The host of an ACL: `*`, one address, or a CIDR range (KIP-1276).
//!
//! As in Kafka 4.4.1, a single host is compared as an address, however it is written. A host name matches no
//! client.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

/// The clients that an ACL applies to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Host {
    Any,
    /// The bits of `network` outside `mask` are zero.
    Range {
        mask: Mask,
        network: u128,
    },
    /// Matches no client.
    Unmatched,
}

/// An address family and a prefix length.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Mask {
    is_v6: bool,
    bits: u8,
}

impl Mask {
    /// The network of an address; `None` if it is of the other family.
    fn apply(self, address: IpAddr) -> Option<u128> {
        let aligned = match address {
            IpAddr::V4(address) if !self.is_v6 => u128::from(address.to_bits()) << 96,
            IpAddr::V6(address) if self.is_v6 => address.to_bits(),
            _ => return None,
        };
        Some(aligned & !u128::MAX.checked_shr(self.bits.into()).unwrap_or(0))
    }

    /// The range of this size that contains a client. A dual-stack socket reports IPv4 clients as IPv4-mapped
    /// addresses.
    pub(super) fn around(self, client: IpAddr) -> Option<Host> {
        Some(Host::Range { mask: self, network: self.apply(client.to_canonical())? })
    }
}

impl Host {
    #[must_use]
    pub fn parse(text: &str) -> Self {
        if text == "*" { Self::Any } else { Self::range(text).unwrap_or(Self::Unmatched) }
    }

    fn range(text: &str) -> Option<Self> {
        let (address, bits) = match text.split_once('/') {
            Some((address, bits)) => {
                let v6 = || address.parse::<Ipv6Addr>().ok().map(IpAddr::V6);
                (v4(address).map(IpAddr::V4).or_else(v6)?, Some(decimal(bits)?))
            }
            None => (parse_address(text)?, None),
        };
        let bits_max = if address.is_ipv6() { 128 } else { 32 };
        let bits = Some(bits.unwrap_or(bits_max)).filter(|bits| *bits <= bits_max)?;
        let mask = Mask { is_v6: address.is_ipv6(), bits };
        Some(Self::Range { mask, network: mask.apply(address)? })
    }

    pub(super) fn contains(self, client: IpAddr) -> bool {
        match self {
            Self::Any => true,
            Self::Range { mask, .. } => mask.around(client) == Some(self),
            Self::Unmatched => false,
        }
    }
}

/// Parses an IP address as Java does. Leading zeros do not make a number octal, the scope of an IPv6 address
/// is ignored, and an IPv4-mapped address is IPv4.
#[must_use]
pub fn parse_address(text: &str) -> Option<IpAddr> {
    v4(text).map(IpAddr::V4).or_else(|| Some(v6(text)?.to_canonical()))
}

/// An address as Java prints it: IPv6 is not shortened, and an IPv4-mapped address is IPv4.
#[must_use]
pub fn java_text(address: IpAddr) -> String {
    match address.to_canonical() {
        IpAddr::V4(address) => address.to_string(),
        IpAddr::V6(address) => address.segments().map(|part| format!("{part:x}")).join(":"),
    }
}

/// Unlike the standard library, this accepts leading zeros, so that such a DENY written by Kafka is not
/// ignored.
fn v4(text: &str) -> Option<Ipv4Addr> {
    let octets: Vec<u8> = text.split('.').map(decimal).collect::<Option<_>>()?;
    <[u8; 4]>::try_from(octets).ok().map(Ipv4Addr::from)
}

fn v6(text: &str) -> Option<Ipv6Addr> {
    let is_scope_char = |c: char| c.is_ascii_alphanumeric() || matches!(c, '_' | '.' | '-');
    let address = match text.split_once('%') {
        Some((address, scope)) if !scope.is_empty() && scope.chars().all(is_scope_char) => address,
        Some(_) => return None,
        None => text,
    };
    let without_zeros = |mut group: &str| {
        if let Some(embedded) = v4(group) {
            return embedded.to_string();
        }
        while group.len() > 4 && group.starts_with('0') {
            group = &group[1..];
        }
        group.to_owned()
    };
    Vec::from_iter(address.split(':').map(without_zeros)).join(":").parse().ok()
}

fn decimal(text: &str) -> Option<u8> {
    text.parse().ok().filter(|_| text.bytes().all(|byte| byte.is_ascii_digit()))
}
