//! `corelog start --from-env`: a node that is configured the way the container images of Apache, Confluent
//! and Bitnami configure Kafka, and that formats its log dirs on the first start.
//!
//! Later sources win: defaults, a mounted `server.properties`, variables, `--override`.
//!
//! Invariants:
//! - a start needs to write nothing outside the log dirs, so the root file system may be read-only;
//! - no note or error quotes a password.

mod defaults;
mod files;
pub mod image;
mod secrets;
mod storage;
#[cfg(test)]
mod tests;
mod variables;
mod zookeeper;

pub use files::exec_with;
pub use storage::holds_partitions;

use crate::admin::java;
use crate::args::{Exit, Reader};
use crate::log::Level;
use crate::node::{development, signal};
use crate::output;
use crate::settings::environment::Note;
use crate::settings::{self, Settings};
use crate::start::{self, StartOptions};
use metadata::config::error::Subject;
use metadata::config::{Props, properties};
use std::collections::BTreeMap;
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

/// Corelog's own path. A container that mounts it starts as `corelog start FILE` does: without variables or
/// formatting.
const OWN_FILE: &str = "/etc/corelog/server.properties";
/// The base directory for relative paths in [`OWN_FILE`].
const OWN_HOME: &str = "/var/lib/corelog";
const APACHE_FILE: &str = "/mnt/shared/config/server.properties";
const BITNAMI_CONFIG_DIRS: [&str; 2] = ["/bitnami/kafka/config", "/opt/bitnami/kafka/config"];

#[derive(Debug, Default, PartialEq)]
pub struct Args {
    /// A config file to use instead of the mounted one.
    file: Option<String>,
    /// `--save`: write the settings there and start nothing.
    save: Option<String>,
    pub options: StartOptions,
}

/// The settings under construction.
#[derive(Default)]
struct Draft {
    /// The root of the images' well-known paths; `/` except in tests.
    root: PathBuf,
    /// The node's working directory; empty for that of this process.
    dir: PathBuf,
    /// The variables that have not been used yet.
    variables: BTreeMap<String, String>,
    props: Props,
    /// The variable that each key came from.
    origins: BTreeMap<String, String>,
    is_bitnami: bool,
    format: storage::Format,
    notes: Vec<Note>,
}

/// Parses the arguments of `start`, which include `--from-env`.
pub fn parse(words: &[String]) -> Result<Args, Exit> {
    let mut reader = Reader::new(start::HELP, words);
    let mut args = Args::default();
    while let Some(word) = reader.next() {
        match word {
            "--help" | "-h" => return Err(Exit::Help(start::HELP.into())),
            "--from-env" => {}
            _ if reader.name() == "--save" => args.save = Some(reader.script_value()?),
            _ if args.options.read(&mut reader)? => {}
            _ if args.file.is_none() && !word.starts_with('-') => args.file = Some(word.to_owned()),
            _ => return Err(reader.error(&format!("unexpected argument '{word}' with --from-env"))),
        }
    }
    Ok(args)
}

/// Prepares the node and runs it. Returns the exit code.
pub fn run(mut args: Args) -> u8 {
    if !args.uses_own_file()
        && let Err(why) = files::maybe_exec_with_java_options()
    {
        return start::run(Err(why), &args.options);
    }
    if let Some(path) = &args.save {
        let saved = save(Draft::of_process(), &args, path);
        return saved
            .map_err(|why| output::print_error(&format!("corelog: {}", output::visible(&why))))
            .map_or(1, |()| 0);
    }
    if args.uses_own_file() {
        if is_in("/") || is_in_images_home() {
            let _ = std::env::set_current_dir(OWN_HOME);
        }
        let settings = settings::load(OWN_FILE, &args.options.overrides);
        return start::run(settings.and_then(|it| storage::check_owner(&it).map(|()| it)), &args.options);
    }
    let draft = Draft::of_process();
    args.options.log_level = args.options.log_level.or(variables::log_level(&draft.variables));
    start::run(prepare(draft, &args), &args.options)
}

