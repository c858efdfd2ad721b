//! `sasl.kerberos.principal.to.local.rules`: from a Kerberos principal to a user name.
//!
//! A rule is `DEFAULT` or `RULE:[n:format](match)s/from/to/g/L`, where everything after the square brackets
//! is optional. The first matching rule applies.

use fancy_regex::Regex;
use security::pattern::from_java;

pub struct Rules {
    /// `None` stands for the rule `DEFAULT`.
    rules: Vec<Option<Rule>>,
    default_realm: Option<String>,
}

struct Rule {
    components_count: usize,
    /// `$0` is the realm, `$1` and `$2` are the components.
    format: String,
    filter: Option<Regex>,
    /// The pattern, its replacement, and how many matches are replaced: 0 for all.
    substitution: Option<(Regex, String, usize)>,
    change_case: fn(&str) -> String,
}

impl Rules {
    pub fn parse(text: &str, default_realm: Option<String>) -> Result<Self, String> {
        let rule = |text: &str| match text {
            "DEFAULT" => Ok(None),
            _ => Rule::parse(text).map(Some).ok_or_else(|| format!("invalid rule {text}")),
        };
        let rules = text.split(',').map(str::trim).filter(|text| !text.is_empty()).map(rule);
        Ok(Self { rules: rules.collect::<Result<_, _>>()?, default_realm })
    }

    pub fn apply(&self, principal: &str) -> Result<String, String> {
        let failure = |cause: &str| format!("{cause} {principal:.200}");
        let (name, realm) = principal.split_once('@').unwrap_or((principal, ""));
        let parts: Vec<&str> = [realm].into_iter().chain(name.split('/')).collect();
        // Principals with a backslash are rejected too: it escapes a separator, and Kafka's rules cannot
        // distinguish an escaped separator from a real one.
        if parts.len() > 3 || realm.is_empty() || realm.contains(['@', '/']) || principal.contains('\\') {
            return Err(failure("malformed Kerberos principal"));
        }
        for rule in &self.rules {
            let user = match rule {
                None => (self.default_realm.as_deref() == Some(realm)).then(|| parts[1].to_owned()),
                Some(rule) => {
                    rule.apply(&parts).map_err(|_| failure("a principal.to.local rule is too complex for"))?
                }
            };
            match user {
                Some(user) if user.is_empty() || user.contains(['/', '@']) => {
                    return Err(failure("a principal.to.local rule gives no simple name for"));
                }
                Some(user) => return Ok(user),
                None => {}
            }
        }
        Err(failure("no rule of sasl.kerberos.principal.to.local.rules matches"))
    }
}

impl Rule {
    fn parse(text: &str) -> Option<Self> {
        let (count, rest) = text.strip_prefix("RULE:[")?.split_once(':')?;
        let (format, mut rest) = rest.split_once(']')?;
        let components_count: usize = count.parse().ok()?;
        expand(format, &vec![""; components_count.min(9) + 1])?;
        let mut filter = None;
        let mut substitution = None;
        if let Some(tail) = rest.strip_prefix('(') {
            let (pattern, tail) = tail.split_once(')')?;
            filter = Some(Regex::new(&format!("^(?:{})$", from_java(pattern)?)).ok()?);
            rest = tail;
        }
        if let Some(tail) = rest.strip_prefix("s/") {
            let (from, tail) = tail.split_once('/')?;
            let (to, tail) = tail.split_once('/')?;
            let from = Regex::new(&from_java(from)?).ok()?;
            let to = replacement(to, from.captures_len())?;
            rest = tail.trim_prefix('g');
            substitution = Some((from, to, usize::from(!tail.starts_with('g'))));
        }
        let change_case = match rest.trim_prefix('/') {
            "" => str::to_owned,
            "L" => str::to_lowercase,
            "U" => str::to_uppercase,
            _ => return None,
        };
        Some(Self { components_count, format: format.to_owned(), filter, substitution, change_case })
    }

    fn apply(&self, parts: &[&str]) -> Result<Option<String>, Box<fancy_regex::Error>> {
        let Some(mut name) = expand(&self.format, parts).filter(|_| parts.len() - 1 == self.components_count)
        else {
            return Ok(None);
        };
        if let Some(filter) = &self.filter
            && !filter.is_match(name.as_str())?
        {
            return Ok(None);
        }
        if let Some((from, to, limit)) = &self.substitution {
            name = from.try_replacen(&name, *limit, to.as_str())?.into_owned();
        }
        Ok(Some((self.change_case)(&name)))
    }
}

