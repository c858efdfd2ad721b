//! Whether a certificate is for a host, by Java's rules.
//!
//! An IP address must be a subject alternative name. A host name is compared with the DNS names, or with the
//! most specific common name if there are none. A `*` matches within the leftmost label only.

use std::net::IpAddr;

use rustls::pki_types::ServerName;
use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::GeneralName;

pub fn matches(certificate: &X509Certificate<'_>, host: &ServerName<'_>, may_use_common_name: bool) -> bool {
    let Ok(extension) = certificate.subject_alternative_name() else { return false };
    let names = extension.as_ref().map_or(&[][..], |extension| &extension.value.general_names);
    match host {
        ServerName::IpAddress(address) => {
            let octets = match IpAddr::from(*address) {
                IpAddr::V4(address) => address.octets().to_vec(),
                IpAddr::V6(address) => address.octets().to_vec(),
            };
            names.iter().any(|name| matches!(name, GeneralName::IPAddress(bytes) if *bytes == octets))
        }
        ServerName::DnsName(host) => {
            let mut patterns: Vec<&str> = names
                .iter()
                .filter_map(|name| if let GeneralName::DNSName(name) = name { Some(*name) } else { None })
                .collect();
            let has_invalid = names.iter().any(|name| matches!(name, GeneralName::Invalid(..)));
            if patterns.is_empty() && may_use_common_name && !has_invalid {
                patterns.extend(
                    certificate.subject().iter_common_name().last().and_then(|name| name.as_str().ok()),
                );
            }
            patterns.iter().any(|pattern| matches_pattern(pattern, host.as_ref()))
        }
        _ => false,
    }
}

fn matches_pattern(pattern: &str, host: &str) -> bool {
    let [pattern, host] = [pattern, host].map(|name| name.trim_suffix('.').to_ascii_lowercase());
    let (Some((label_pattern, domain)), Some((label, host_domain))) =
        (pattern.split_once('.'), host.split_once('.'))
    else {
        return pattern == host;
    };
    domain == host_domain
        && match label_pattern.split_once('*') {
            Some((prefix, suffix)) => label.strip_prefix(prefix).is_some_and(|rest| rest.ends_with(suffix)),
            None => label_pattern == label,
        }
}

#[cfg(test)]
mod tests {
    use super::matches_pattern;

    #[test]
    fn a_wildcard_matches_within_the_leftmost_label() {
        for (pattern, host, is_match) in [
            ("Kafka-1.example", "kafka-1.EXAMPLE.", true),
            ("localhost", "localhost", true),
            ("*.b.example", "a.b.example", true),
            ("kafka-*.b.example", "kafka-1.b.example", true),
            ("kafka-*.b.example", "zk-1.b.example", false),
            ("ab*ba.example", "aba.example", false),
            ("*.b.example", "b.example", false),
            ("*.example", "a.b.example", false),
            ("a.*.example", "a.b.example", false),
            ("*", "localhost", false),
            ("*.", "localhost", false),
        ] {
            assert_eq!(matches_pattern(pattern, host), is_match, "{pattern} {host}");
        }
    }
}