/// The settings of a running node, from its arguments, its working directory and the text of its
/// `/proc/PID/environ`.
pub fn load(args: &Args, dir: &Path, environ: &str) -> Result<Settings, String> {
    if args.uses_own_file() {
        return settings::load(OWN_FILE, &args.options.overrides);
    }
    let pairs = environ.split('\0').filter_map(|pair| pair.split_once('='));
    let variables = pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
    Draft { root: "/".into(), dir: dir.to_owned(), variables, ..Draft::default() }.resolve(args)
}

/// The settings and the working directory that the image's command would have with this process's variables.
pub fn load_default() -> Result<(Settings, PathBuf), String> {
    let args = Args::default();
    if args.uses_own_file() {
        return Ok((settings::load(OWN_FILE, &[])?, OWN_HOME.into()));
    }
    let mut draft = Draft::of_process();
    let settings = draft.resolve(&args)?;
    Ok((settings, if draft.needs_root() { "/".into() } else { PathBuf::new() }))
}

/// Prepares a node in development mode. In the image, its relative log dir may be a volume in `/`.
pub fn prepare_development(overrides: &[(String, String)]) -> Result<Settings, String> {
    let mut draft = Draft::of_process();
    draft.props.insert("log.dirs".to_owned(), development::LOG_DIR.to_owned());
    draft.props.extend(overrides.iter().cloned());
    draft.maybe_enter_root()?;
    development::prepare(overrides)
}

fn is_in(dir: &str) -> bool {
    std::env::current_dir().is_ok_and(|current| current == Path::new(dir))
}

/// A host may have a directory of that name too.
fn is_in_images_home() -> bool {
    image::is_inside() && is_in(image::HOME)
}

fn prepare(mut draft: Draft, args: &Args) -> Result<Settings, String> {
    let mut settings = draft.resolve(args)?;
    draft.maybe_enter_root()?;
    // The check of GSSAPI starts a thread, which must not take the signals. This thread still does, since
    // formatting can hang on a volume or a DNS lookup.
    let check = || {
        signal::block();
        settings.check_supported().map(drop)
    };
    // A startup with rejected settings must not persist the cluster id and the SCRAM users.
    std::thread::scope(|scope| scope.spawn(check).join()).expect("the check does not panic")?;
    storage::maybe_format(&mut draft, &settings)?;
    settings.container_notes = Some(draft.notes);
    Ok(settings)
}

fn save(mut draft: Draft, args: &Args, path: &str) -> Result<(), String> {
    draft.resolve(args)?;
    let text: String = draft.props.iter().map(|(key, value)| properties::line(key, value)).collect();
    let file = std::fs::File::options().write(true).create(true).truncate(true).mode(0o600).open(path);
    file.and_then(|mut file| file.write_all(text.as_bytes())).map_err(|error| format!("{path}: {error}"))
}

impl Args {
    fn uses_own_file(&self) -> bool {
        self.file.is_none() && Path::new(OWN_FILE).exists()
    }
}

impl Draft {
    fn of_process() -> Draft {
        let text = |text: std::ffi::OsString| text.to_string_lossy().into_owned();
        Draft {
            root: "/".into(),
            variables: std::env::vars_os().map(|(name, value)| (text(name), text(value))).collect(),
            ..Draft::default()
        }
    }

