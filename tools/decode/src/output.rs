//! Writes compact JSON, and enforces the limits of decoding.
//!
//! Invariants:
//! - every loop of a decoder writes or calls `charge`, so the budget bounds time as well as memory;
//! - every recursion of a decoder passes through `nested`, which bounds the stack.

use crate::internal::json::push_quoted;
use crate::{Error, TYPE_KEY, numbers};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use std::fmt::{Display, Write};

/// Protobuf's own limit. It is below that of `serde_json`, so callers can parse the output.
pub const DEPTH_MAX: usize = 100;
pub const BUDGET_MAX: usize = 16 << 20;
/// A small record gets a small budget, so that a batch of them cannot cost `BUDGET_MAX` each.
const BUDGET_MIN: usize = 64 << 10;
const BUDGET_PER_BYTE: usize = 256;

pub type Outcome = Result<(), Error>;

pub struct Output {
    pub text: String,
    /// The name of the outermost type, if it has one.
    pub type_name: Option<String>,
    /// A value's type could not be told from its plain JSON.
    pub is_ambiguous: bool,
    writes_labels: bool,
    /// The bound on `text`, less what was charged.
    budget: usize,
    depth: usize,
}

impl Output {
    /// Returns what `write` writes for `payload`.
    pub fn collect(payload: &[u8], write: impl FnOnce(&mut Self) -> Outcome) -> Result<String, Error> {
        Self::fill(payload, false, write).map(|out| out.text)
    }

    pub fn fill(
        payload: &[u8],
        writes_labels: bool,
        write: impl FnOnce(&mut Self) -> Outcome,
    ) -> Result<Self, Error> {
        if payload.len() > BUDGET_MAX {
            return Err(Error::TooLarge);
        }
        let budget = (BUDGET_MIN + payload.len() * BUDGET_PER_BYTE).min(BUDGET_MAX);
        let mut out = Self {
            text: String::new(),
            type_name: None,
            is_ambiguous: false,
            writes_labels,
            budget,
            depth: 0,
        };
        write(&mut out)?;
        Ok(out)
    }

    /// Notes that the next value is ambiguous, and returns whether to write it with [`Self::labelled`].
    pub fn wants_label(&mut self) -> bool {
        self.is_ambiguous = true;
        self.writes_labels
    }

    /// An object whose first member names its type.
    pub fn labelled(&mut self, name: &str, members: impl FnOnce(&mut Self) -> Outcome) -> Outcome {
        self.object(|out| {
            out.key(TYPE_KEY)?;
            out.string(name)?;
            members(out)
        })
    }

    /// Accounts for work that writes nothing, in bytes.
    pub fn charge(&mut self, cost: usize) -> Outcome {
        self.budget = self.budget.saturating_sub(cost);
        if self.text.len() < self.budget { Ok(()) } else { Err(Error::TooLarge) }
    }

    pub fn object(&mut self, members: impl FnOnce(&mut Self) -> Outcome) -> Outcome {
        self.nested(['{', '}'], members)
    }

    pub fn array(&mut self, items: impl FnOnce(&mut Self) -> Outcome) -> Outcome {
        self.nested(['[', ']'], items)
    }

    pub fn key(&mut self, name: &str) -> Outcome {
        self.string(name)?;
        self.text.push(':');
        Ok(())
    }

    /// Writes a number, a boolean or null.
    pub fn literal(&mut self, value: impl Display) -> Outcome {
        self.separate();
        let _ = write!(self.text, "{value}");
        self.charge(0)
    }

    pub fn string(&mut self, text: &str) -> Outcome {
        // The escape of a control character adds up to five bytes.
        if text.len() + 5 * text.bytes().filter(|byte| *byte < b' ').count() > self.budget {
            return Err(Error::TooLarge);
        }
        self.separate();
        push_quoted(&mut self.text, text);
        self.charge(0)
    }

    pub fn base64(&mut self, bytes: &[u8]) -> Outcome {
        self.string(&STANDARD.encode(bytes))
    }

    /// JSON has no NaN or infinity, so those are strings.
    pub fn double(&mut self, value: f64) -> Outcome {
        let text = numbers::double(value);
        if value.is_finite() { self.literal(text) } else { self.string(&text) }
    }

    pub fn float(&mut self, value: f32) -> Outcome {
        if value.is_finite() { self.literal(numbers::float(value)) } else { self.double(value.into()) }
    }

    fn nested(&mut self, [open, close]: [char; 2], content: impl FnOnce(&mut Self) -> Outcome) -> Outcome {
        if self.depth == DEPTH_MAX {
            return Err(Error::TooDeep);
        }
        self.separate();
        self.text.push(open);
        self.depth += 1;
        content(self)?;
        self.depth -= 1;
        self.text.push(close);
        self.charge(0)
    }

    fn separate(&mut self) {
        if !matches!(self.text.as_bytes().last(), None | Some(b'{' | b'[' | b':')) {
            self.text.push(',');
        }
    }
}
