//! The failures of parts of a response, which the page shows in place.

use crate::api::lists::{Warning, WarningKind};
use crate::call::{Failure, Kind};

/// A list of failures without duplicates.
#[derive(Clone, Debug, Default)]
pub struct Warnings(Vec<Failure>);

const COUNT_MAX: usize = 20;

impl Warnings {
    /// `missing` says what the response lacks, as a sentence without its full stop.
    pub fn add(&mut self, missing: &str, failure: &Failure) {
        let failure = Failure { message: format!("{missing}. {}", failure.message), ..failure.clone() };
        if self.0.len() < COUNT_MAX && !self.0.contains(&failure) {
            self.0.push(failure);
        }
    }

    pub fn ok<T>(&mut self, missing: &str, result: Result<T, Failure>) -> Option<T> {
        result.map_err(|failure| self.add(missing, &failure)).ok()
    }

    pub fn extend(&mut self, other: &Self) {
        self.0.extend(other.0.iter().cloned());
    }

    pub fn first(&self) -> Option<&Failure> {
        self.0.first()
    }

    pub fn list(&self) -> Vec<Warning> {
        self.0.iter().map(Warning::from).collect()
    }
}

impl From<&Failure> for Warning {
    fn from(failure: &Failure) -> Self {
        let kind = match (failure.kind, failure.kafka.as_deref()) {
            (_, Some("UnsupportedVersionException" | "SecurityDisabledException")) => {
                WarningKind::Unsupported
            }
            (Kind::Denied, _) => WarningKind::Denied,
            (Kind::NotFound, _) => WarningKind::NotFound,
            (Kind::Invalid, _) => WarningKind::Invalid,
            _ => WarningKind::Unavailable,
        };
        Self { kind, message: failure.message.clone() }
    }
}

/// Checks the error code of one entry in a response.
pub fn checked(code: i16, message: Option<&str>) -> Result<(), Failure> {
    if code == 0 { Ok(()) } else { Err(Failure::of_code(code, message)) }
}
