//! What the encoders of all formats share: their result, why JSON does not fit a schema, and their limits.
//!
//! Invariant: every recursion of an encoder passes through [`Effort::nested`], and every loop spends.

use crate::tree::Node;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use std::fmt;

/// The member that names a value's type, as in Protobuf's `Any`.
pub const TYPE_KEY: &str = "@type";
/// In bytes: those written, and `STEP_COST` for each value that is visited.
const BUDGET: usize = 32 << 20;
pub const STEP_COST: usize = 16;
/// A level of JSON can take several: a union and its branch, or a reference and its target.
const DEPTH_MAX: usize = 400;

/// A payload for [`crate::Framing::write`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Encoded {
    pub type_name: Option<String>,
    /// Protobuf's message indexes, which stay with the schema id.
    pub indexes: Vec<u8>,
    pub body: Vec<u8>,
}

/// Why a JSON value does not fit its type. It is displayed as a clause.
#[derive(Debug)]
pub struct Misfit {
    /// The innermost name is first.
    path: Vec<String>,
    cause: String,
}

pub type Fit<T = ()> = Result<T, Misfit>;

/// What an encoder may still spend. Trying the branches of nested unions takes exponential time.
pub struct Effort {
    budget: usize,
    depth_left: usize,
}

impl Misfit {
    pub fn new(cause: impl fmt::Display) -> Self {
        Self { path: Vec::new(), cause: format!("{cause:.400}") }
    }

    pub fn expected(what: &str) -> Self {
        Self::new(format!("expected {what}"))
    }

    pub fn within(mut self, name: impl fmt::Display) -> Self {
        self.path.push(format!("{name:.100}"));
        self
    }
}

impl fmt::Display for Misfit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let path = Vec::from_iter(self.path.iter().rev().map(String::as_str)).join(".");
        if path.is_empty() { f.write_str(&self.cause) } else { write!(f, "at {path:.300}, {}", self.cause) }
    }
}

impl Default for Effort {
    fn default() -> Self {
        Self::new(BUDGET, DEPTH_MAX)
    }
}

impl Effort {
    pub fn new(budget: usize, depth_left: usize) -> Self {
        Self { budget, depth_left }
    }

    /// Once it has failed, it always does.
    pub fn spend(&mut self, cost: usize) -> Fit {
        self.budget = self.budget.saturating_sub(cost);
        if self.budget > 0 { Ok(()) } else { Err(Misfit::new("it is too large or nested too deeply")) }
    }

    /// Names are compared and quoted, and can be as long as the JSON.
    pub fn spend_on_names<'a>(&mut self, names: impl Iterator<Item = &'a String>) -> Fit {
        self.spend(names.map(|name| STEP_COST + name.len()).sum())
    }

    pub fn nested<T>(&mut self, visit: impl FnOnce(&mut Self) -> Fit<T>) -> Fit<T> {
        self.spend(if self.depth_left == 0 { usize::MAX } else { STEP_COST })?;
        self.depth_left -= 1;
        let result = visit(self);
        self.depth_left += 1;
        // A branch that failed for lack of budget might have fitted.
        self.spend(0).and(result)
    }
}

/// Whether `given` is the full name, or the name without its namespace.
pub fn is_named(full_name: &str, given: &str) -> bool {
    full_name == given || full_name.rsplit('.').next() == Some(given)
}

/// The only one of several named attempts that fits.
pub fn only_fit<'a, T>(attempts: impl Iterator<Item = (&'a str, Fit<T>)>) -> Fit<T> {
    let mut found = None;
    let mut misfits = Vec::new();
    for (name, attempt) in attempts {
        match (attempt, &found) {
            (Ok(fit), None) => found = Some((name, fit)),
            (Ok(_), Some((first, _))) => {
                return Err(Misfit::new(format!(
                    "it fits both {first} and {name}; choose one with the member \"{TYPE_KEY}\": \"{name}\""
                )));
            }
            (Err(misfit), _) if misfits.len() < 3 => misfits.push((name, misfit)),
            (Err(_), _) => {}
        }
    }
    match found {
        Some((_, fit)) => Ok(fit),
        None if misfits.len() == 1 => Err(misfits.remove(0).1),
        None => {
            let causes = Vec::from_iter(misfits.iter().map(|(name, misfit)| format!("{name}: {misfit}")));
            Err(Misfit::new(format!("it fits none of the types ({})", causes.join("; "))))
        }
    }
}

pub fn base64(node: &Node) -> Fit<Vec<u8>> {
    node.text().and_then(|text| STANDARD.decode(text).ok()).ok_or_else(|| Misfit::expected("Base64"))
}
