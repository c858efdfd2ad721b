//! A replacement in Java's syntax: `$1` and `${name}` stand for groups, and a backslash escapes.

use fancy_regex::Regex;

/// What a group is taken to capture.
const GROUP_SIZE: usize = 64;

pub enum Template {
    /// Texts, each followed by a group or by nothing.
    Parts(Vec<(String, Option<usize>)>),
    Invalid,
}

impl Template {
    pub fn parse(text: &str, regex: Option<&Regex>) -> Result<Self, String> {
        let groups_count = regex.map_or(0, Regex::captures_len);
        let mut parts = Vec::new();
        let mut literal = String::new();
        let mut chars = text.chars();
        while let Some(c) = chars.next() {
            match c {
                '\\' => literal.push(chars.next().ok_or("a replacement ends with a backslash")?),
                '$' => {
                    let rest = chars.as_str();
                    let found = match rest.strip_prefix('{').and_then(|rest| rest.split_once('}')) {
                        Some((name, _)) => regex
                            .and_then(|regex| regex.capture_names().position(|it| it == Some(name)))
                            .map(|group| (group, name.len() + 2)),
                        // As many digits count as name a group.
                        None => (1..=rest.bytes().take_while(u8::is_ascii_digit).count().min(9))
                            .filter_map(|size| Some((rest[..size].parse().ok()?, size)))
                            .rfind(|(group, _)| *group < groups_count),
                    };
                    let (group, size) =
                        found.ok_or_else(|| format!("${rest:.20} is no group of the pattern"))?;
                    parts.push((std::mem::take(&mut literal), Some(group)));
                    chars = rest[size..].chars();
                }
                c => literal.push(c),
            }
        }
        parts.push((literal, None));
        Ok(Self::Parts(parts))
    }

    /// An estimate of the expanded text's bytes.
    pub fn size(&self) -> usize {
        let Self::Parts(parts) = self else { return 0 };
        parts.iter().map(|(literal, group)| literal.len() + group.map_or(0, |_| GROUP_SIZE)).sum()
    }

    pub fn expand<'a>(&self, mut group: impl FnMut(usize) -> &'a str) -> Option<String> {
        let Self::Parts(parts) = self else { return None };
        let mut text = String::new();
        for (literal, number) in parts {
            text += literal;
            text += number.map_or("", &mut group);
        }
        Some(text)
    }
}
