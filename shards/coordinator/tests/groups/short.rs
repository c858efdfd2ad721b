//! Shortens `Debug` output: error codes become names, bytes become text, and empty fields are omitted.

use protocol::ErrorCode;

pub fn short(value: &impl std::fmt::Debug) -> String {
    let text = format!("{value:?}");
    let mut out = String::new();
    let rest = Reader { text: &text }.value("", &mut out);
    assert_eq!(rest.text, "", "all is read");
    out
}

/// The fields whose lists of numbers are bytes.
const BYTES: [&str; 6] =
    ["metadata", "assignment", "subscription", "member_metadata", "member_assignment", "user_data"];

#[derive(Clone, Copy)]
struct Reader<'a> {
    text: &'a str,
}

impl<'a> Reader<'a> {
    fn skip(self, what: &str) -> Option<Self> {
        self.text.strip_prefix(what).map(|text| Self { text })
    }

    /// Reads a value, and shows it as the value of that field.
    fn value(self, field: &str, out: &mut String) -> Self {
        if let Some(list) = self.skip("[") {
            return list.list(field, out);
        }
        if self.text.starts_with('"') {
            let mut escaped = false;
            let end = self.text[1..].find(|c| {
                let is_end = c == '"' && !escaped;
                escaped = c == '\\' && !escaped;
                is_end
            });
            let end = end.expect("strings end") + 2;
            out.push_str(&self.text[1..end - 1]);
            return Self { text: &self.text[end..] };
        }
        let end = self.text.find([' ', ',', '(', ')', '}', ']']).unwrap_or(self.text.len());
        let name = &self.text[..end];
        let rest = Self { text: &self.text[end..] };
        if let Some(fields) = rest.skip(" { ") {
            return fields.fields(out);
        }
        if let Some(mut items) = rest.skip("(") {
            // Wrapper names are omitted; variant and record names are kept.
            if !["Some", "RequestId", "WriteId"].contains(&name) {
                out.push_str(name);
                out.push(' ');
            }
            loop {
                items = items.value(field, out);
                match items.skip(", ") {
                    Some(next) => items = next,
                    None => break,
                }
                out.push(' ');
            }
            return items.skip(")").expect("tuples end");
        }
        match name.parse::<i16>() {
            Ok(code) if field == "error_code" => {
                out.push_str(ErrorCode::try_from(code).expect("only known codes come out").name());
            }
            _ => out.push_str(name),
        }
        rest
    }

    fn list(mut self, field: &str, out: &mut String) -> Self {
        let mut items = Vec::new();
        while !self.text.starts_with(']') {
            let mut item = String::new();
            self = self.value("", &mut item);
            items.push(item);
            self = self.skip(", ").unwrap_or(self);
        }
        if BYTES.contains(&field) {
            let bytes = items.iter().map(|item| item.parse::<u8>().expect("bytes are numbers"));
            let bytes: Vec<_> = bytes.filter(|byte| byte.is_ascii_graphic()).collect();
            out.push_str(&String::from_utf8_lossy(&bytes));
        } else if !items.is_empty() {
            out.push_str(&format!("[{}]", items.join(", ")));
        }
        self.skip("]").expect("lists end")
    }

    fn fields(mut self, out: &mut String) -> Self {
        let mut shown = Vec::new();
        loop {
            let (field, rest) = self.text.split_once(": ").expect("fields have names");
            let mut value = String::new();
            self = Self { text: rest }.value(field, &mut value);
            let is_silent = ["", "0", "None", "NONE", "false", "-2147483648", "AAAAAAAAAAAAAAAAAAAAAA"]
                .contains(&&*value);
            if !is_silent {
                shown.push(format!("{field}={value}"));
            }
            match self.skip(", ") {
                Some(next) => self = next,
                None => break,
            }
        }
        out.push_str(&format!("({})", shown.join(" ")));
        self.skip(" }").expect("structs end")
    }
}