/// Replaces each `$n` by `parts[n]`.
fn expand(format: &str, parts: &[&str]) -> Option<String> {
    let mut pieces = format.split('$');
    let mut out = pieces.next()?.to_owned();
    for piece in pieces {
        let (number, rest) = piece.split_at(piece.bytes().take_while(u8::is_ascii_digit).count());
        out.extend([*parts.get(number.parse::<usize>().ok()?)?, rest]);
    }
    Some(out)
}

/// Translates Java's replacement syntax, in which `$1x` is group 1 and a backslash escapes.
fn replacement(java: &str, groups_count: usize) -> Option<String> {
    let mut out = String::new();
    let mut chars = java.chars().peekable();
    while let Some(c) = chars.next() {
        match c {
            '\\' => out += &chars.next()?.to_string().replace('$', "$$"),
            '$' if chars.peek() == Some(&'{') => out.push('$'),
            '$' => {
                let mut group =
                    Some(chars.next()?.to_digit(10)? as usize).filter(|group| *group < groups_count)?;
                while let Some(longer) =
                    chars.peek().and_then(|c| c.to_digit(10)).map(|digit| group * 10 + digit as usize)
                    && longer < groups_count
                {
                    group = longer;
                    chars.next();
                }
                out += &format!("${{{group}}}");
            }
            _ => out.push(c),
        }
    }
    Some(out)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn map(rules: &str, principal: &str) -> Result<String, String> {
        Rules::parse(rules, Some("A.ORG".into()))?.apply(principal)
    }

    #[test]
    fn the_first_matching_principal_to_local_rule_gives_the_user_name() {
        for (rules, principal, user) in [
            ("DEFAULT", "app@A.ORG", Some("app")),
            ("DEFAULT", "app/host@A.ORG", Some("app")),
            ("DEFAULT", "app@B.ORG", None),
            ("DEFAULT", "a/b/c@A.ORG", None),
            ("DEFAULT", r"admin\/x@A.ORG", None),
            ("DEFAULT", r"admin\@A.ORG@B.ORG", None),
            (r"RULE:[1:$1@$0](.*@B\.ORG)s/@.*//,DEFAULT", "app@B.ORG", Some("app")),
            (r"RULE:[1:$1@$0](.*@B\.ORG)s/@.*//,DEFAULT", "app@B.ORG.EVIL", None),
            ("RULE:[1:$1](App.*)s/App-(.*)/$1x/g/L", "App-One@B.ORG", Some("onex")),
            ("RULE:[2:$1_$2]/U, DEFAULT", "a/b@A.ORG", Some("A_B")),
            (r"RULE:[1:$1](\w+)/L", "\u{212a}afka@A.ORG", None),
            ("RULE:[2:$1_$2]/U, DEFAULT", "a@A.ORG", Some("a")),
            ("RULE:[1:$1]s/a/b/", "aa@A.ORG", Some("ba")),
            ("RULE:[1:$1]s/a/b/g", "aa@A.ORG", Some("bb")),
            (r"RULE:[1:$1]s/(a)/\$$12/U", "a@A.ORG", Some("$A2")),
            ("RULE:[1:$1@$0],DEFAULT", "a@A.ORG", None),
        ] {
            assert_eq!(map(rules, principal).ok().as_deref(), user, "{rules} {principal}");
        }
    }

    #[test]
    fn an_invalid_principal_to_local_rule_is_named_in_the_error() {
        for rule in
            ["default", "RULE:[1:$2]", "RULE:[x:$1]", "RULE:[1:$1](", "RULE:[1:$1]s/a/$1/", "RULE:[1:$1]/X"]
        {
            assert_eq!(map(rule, "a@A.ORG"), Err(format!("invalid rule {rule}")));
        }
    }

    #[test]
    fn random_rules_give_a_simple_name_or_an_error() {
        let pieces = [
            "(", ")", "(.*)", "s/", "/", "s/(.)/", "$1", "$0", "$", "\\", "g", "L", "@", "é", ",DEFAULT",
            "{", "a",
        ];
        let mut rng = protocol::Rng::new(1);
        let mut mapped = 0;
        for _ in 0..3000 {
            let mut text = |count| {
                (0..rng.below(count))
                    .map(|_| pieces[rng.below(pieces.len() as u64) as usize])
                    .collect::<String>()
            };
            if let Ok(user) =
                map(&format!("RULE:[1:$1{}]{}", text(3), text(5)), &format!("a{}@A.ORG", text(3)))
            {
                assert!(!user.is_empty() && !user.contains(['/', '@']));
                mapped += 1;
            }
        }
        assert!(mapped > 100, "{mapped}");
    }
}
