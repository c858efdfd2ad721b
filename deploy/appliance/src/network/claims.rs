//! Makes sure that no other host has this machine's addresses: by ARP for IPv4, as `conflicts` decides, and
//! by the kernel's duplicate address detection for the main network's static IPv6 address.
//!
//! Invariants:
//! - a conflict is not final: the address is probed again until it is free;
//! - a further network has its address without a link, and gives it up if the first link shows a conflict;
//! - without a packet socket the address is used, since a machine without one could not be repaired.

use super::addresses::{self, Cidr};
use super::conflicts::{Detection, Link, Request};
use super::kernel::Applied;
use super::plan::Attachment;
use super::ports::{Port, attribute, has_link};
use super::settings::Method;
use crate::os::{self, arp};
use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};
use std::time::Instant;

/// By the network's index, its device, and the kernel's index of its card.
#[derive(Default)]
pub struct Claims(BTreeMap<(usize, String, String), Claim>);

#[derive(Default)]
struct Claim {
    ipv4: Option<Ipv4Claim>,
    ipv6_attempts_count: u32,
    is_ipv6_in_use: bool,
}

struct Ipv4Claim {
    address: Cidr,
    detection: Detection,
    socket: Option<arp::Socket>,
}

impl Claims {
    /// Tells the plan which addresses it may set.
    pub fn restrict(&mut self, attachments: &mut [Attachment], is_retry_due: bool) {
        let mut previous = std::mem::take(&mut self.0);
        for attachment in attachments {
            let mut claim = previous.remove(&key(attachment)).unwrap_or_default();
            let wanted = match attachment.profile.ipv4 {
                Method::Static(address) => Some(address),
                _ => attachment.lease.as_ref().map(|lease| lease.address),
            };
            claim.ipv4 = wanted.map(|address| {
                let same = claim.ipv4.take().filter(|it| it.address == address);
                same.unwrap_or(Ipv4Claim { address, detection: Detection::default(), socket: None })
            });
            attachment.is_ipv4_withheld = claim.ipv4.as_ref().is_some_and(|it| it.detection.is_withheld());
            if let Method::Static(address) = attachment.profile.ipv6 {
                let flags = addresses::ipv6_flags(&os::read("/proc/net/if_inet6"), address.address);
                let has_failed = flags.is_some_and(|flags| flags & libc::IFA_F_DADFAILED != 0);
                let is_usable = flags.is_some_and(|flags| flags & libc::IFA_F_TENTATIVE == 0);
                claim.is_ipv6_in_use = has_failed || (claim.is_ipv6_in_use && !is_usable);
                claim.ipv6_attempts_count += u32::from(has_failed && is_retry_due);
                // Without a link the address would stay tentative, and a further network needs none.
                attachment.ipv6_probe = (attachment.index == 0).then_some(claim.ipv6_attempts_count);
            }
            self.0.insert(key(attachment), claim);
        }
    }

    /// Call it after the plan is applied, so that no other port of this machine still has an address.
    pub fn probe(&mut self, attachments: &[Attachment], applied: &Applied, ports: &[Port]) {
        for attachment in attachments {
            if let Some(claim) = self.0.get_mut(&key(attachment)).and_then(|claim| claim.ipv4.as_mut()) {
                claim.poll(attachment, applied.has(&attachment.add_address(claim.address)), ports);
            }
        }
    }

    /// Describes an address of this network that is left unused, because another host has it.
    pub fn conflict(&self, attachment: &Attachment) -> Option<String> {
        let claim = self.0.get(&key(attachment))?;
        let ipv4 = claim.ipv4.as_ref().filter(|it| it.detection.is_withheld());
        ipv4.and_then(|it| it.conflict(attachment)).or_else(|| match attachment.profile.ipv6 {
            Method::Static(address) if claim.is_ipv6_in_use => {
                Some(describe(address, attachment, "another host"))
            }
            _ => None,
        })
    }

    /// Describes an address of this network that the machine keeps, although another host uses it too.
    pub fn defended(&self, attachment: &Attachment) -> Option<String> {
        let claim = self.0.get(&key(attachment))?.ipv4.as_ref();
        claim.filter(|it| !it.detection.is_withheld())?.conflict(attachment)
    }
}

impl Ipv4Claim {
    fn poll(&mut self, attachment: &Attachment, is_set: bool, ports: &[Port]) {
        let IpAddr::V4(address) = self.address.address else { return };
        let now = Instant::now();
        let index = attribute(&attachment.device, "ifindex").parse().ok();
        if self.socket.as_ref().map(arp::Socket::index) != index {
            self.socket = index.and_then(|index| arp::Socket::open(index, address).ok());
        }
        let own = parse_mac(&attribute(&attachment.device, "address")).unwrap_or_default();
        // A switch may echo a packet to another port of this machine, or reply in its name.
        let is_own =
            |mac: &arp::Mac| *mac == own || ports.iter().any(|port| parse_mac(&port.mac) == Some(*mac));
        if let Some(rival) = self.socket.iter().flat_map(arp::Socket::senders).find(|mac| !is_own(mac)) {
            self.detection.on_conflict(now, own, rival);
        }
        let link = link(attachment);
        if link == Link::Down && attachment.index > 0 {
            self.detection.assume();
        }
        if let (Some(request), Some(socket)) = (self.detection.poll(now, link, is_set), &self.socket) {
            // A probe has no sender address, so it changes no ARP cache.
            socket.request(own, if request == Request::Probe { Ipv4Addr::UNSPECIFIED } else { address });
        }
    }

    fn conflict(&self, attachment: &Attachment) -> Option<String> {
        let rival = self.detection.rival()?.map(|byte| format!("{byte:02x}")).join(":");
        Some(describe(self.address, attachment, &rival))
    }
}

fn key(attachment: &Attachment) -> (usize, String, String) {
    (attachment.index, attachment.device.clone(), attachment.basis())
}

fn link(attachment: &Attachment) -> Link {
    let lacks_partner = || {
        let partner = parse_mac(&attribute(&attachment.uplink, "bonding/ad_partner_mac"));
        partner.is_none_or(|mac| mac == [0; 6])
    };
    match has_link(&attachment.device) {
        false => Link::Down,
        true if attachment.profile.bond == Some("802.3ad") && lacks_partner() => Link::WithoutPartner,
        true => Link::Up,
    }
}

fn describe(address: Cidr, attachment: &Attachment, host: &str) -> String {
    format!("the address {} on {} is in use by {host}", address.address, attachment.device)
}

fn parse_mac(text: &str) -> Option<arp::Mac> {
    let bytes: Option<Vec<u8>> = text.split(':').map(|byte| u8::from_str_radix(byte, 16).ok()).collect();
    bytes?.try_into().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mac_address_is_parsed_as_sysfs_prints_it() {
        assert_eq!(
            ["3c:fd:fe:00:00:1a", "", "3c:fd"].map(parse_mac),
            [Some([0x3c, 0xfd, 0xfe, 0, 0, 0x1a]), None, None]
        );
    }
}
