//! Reads the arguments of a command, and words its usage errors. It knows no command: each passes its help
//! text, whose `Usage:` line has its name.

/// Ends the program before a command runs.
#[derive(Debug, PartialEq)]
pub enum Exit {
    Help(String),
    Version,
    /// An invalid command line; the exit code is 1.
    Error(String),
}

/// Yields the words of a command line. An option's value is attached as `--name=value`, or is the next word.
pub struct Reader<'a> {
    help: &'static str,
    word: &'a str,
    rest: std::slice::Iter<'a, String>,
}

impl<'a> Reader<'a> {
    pub fn new(help: &'static str, words: &'a [String]) -> Self {
        Self { help, word: "", rest: words.iter() }
    }

    /// The current word without an attached value.
    pub fn name(&self) -> &'a str {
        name(self.word)
    }

    pub fn is_bare(&self) -> bool {
        !self.word.contains('=')
    }

    pub fn maybe_value(&mut self) -> Option<&'a str> {
        self.word.split_once('=').map(|(_, value)| value).or_else(|| self.rest.next().map(String::as_str))
    }

    /// The value of the current option, which must not be empty.
    pub fn value(&mut self) -> Result<String, Exit> {
        let value = self.maybe_value().filter(|value| !value.is_empty());
        value.map(str::to_owned).ok_or_else(|| self.invalid("needs a value"))
    }

    /// For the options that Kafka's scripts share: the value may be empty, and the error has no usage lines.
    pub fn script_value(&mut self) -> Result<String, Exit> {
        Ok(self.maybe_value().ok_or_else(|| format!("corelog: {} needs a value", self.name()))?.to_owned())
    }

    /// Rejects the current option. `why` continues a sentence that starts with its name.
    pub fn invalid(&self, why: &str) -> Exit {
        self.error(&format!("{} {why}", self.name()))
    }

    pub fn unexpected(&self) -> Exit {
        unexpected(self.help, self.word).into()
    }

    pub fn error(&self, mistake: &str) -> Exit {
        usage_error(self.help, mistake).into()
    }
}

impl<'a> Iterator for Reader<'a> {
    type Item = &'a str;

    fn next(&mut self) -> Option<&'a str> {
        self.word = self.rest.next()?;
        Some(self.word)
    }
}

impl From<String> for Exit {
    fn from(error: String) -> Self {
        Self::Error(error)
    }
}

pub fn name(word: &str) -> &str {
    word.split_once('=').map_or(word, |(name, _)| name)
}

pub fn is_help(word: &str) -> bool {
    matches!(word, "--help" | "-h")
}

/// Exits with `help` if any of the words asks for it.
pub fn check_help(help: &str, words: &[String]) -> Result<(), Exit> {
    if words.iter().any(|word| is_help(word)) { Err(Exit::Help(help.into())) } else { Ok(()) }
}

/// The command that a help text is of: the lower-case words after `Usage: corelog`.
pub fn command_of(help: &str) -> &str {
    let line = usage(help).lines().next().and_then(|line| line.strip_prefix("Usage: corelog "));
    let line = line.expect("a help text has a usage line");
    let is_name =
        |word: &&str| !word.starts_with('-') && word.chars().all(|c| c.is_ascii_lowercase() || c == '-');
    &line[..line.split(' ').take_while(is_name).map(|word| word.len() + 1).sum::<usize>() - 1]
}

/// Formats a usage error, followed by the command's usage lines.
pub fn usage_error(help: &str, mistake: &str) -> String {
    let command = command_of(help);
    format!("corelog {command}: {mistake}\n\n{}\nRun `corelog help {command}` for details.", usage(help))
}

/// Rejects an argument, and suggests the nearest option that the help names.
pub fn unexpected(help: &str, arg: &str) -> String {
    let words = help.split([' ', '\n', '[', ']', ',', '`']);
    let options = words.filter(|word| arg.starts_with('-') && word.starts_with('-') && word.len() > 2);
    usage_error(help, &format!("unexpected argument '{arg}'{}", suggestion(name(arg), options)))
}

/// The end of a sentence that suggests the nearest of `known`; empty if none is close.
pub fn suggestion<'a>(word: &str, known: impl IntoIterator<Item = &'a str>) -> String {
    let nearest = kafka_client::warning::nearest(word, known);
    nearest.map_or_default(|name| format!(". Did you mean '{name}'?"))
}

fn usage(help: &str) -> &str {
    help.split("\n\n").find(|part| part.starts_with("Usage:")).unwrap_or_default().trim_end()
}

#[cfg(test)]
pub mod tests {
    use super::Exit;

    pub fn words(line: &str) -> Vec<String> {
        line.split(' ').map(str::to_owned).collect()
    }

    pub fn error<T: std::fmt::Debug>(parsed: Result<T, Exit>) -> String {
        let Err(Exit::Error(error)) = parsed else { panic!("not rejected: {parsed:?}") };
        error
    }
}
