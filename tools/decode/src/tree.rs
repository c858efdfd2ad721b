//! JSON as a tree in which numbers keep their digits and members their order. `serde_json::Value` keeps
//! neither, and stops at 128 levels. `serde_json` checks the syntax and reads the strings.

use serde_core::de::IgnoredAny;

#[derive(Clone, Debug)]
pub enum Node {
    Null,
    Bool(bool),
    Number(String),
    Text(String),
    Array(Vec<Node>),
    Object(Vec<(String, Node)>),
}

/// The unread part of valid JSON.
struct Tokens<'a>(&'a str);

impl Node {
    /// The error is a clause.
    pub fn parse(text: &str, depth_max: usize) -> Result<Self, String> {
        serde_json::from_str::<IgnoredAny>(text).map_err(|error| format!("it is not JSON ({error})"))?;
        Tokens(text).node(depth_max)
    }

    /// Of members with the same name, the last one.
    pub fn get(&self, name: &str) -> Option<&Self> {
        let Self::Object(members) = self else { return None };
        members.iter().rfind(|(key, _)| key == name).map(|(_, member)| member)
    }

    pub fn text(&self) -> Option<&str> {
        if let Self::Text(text) = self { Some(text) } else { None }
    }

    pub fn items(&self) -> Option<&[Self]> {
        if let Self::Array(items) = self { Some(items) } else { None }
    }

    pub fn members(&self) -> Option<&[(String, Self)]> {
        if let Self::Object(members) = self { Some(members) } else { None }
    }

    pub fn integer<T: std::str::FromStr>(&self) -> Option<T> {
        if let Self::Number(digits) = self { digits.parse().ok() } else { None }
    }

    /// A number within the type's range, or one of the strings that stand for NaN and the infinities.
    pub fn float<T: std::str::FromStr + Into<f64> + Copy>(&self) -> Option<T> {
        match self {
            Self::Number(digits) => digits.parse().ok().filter(|it: &T| (*it).into().is_finite()),
            Self::Text(text) if matches!(&**text, "NaN" | "Infinity" | "-Infinity") => text.parse().ok(),
            _ => None,
        }
    }

    pub fn size_bytes(&self) -> usize {
        let held = match self {
            Self::Null | Self::Bool(_) => 0,
            Self::Number(text) | Self::Text(text) => text.len(),
            Self::Array(items) => items.iter().map(Self::size_bytes).sum(),
            Self::Object(members) => {
                members.iter().map(|(name, it)| size_of::<String>() + name.len() + it.size_bytes()).sum()
            }
        };
        size_of::<Self>() + held
    }
}

impl Tokens<'_> {
    fn node(&mut self, depth_left: usize) -> Result<Node, String> {
        if self.skip('{') {
            let mut members = Vec::new();
            let depth_left = deeper(depth_left)?;
            while !self.skip('}') {
                members.push((self.string()?, self.node(depth_left)?));
            }
            return Ok(Node::Object(members));
        }
        if self.skip('[') {
            let mut items = Vec::new();
            let depth_left = deeper(depth_left)?;
            while !self.skip(']') {
                items.push(self.node(depth_left)?);
            }
            return Ok(Node::Array(items));
        }
        if self.0.starts_with('"') {
            return self.string().map(Node::Text);
        }
        let size = self.0.find([',', ']', '}']).unwrap_or(self.0.len());
        let (word, rest) = self.0.split_at(size);
        self.0 = rest;
        Ok(match word.trim_end() {
            "null" => Node::Null,
            "true" => Node::Bool(true),
            "false" => Node::Bool(false),
            digits => Node::Number(digits.to_owned()),
        })
    }

    /// Moves to the next token, and past it if it is `bracket`.
    fn skip(&mut self, bracket: char) -> bool {
        self.0 = self.0.trim_start_matches([' ', '\t', '\r', '\n', ',', ':']);
        self.0.strip_prefix(bracket).inspect(|rest| self.0 = rest).is_some()
    }

    fn string(&mut self) -> Result<String, String> {
        let mut strings = serde_json::Deserializer::from_str(self.0).into_iter::<String>();
        let text = strings.next().and_then(Result::ok).ok_or("a string has half of a surrogate pair")?;
        self.0 = &self.0[strings.byte_offset()..];
        Ok(text)
    }
}

fn deeper(depth_left: usize) -> Result<usize, &'static str> {
    depth_left.checked_sub(1).ok_or("it is nested too deeply")
}
