//! Makes sure that no other host has a static address before this machine uses it: by ARP probes and
//! announcements for IPv4 (RFC 5227), and by the kernel's duplicate address detection for the main
//! network's IPv6 address.
//!
//! Invariants:
//! - a conflict is not final: the address is probed again until it is free;
//! - a further network has its address without a link, and gives it up if the first link shows a conflict.

use super::addresses::{self, Cidr};
use super::kernel::Applied;
use super::plan::Attachment;
use super::ports::has_link;
use super::process::Process;
use super::settings::Method;
use crate::os;
use std::collections::BTreeMap;
use std::process::Stdio;

/// By the network's index, its device, and the kernel's index of its card.
#[derive(Default)]
pub struct Claims(BTreeMap<(usize, String, String), Claim>);

#[derive(Default)]
struct Claim {
    ipv4: Verdict,
    arping: Option<Process>,
    ipv6_attempts_count: u32,
    is_ipv6_in_use: bool,
}

#[derive(Clone, Debug, Default, PartialEq)]
enum Verdict {
    #[default]
    Unknown,
    /// Taken without a link, and yet to be probed.
    Assumed,
    /// By the host with this MAC address.
    InUse(String),
    Free,
    Announced,
}

impl Claims {
    /// Tells the plan which addresses it may set.
    pub fn restrict(&mut self, attachments: &mut [Attachment], is_retry_due: bool) {
        let mut previous = std::mem::take(&mut self.0);
        for attachment in attachments {
            let mut claim = previous.remove(&key(attachment)).unwrap_or_default();
            attachment.is_ipv4_withheld = matches!(claim.ipv4, Verdict::Unknown | Verdict::InUse(_));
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
    pub fn probe(&mut self, attachments: &[Attachment], applied: &Applied, is_retry_due: bool) {
        for attachment in attachments {
            let (Method::Static(address), Some(claim)) =
                (attachment.profile.ipv4, self.0.get_mut(&key(attachment)))
            else {
                continue;
            };
            let arping = |mode: &str, count: &str| {
                let (device, target) = (&attachment.device, &address.address.to_string());
                let mut command =
                    os::command("arping", &[mode, "-c", count, "-w", count, "-I", device, target]);
                command.stdout(Stdio::piped()).stderr(Stdio::null()).spawn().map(Process)
            };
            let output = claim.arping.take_if(Process::has_exited).and_then(|mut it| it.0.stdout.take());
            let output = output.map(|output| std::io::read_to_string(output).unwrap_or_default());
            match (&claim.ipv4, output) {
                (Verdict::Announced, _) => {}
                (Verdict::Free, _) if applied.has(&attachment.add_address(address)) => {
                    (claim.ipv4, claim.arping) = (Verdict::Announced, arping("-U", "2").ok());
                }
                (Verdict::Free, _) => {}
                (verdict, _) if !has_link(&attachment.device) => {
                    claim.arping = None;
                    if *verdict == Verdict::Unknown && attachment.index > 0 {
                        claim.ipv4 = Verdict::Assumed;
                    }
                }
                (_, Some(output)) => claim.ipv4 = verdict(&output),
                (Verdict::InUse(_), None) if !is_retry_due => {}
                (_, None) if claim.arping.is_none() => match arping("-D", "3") {
                    Ok(process) => claim.arping = Some(process),
                    // A machine without an address could not be repaired.
                    Err(_) => claim.ipv4 = Verdict::Free,
                },
                (_, None) => {}
            }
        }
    }

    /// Describes an address of this network that another host has.
    pub fn conflict(&self, attachment: &Attachment) -> Option<String> {
        let describe = |address: Cidr, host: &str| {
            format!("the address {} on {} is in use by {host}", address.address, attachment.device)
        };
        let claim = self.0.get(&key(attachment))?;
        match (attachment.profile.ipv4, &claim.ipv4, attachment.profile.ipv6) {
            (Method::Static(address), Verdict::InUse(host), _) => Some(describe(address, host)),
            (_, _, Method::Static(address)) if claim.is_ipv6_in_use => {
                Some(describe(address, "another host"))
            }
            _ => None,
        }
    }
}

fn key(attachment: &Attachment) -> (usize, String, String) {
    (attachment.index, attachment.device.clone(), attachment.basis())
}

fn verdict(arping_output: &str) -> Verdict {
    match arping_output.split_once("reply from") {
        Some((_, rest)) => Verdict::InUse(rest.split(['[', ']']).nth(1).unwrap_or("another host").into()),
        None => Verdict::Free,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_reply_to_a_probe_is_a_conflict() {
        let (head, reply) =
            ("ARPING 192.0.2.7 from 0.0.0.0 eth0\n", "Unicast reply from 192.0.2.7 [2:0:0:0:0:a] 1ms");
        assert_eq!(verdict(&format!("{head}{reply}\n")), Verdict::InUse("2:0:0:0:0:a".into()));
        assert_eq!(
            verdict(&format!("{head}Sent 3 probe(s) (0 broadcast(s))\nReceived 0 response(s)")),
            Verdict::Free
        );
    }
}