    fn resolve(&mut self, args: &Args) -> Result<Settings, String> {
        variables::check_encoding(&self.variables)?;
        let java_options = java::options::Options::read(&self.variables, true);
        let bitnami_file = self.bitnami_file("server.properties");
        self.is_bitnami =
            bitnami_file.is_some() || self.variables.keys().any(|name| name.starts_with(variables::BITNAMI));
        let apache_file = Some(self.path(APACHE_FILE)).filter(|file| file.exists());
        let file = args.file.as_ref().map(|file| self.dir.join(file)).or(apache_file).or(bitnami_file);
        let source = file.as_ref().map_or("the environment".to_owned(), |file| file.display().to_string());
        let text = file.map(std::fs::read).transpose().map_err(|error| format!("{source}: {error}"))?;
        let text = text.unwrap_or_default();
        let entries = properties::parse(&text).map_err(|error| format!("{source}: {error}"))?;
        self.props = properties::into_props(entries.clone());

        self.format = storage::Format::take(self);
        files::expand(self)?;
        let secrets = secrets::Variables::take(self);
        variables::apply(self)?;
        let overrides = &args.options.overrides;
        for (key, value) in overrides {
            self.origins.remove(key);
            self.props.insert(key.clone(), value.clone());
        }
        zookeeper::maybe_convert(self)?;
        defaults::apply(self);
        secrets.apply(self)?;

        let mut settings = settings::from_props(self.props.clone(), &[], Some(&source)).map_err(|error| {
            let is_of_key = |c: char| c.is_ascii_alphanumeric() || "._-".contains(c);
            let keys = error.message.split(|c| !is_of_key(c)).map(|word| word.trim_end_matches('.'));
            let is_advertised = error.subject == Subject::AdvertisedEndpoint;
            let keys = keys
                .map(|key| if is_advertised && key == "listeners" { "advertised.listeners" } else { key });
            let mut names: Vec<&str> = keys.filter_map(|key| self.origins.get(key)).map(|it| &**it).collect();
            names.sort_unstable();
            names.dedup();
            if names.is_empty() {
                settings::located(&source, &text, &entries, overrides, &error)
            } else {
                format!("{}: {error}", names.join(", "))
            }
        })?;
        settings.entries = entries;
        settings.java.options = java_options;
        Ok(settings)
    }

    fn needs_root(&self) -> bool {
        is_in_images_home() && image::names_paths_in_root(&self.props, &self.root, &self.path(image::HOME))
    }

    fn maybe_enter_root(&self) -> Result<(), String> {
        if self.needs_root() {
            std::env::set_current_dir("/").map_err(|error| format!("/: {error}"))?;
        }
        Ok(())
    }

    fn path(&self, absolute: &str) -> PathBuf {
        self.root.join(absolute.trim_start_matches('/'))
    }

    fn bitnami_file(&self, name: &str) -> Option<PathBuf> {
        BITNAMI_CONFIG_DIRS.iter().map(|dir| self.path(dir).join(name)).find(|file| file.exists())
    }

    /// Removes a variable, so that it does not become a key. An empty one counts as unset.
    fn take(&mut self, name: &str) -> Option<String> {
        self.variables.remove(name).filter(|value| !value.is_empty())
    }

    /// An empty value counts as unset.
    fn get(&self, key: &str) -> Option<&str> {
        self.props.get(key).map(|value| value.trim()).filter(|value| !value.is_empty())
    }

    fn list(&self, key: &str) -> Vec<String> {
        let items = self.get(key).unwrap_or_default().split(',').map(str::trim);
        items.filter(|item| !item.is_empty()).map(str::to_owned).collect()
    }

    fn set_default(&mut self, key: &str, value: impl Into<String>) {
        if self.get(key).is_none() {
            self.props.insert(key.to_owned(), value.into());
        }
    }

    /// The listeners that the node opens or connects to, each with its security protocol, in upper case.
    fn protocols(&self) -> BTreeMap<String, String> {
        let map = self.list("listener.security.protocol.map");
        let names = self.list("listeners").into_iter().chain(self.list("controller.listener.names"));
        let with_protocol = |listener: String| {
            let name = listener.split(':').next().unwrap_or_default().to_uppercase();
            let mut pairs = map.iter().filter_map(|pair| pair.split_once(':'));
            let mapped = pairs.find(|(known, _)| known.trim().eq_ignore_ascii_case(&name));
            let protocol = mapped.map_or(name.clone(), |(_, protocol)| protocol.trim().to_uppercase());
            (name, protocol)
        };
        names.map(with_protocol).collect()
    }

    fn note(&mut self, level: Level, message: &'static str, fields: &[(&'static str, &str)]) {
        let fields = fields.iter().map(|(name, value)| (*name, (*value).to_owned())).collect();
        self.notes.push(Note { is_warning: level <= Level::Warn, message, fields });
    }

    fn note_no_effect(&mut self, level: Level, variable: &str, hint: &str) {
        self.note(level, "environment variable has no effect", &[("variable", variable), ("hint", hint)]);
    }
}
