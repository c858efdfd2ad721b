//! Topic patterns: Java regular expressions that must match the whole name.

use crate::failure::{ErrorKind, Exception};
use fancy_regex::Regex;
use security::pattern::from_java;

/// The `--topic` value of several scripts: comma-separated expressions, optionally in quotes.
#[derive(Debug)]
pub struct TopicPattern {
    whole: FullMatch,
}

impl TopicPattern {
    pub fn new(text: &str) -> Result<Self, Exception> {
        let text = text.trim().replace(',', "|").replace(' ', "");
        let text = text.trim_matches(['"', '\'']);
        let wrong = |_| Exception::new(ErrorKind::Runtime, format!("{text} is an invalid regex."));
        FullMatch::new(text).map(|whole| Self { whole }).map_err(wrong)
    }

    #[must_use]
    pub fn matches(&self, topic: &str) -> bool {
        self.whole.matches(topic)
    }
}

/// An expression that must match the whole text. It supports lookaround as Java does, so `(?!__).*` excludes
/// internal topics.
#[derive(Clone, Debug)]
pub struct FullMatch(Regex);

impl FullMatch {
    pub fn new(text: &str) -> Result<Self, Exception> {
        // A pattern that cannot be translated is passed on unchanged, so that the library reports the error.
        let text = &from_java(text).unwrap_or_else(|| text.to_owned());
        // The pattern is compiled alone first, so that its parentheses cannot close the enclosing group.
        let regex = Regex::new(text).and_then(|_| Regex::new(&format!("^(?:{text})$")));
        let wrong = |why: fancy_regex::Error| Exception::new(ErrorKind::PatternSyntax, why.to_string());
        regex.map(Self).map_err(wrong)
    }

    /// Exceeding the backtracking limit counts as no match. Topic names are so short that only a malicious
    /// pattern does so.
    #[must_use]
    pub fn matches(&self, text: &str) -> bool {
        self.0.is_match(text).unwrap_or(false)
    }
}

#[must_use]
pub fn is_internal(topic: &str) -> bool {
    matches!(topic, "__consumer_offsets" | "__transaction_state" | "__share_group_state")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quoted_section_of_a_java_pattern_matches_literally() {
        let pattern = FullMatch::new(r"\Qmy.topic\E-\d\\Q?").unwrap();
        assert!(pattern.matches(r"my.topic-1\Q") && !pattern.matches(r"my_topic-1\Q"));
    }

    #[test]
    fn topic_pattern_list_matches_only_whole_names() {
        let pattern = TopicPattern::new("'one, tw.*'").unwrap();
        assert!(pattern.matches("one") && pattern.matches("two"));
        assert!(!pattern.matches("ones") && !pattern.matches("atwo"));
        assert!(TopicPattern::new("(").is_err());
        assert!(TopicPattern::new("foo)|(bar").is_err());
        let pattern = TopicPattern::new("(?!__).*").unwrap();
        assert!(pattern.matches("one") && !pattern.matches("__consumer_offsets"));
    }

    #[test]
    fn character_classes_are_read_as_in_java() {
        for class in [r"[\w-.]+", r"[\p{Alnum}-_.]+", r"[a-z\d-_.]+", r"[\w.-]+", r"\p{Lower}+-\P{Digit}.\d"]
        {
            let pattern = FullMatch::new(class).unwrap();
            assert!(pattern.matches("my-t.1") && !pattern.matches("my t.1"), "{class}");
        }
    }
}
