//! `NAME_FILE`: a variable whose value is in a file, as in Bitnami's image. The file wins over `NAME`.
//!
//! Invariant: a variable that means something with its suffix, such as `KAFKA_TLS_TRUSTSTORE_FILE` or a key
//! that ends in `.file`, keeps that meaning.

use super::{Draft, secrets, variables};
use crate::settings::is_own_key;
use metadata::config::keys;
use std::io::Read;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Command;

pub const SUFFIX: &str = "_FILE";
const SIZE_MAX: u64 = 1 << 20;

/// Replaces each `NAME_FILE` by `NAME`. The variables for formatting are left to `storage`.
pub fn expand(draft: &mut Draft) -> Result<(), String> {
    for of_file in draft.variables.keys().cloned().collect::<Vec<_>>() {
        let Some(name) = of_file.strip_suffix(SUFFIX) else { continue };
        let is_key = names_key(name) && !names_key(&of_file);
        if !is_key && !secrets::is_variable(name) {
            continue;
        }
        let Some(path) = draft.take(&of_file) else { continue };
        let text = read(&of_file, &draft.dir.join(path))?;
        // An empty secret would turn authentication off.
        if text.trim().is_empty() && (is_key || secrets::is_node_password(name)) {
            return Err(format!("{of_file} names an empty file"));
        }
        // In a config variable a backslash starts an escape sequence. A file's text is literal, so its
        // backslashes are escaped here.
        draft.variables.insert(name.to_owned(), if is_key { text.replace('\\', "\\\\") } else { text });
    }
    Ok(())
}

/// Java options are read from the process's own environment, so the process re-executes itself with the
/// options from `_FILE` variables.
pub fn maybe_exec_with_java_options() -> Result<(), String> {
    for name in ["KAFKA_OPTS", "JAVA_TOOL_OPTIONS"] {
        let of_file = format!("{name}{SUFFIX}");
        let Some(path) = std::env::var_os(&of_file).filter(|path| !path.is_empty()) else { continue };
        exec_with(name, &read(&of_file, Path::new(&path))?, &of_file)?;
    }
    Ok(())
}

/// Re-executes this process with the variable `name` set, and without the variable that its value came from.
pub fn exec_with(name: &str, value: &str, origin: &str) -> Result<(), String> {
    let failed = |error| format!("{origin}: {error}");
    let mut command = Command::new(std::env::current_exe().map_err(failed)?);
    let mut args = std::env::args_os();
    command.arg0(args.next().unwrap_or_default()).args(args);
    Err(failed(command.env(name, value).env_remove(origin).exec()))
}

/// The text of a file that `variable` names, without its last line breaks.
pub fn read(variable: &str, path: &Path) -> Result<String, String> {
    let mut text = String::new();
    match std::fs::File::open(path).and_then(|file| file.take(SIZE_MAX + 1).read_to_string(&mut text)) {
        Ok(size) if size as u64 <= SIZE_MAX => Ok(text.trim_end_matches(['\r', '\n']).to_owned()),
        Ok(_) => Err(format!("{variable}: {} is larger than 1 MiB", path.display())),
        Err(error) => Err(format!("{variable}: {}: {error}", path.display())),
    }
}

fn names_key(variable: &str) -> bool {
    variables::key_of(variable).is_some_and(|key| match keys::listener_base(&key) {
        Some(_) => keys::broker_key(&key).is_some(),
        None => keys::is_known(&key) || is_own_key(&key),
    })
}
