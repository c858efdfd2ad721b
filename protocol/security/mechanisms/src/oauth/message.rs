//! The client's first OAUTHBEARER message: `n,[a=ID],^Aauth=Bearer TOKEN^A[key=value^A]...^A`.

const SEPARATOR: char = '\u{1}';

#[derive(PartialEq, Eq)]
pub struct Initial<'a> {
    pub authorization_id: Option<String>,
    pub token: &'a str,
    /// The SASL extensions (KIP-342). None of Corelog's callback handlers uses them.
    pub extensions: Vec<(&'a str, &'a str)>,
}

impl<'a> Initial<'a> {
    #[must_use]
    pub fn parse(bytes: &'a [u8]) -> Option<Self> {
        let (id, pairs) = str::from_utf8(bytes).ok()?.strip_prefix("n,")?.split_once(',')?;
        let authorization_id = match id {
            "" => None,
            id => Some(id.strip_prefix("a=")?.replace("=2C", ",").replace("=3D", "=")),
        };
        let mut token = None;
        let mut extensions = Vec::new();
        for pair in pairs.strip_prefix(SEPARATOR)?.strip_suffix("\u{1}\u{1}")?.split(SEPARATOR) {
            match pair.split_once('=')? {
                ("auth", value) if token.is_none() => {
                    let (_, rest) =
                        value.split_once(' ').filter(|(it, _)| it.eq_ignore_ascii_case("bearer"))?;
                    token = Some(rest.trim_start_matches(' '));
                }
                (key, value) if is_extension(key, value) => extensions.push((key, value)),
                _ => return None,
            }
        }
        Some(Self { authorization_id, token: token.filter(|token| is_token(token))?, extensions })
    }

    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let escape = |id: &String| format!("a={}", id.replace('=', "=3D").replace(',', "=2C"));
        let id = self.authorization_id.as_ref().map_or_default(escape);
        let pairs: String =
            self.extensions.iter().map(|(key, value)| format!("{key}={value}{SEPARATOR}")).collect();
        format!("n,{id},{SEPARATOR}auth=Bearer {}{SEPARATOR}{pairs}{SEPARATOR}", self.token).into_bytes()
    }
}

/// Whether `text` is a `b64token` of RFC 6750, and so is safe in an HTTP header.
pub(super) fn is_token(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-._~+/=".contains(&byte))
}

pub(super) fn is_extension(key: &str, value: &str) -> bool {
    let is_key = !key.is_empty() && key != "auth" && key.bytes().all(|byte| byte.is_ascii_alphabetic());
    is_key
        && !value.is_empty()
        && value.bytes().all(|byte| byte.is_ascii_graphic() || b" \t\r\n".contains(&byte))
}
