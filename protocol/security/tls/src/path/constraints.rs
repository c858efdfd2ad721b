//! Name constraints (RFC 5280, 4.2.1.10) on directory names, host names, e-mail addresses, URIs and IP
//! addresses.
//!
//! As in Java, a common name that reads as a host name or an address is constrained too, unless the
//! certificate has an alternative name of that form.
//!
//! Invariant: a name that cannot be compared with a constraint of its form is rejected.

use std::mem::discriminant;
use std::net::IpAddr;

use x509_parser::asn1_rs::{Any, FromDer, Tag};
use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::GeneralName;

use super::name::Name;
use super::{NAME_CONSTRAINTS, Rejection, extension, is_self_issued};

/// Bounds the product of one certificate's names and one CA's constraints.
const COMPARISONS_MAX: usize = 1 << 16;

/// A name or the base of a subtree. Text is in lower case.
enum Form {
    Directory(Name),
    Host(String),
    Email(String),
    Uri(String),
    /// In a constraint, the mask follows the address.
    Address(Vec<u8>),
    RegisteredId(Vec<u8>),
    OtherName,
    X400Address,
    EdiParty,
}

#[derive(Default)]
struct Constraints {
    permitted: Vec<Form>,
    excluded: Vec<Form>,
}

/// Checks the certificates below a CA against the CA's name constraints. The peer's own certificate comes
/// first.
pub fn check(
    ca: &X509Certificate<'_>,
    below: &[&X509Certificate<'_>],
    covers_common_name: bool,
) -> Result<(), Rejection> {
    let Some(extension) = extension(ca, NAME_CONSTRAINTS) else { return Ok(()) };
    let constraints = Constraints::parse(extension.value)
        .ok_or(Rejection::Rule("a CA's name constraints are malformed, or have a minimum or maximum"))?;
    let count = constraints.permitted.len() + constraints.excluded.len();
    for (_, certificate) in below.iter().enumerate().filter(|(depth, it)| *depth == 0 || !is_self_issued(it))
    {
        let names = names(certificate, covers_common_name).filter(|it| it.len() * count <= COMPARISONS_MAX);
        if !names.is_some_and(|names| names.iter().all(|name| constraints.allow(name))) {
            return Err(Rejection::Rule(
                "a name in the certificate is outside the name constraints of its CA",
            ));
        }
    }
    Ok(())
}

impl Constraints {
    /// Parses the extension by hand, because x509-parser would silently drop a malformed list of subtrees,
    /// and a subtree's `minimum` and `maximum` fields.
    fn parse(der: &[u8]) -> Option<Self> {
        const MINIMUM_ZERO: &[u8] = &[0x80, 1, 0];
        let mut constraints = Self::default();
        for list in elements(Any::from_der(der).ok()?.1.data)? {
            let bases = match list.tag().0 {
                0 => &mut constraints.permitted,
                1 => &mut constraints.excluded,
                _ => return None,
            };
            for subtree in elements(list.data)? {
                let Ok(([] | MINIMUM_ZERO, base)) = GeneralName::from_der(subtree.data) else { return None };
                bases.push(Form::of(&base)?);
            }
        }
        Some(constraints)
    }

    fn allow(&self, name: &Form) -> bool {
        let has_form = |base: &&Form| discriminant(*base) == discriminant(name);
        let mut permitted = self.permitted.iter().filter(has_form).peekable();
        self.excluded.iter().filter(has_form).all(|base| name.is_within(base) == Some(false))
            && (permitted.peek().is_none() || permitted.any(|base| name.is_within(base) == Some(true)))
    }
}

impl Form {
    fn of(name: &GeneralName<'_>) -> Option<Self> {
        Some(match name {
            GeneralName::DirectoryName(name) => Self::Directory(Name::of(name)),
            GeneralName::DNSName(name) => Self::Host(name.trim_end_matches('.').to_ascii_lowercase()),
            GeneralName::RFC822Name(name) => Self::Email(name.to_ascii_lowercase()),
            GeneralName::URI(name) => Self::Uri(name.to_ascii_lowercase()),
            GeneralName::IPAddress(bytes) => Self::Address(bytes.to_vec()),
            GeneralName::RegisteredID(oid) => Self::RegisteredId(oid.as_bytes().to_vec()),
            GeneralName::OtherName(..) => Self::OtherName,
            GeneralName::X400Address(_) => Self::X400Address,
            GeneralName::EDIPartyName(_) => Self::EdiParty,
            GeneralName::Invalid(..) => return None,
        })
    }

    /// Whether this name is within the subtree `base`; `None` if the two cannot be compared.
    fn is_within(&self, base: &Self) -> Option<bool> {
        let is_on =
            |host: &str, base: &str| if base.starts_with('.') { host.ends_with(base) } else { host == base };
        Some(match (self, base) {
            (Self::Directory(name), Self::Directory(base)) => name.is_within(base),
            (Self::Host(name), Self::Host(base)) => {
                let is_below = name.strip_suffix(base.as_str()).is_some_and(|labels| labels.ends_with('.'));
                base.is_empty() || is_below || is_on(name, base)
            }
            (Self::Email(name), Self::Email(base)) => name == base || is_on(name.rsplit('@').next()?, base),
            (Self::Uri(name), Self::Uri(base)) => {
                let authority = name.split_once("://")?.1.split(['/', '?', '#']).next()?;
                is_on(authority.rsplit('@').next()?.split(':').next()?, base)
            }
            (Self::Address(name), Self::Address(base)) if base.len() == 2 * name.len() => {
                let (network, mask) = base.split_at(name.len());
                name.iter().zip(mask).map(|(byte, mask)| byte & mask).eq(network.iter().copied())
            }
            (Self::Address(name), Self::Address(base)) => name == base,
            (Self::RegisteredId(name), Self::RegisteredId(base)) if name == base => true,
            _ => return None,
        })
    }
}

/// The certificate's names that constraints apply to; `None` if any is malformed.
fn names(certificate: &X509Certificate<'_>, covers_common_name: bool) -> Option<Vec<Form>> {
    let subject = certificate.subject();
    let mut names: Vec<Form> = match certificate.subject_alternative_name().ok()? {
        Some(extension) => extension.value.general_names.iter().map(Form::of).collect::<Option<_>>()?,
        None => subject.iter_email().map(|it| Form::Email(lower_case_text(it.attr_value()))).collect(),
    };
    if subject.iter().next().is_some() {
        names.push(Form::Directory(Name::of(subject)));
    }
    if let Some(common_name) = subject.iter_common_name().last().filter(|_| covers_common_name)
        && let Some(name) = host_or_address(lower_case_text(common_name.attr_value()))
        && !names.iter().any(|known| discriminant(known) == discriminant(&name))
    {
        names.push(name);
    }
    Some(names)
}

fn host_or_address(text: String) -> Option<Form> {
    let is_label = |label: &str| {
        label.starts_with(|c| c != '-') && label.bytes().all(|c| c.is_ascii_alphanumeric() || c == b'-')
    };
    match text.parse() {
        Ok(IpAddr::V4(address)) => Some(Form::Address(address.octets().into())),
        Ok(IpAddr::V6(address)) => Some(Form::Address(address.octets().into())),
        Err(_) => text.split('.').all(is_label).then_some(Form::Host(text)),
    }
}

/// Converts a value to lower-case text. This is exact for ASCII, to which host names and e-mail addresses are
/// limited.
fn lower_case_text(value: &Any<'_>) -> String {
    let is_wide = matches!(value.tag(), Tag::BmpString | Tag::UniversalString);
    let bytes = value.data.iter().filter(|byte| !is_wide || **byte != 0);
    bytes.map(|byte| char::from(byte.to_ascii_lowercase())).collect()
}

fn elements(mut der: &[u8]) -> Option<Vec<Any<'_>>> {
    let mut elements = Vec::new();
    while !der.is_empty() {
        let (rest, element) = Any::from_der(der).ok()?;
        elements.push(element);
        der = rest;
    }
    Some(elements)
}
