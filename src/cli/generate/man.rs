//! Renders help texts as man pages.

use super::rows;
use crate::cli::help;
use std::fmt::Write as _;

/// The file name and text of every page.
pub fn pages() -> Vec<(String, String)> {
    let own = help::commands().map(|(name, text)| (name, text.to_owned()));
    let mut commands: Vec<(&str, String)> = own.collect();
    for tool in tools::help::all() {
        // `cluster` is both a command of ours and one of Kafka's tools. Its page has both texts.
        match commands.iter_mut().find(|(name, _)| *name == tool.name) {
            Some((_, text)) => *text += &format!("\n{}", tools::help::text(tool)),
            None => commands.push((tool.name, tools::help::text(tool))),
        }
    }
    let title = |command: &str| format!("corelog-{}", command.replace(' ', "-"));
    let all: Vec<String> = commands.iter().map(|(name, _)| title(name)).collect();
    let mut pages = vec![page("corelog", &help::overview(), &all)];
    pages.extend(commands.iter().map(|(name, text)| page(&title(name), text, &["corelog".to_owned()])));
    pages
}

fn page(title: &str, help: &str, related: &[String]) -> (String, String) {
    let mut paragraphs = help.split("\n\n").map(str::trim_end);
    let summary = paragraphs.next().unwrap_or_default().replace('\n', " ");
    let mut synopsis = String::new();
    let mut description = String::new();
    let mut sections = String::new();
    for paragraph in paragraphs {
        let (first, rest) = paragraph.split_once('\n').unwrap_or((paragraph, ""));
        let command = first
            .split_once(": ")
            .filter(|(name, _)| name.bytes().all(|b| b == b'-' || b.is_ascii_lowercase()));
        if let Some(usage) = paragraph.strip_prefix("Usage:") {
            synopsis.extend(usage.lines().map(|line| format!("{}\n.br\n", escape(line.trim()))));
        } else if let Some(codes) = paragraph.strip_prefix("Exit code: ") {
            let _ = writeln!(sections, ".SH EXIT STATUS\n{}", escape(codes));
        } else if let Some((name, text)) = command {
            let _ = write!(sections, ".SS {}\n{}\n{}", escape(name), escape(text), list(rest));
        } else if let Some(heading) = first.strip_suffix(':').filter(|_| rest.starts_with("  ")) {
            let _ = writeln!(sections, ".SH {}", escape(&heading.to_uppercase()));
            if heading.starts_with("Example") {
                sections.extend(rest.lines().map(|line| format!(".PP\n{}\n", escape(line.trim()))));
            } else if rows(rest).iter().any(|(_, description)| description.contains("  ")) {
                let _ = writeln!(sections, ".nf\n{}\n.fi", escape(rest));
            } else {
                sections += &list(rest);
            }
        } else {
            let _ = writeln!(description, ".PP\n{}", escape(paragraph));
        }
    }
    let related: Vec<String> = related.iter().map(|name| format!("\\fB{}\\fR(1)", escape(name))).collect();
    let name = escape(title);
    let summary = escape(summary.trim_end_matches('.'));
    let version = env!("CARGO_PKG_VERSION");
    let text = format!(
        ".TH {} 1 \"\" \"Corelog {version}\" \"Corelog Manual\"\n.nh\n.ad l\n.SH NAME\n{name} \\- {summary}\n\
         .SH SYNOPSIS\n{synopsis}.SH DESCRIPTION\n{summary}.\n{description}{sections}.SH SEE ALSO\n{}\n",
        escape(&title.to_uppercase()),
        related.join(",\n"),
    );
    (format!("{title}.1"), text)
}

fn list(paragraph: &str) -> String {
    let item = |(term, text): (&str, String)| format!(".TP\n\\fB{}\\fR\n{}\n", escape(term), escape(&text));
    rows(paragraph).into_iter().map(item).collect()
}

/// Escapes text so that roff neither interprets it as formatting commands nor changes its punctuation. Also
/// allows line breaks after the commas of long JSON.
fn escape(text: &str) -> String {
    let pairs = [
        ("\\", "\\e"),
        ("-", "\\-"),
        ("'", "\\(aq"),
        ("`", "\\(ga"),
        ("\"", "\\(dq"),
        (",\\(dq", ",\\:\\(dq"),
    ];
    let text = pairs.iter().fold(text.to_owned(), |text, (from, to)| text.replace(from, to));
    let lines =
        text.lines().map(|line| if line.starts_with('.') { format!("\\&{line}") } else { line.to_owned() });
    lines.collect::<Vec<_>>().join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_word_of_a_commands_help_is_on_its_page() {
        let pages = pages();
        let own = help::commands().map(|(name, text)| (format!("-{name}"), text.to_owned()));
        let tools = tools::help::all().map(|tool| (format!("-{}", tool.name), tools::help::text(tool)));
        for (name, text) in own.chain(tools).chain([(String::new(), help::overview())]) {
            let file = format!("corelog{}.1", name.replace(' ', "-"));
            let page = pages.iter().find(|(name, _)| *name == file).expect(&file).1.to_lowercase();
            let text = text.replace("Usage:", "").replace("Exit code:", "").to_lowercase();
            for word in text.split_whitespace().map(|word| word.trim_matches([':', '.'])) {
                assert!(page.contains(&escape(word)), "{file}: {word}");
            }
        }
    }

    #[test]
    fn help_text_cannot_become_a_roff_request() {
        assert_eq!(escape(".so x\n'a' \\n --b"), "\\&.so x\n\\(aqa\\(aq \\en \\-\\-b");
    }
}
