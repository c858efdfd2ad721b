//! Formats the log dirs of a new node, and tells whether those outside its folder are still its own.
//!
//! With an override of `log.dirs` or `metadata.log.dir`, several folders can name the same directories: a
//! copy of the folder does, and so does an old folder after a new cluster has reused them. Such a node's
//! folder has a file with the cluster id on the first line, followed by the folder's canonical path.

use super::local::FILE;
use crate::format::{FormatArgs, Plan, bootstrap};
use crate::os;
use crate::settings::Settings;
use std::fs::{self, Permissions};
use std::io::{self, ErrorKind};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use storage::meta_properties::MetaProperties;

const IDENTITY: &str = "identity";

/// Formats no directory unless all are writable, so that the corrected command can use the others again.
pub fn format(args: &FormatArgs, settings: &Settings) -> Result<(), String> {
    let mut rng = os::rng();
    let plan = Plan::new(args, settings, &mut rng)?;
    let dirs = settings.all_dirs();
    let missing = Vec::from_iter(dirs.iter().flat_map(|dir| dir.ancestors()).filter(|dir| !dir.exists()));
    let checked = dirs.iter().try_for_each(|dir| check_writable(dir));
    let formatted = checked.and_then(|()| plan.run(&mut rng, os::wall_clock(), &mut io::sink()));
    if formatted.is_err() {
        for dir in missing {
            let _ = fs::remove_dir(dir);
        }
    }
    formatted
}

/// Lets only the owner read the metadata log, which contains the SCRAM credentials.
pub fn protect_metadata(settings: &Settings) -> Result<(), String> {
    let log = Path::new(&settings.config.node.metadata_log_dir).join(bootstrap::FOLDER);
    fs::set_permissions(&log, Permissions::from_mode(0o700)).map_err(|error| failed(&log, &error))
}

pub fn write_identity(folder: &Path, cluster_id: &str) -> Result<(), String> {
    let path = folder.canonicalize().map_err(|error| failed(folder, &error))?;
    let file = folder.join(IDENTITY);
    let bytes = [cluster_id.as_bytes(), b"\n", path.as_os_str().as_bytes()].concat();
    fs::write(&file, bytes).map_err(|error| failed(&file, &error))
}

/// Fails if the node's directories belong to another folder. A folder without the file passes.
pub fn check_identity(folder: &Path, settings: &Settings) -> Result<(), String> {
    let file = folder.join(IDENTITY);
    let bytes = match fs::read(&file) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
        read => read.map_err(|error| failed(&file, &error))?,
    };
    let mut parts = bytes.splitn(2, |byte| *byte == b'\n');
    let cluster_id = parts.next().unwrap_or_default();
    let original = parts.next().unwrap_or_default();
    let path = folder.canonicalize().map_err(|error| failed(folder, &error))?;
    if path.as_os_str().as_bytes() != original {
        return Err(format!(
            "{} was copied or moved from {}, and would use its log dirs; nothing was touched. Move it back, or \
             give it log dirs of its own in {FILE} and delete {}",
            folder.display(),
            String::from_utf8_lossy(original),
            file.display()
        ));
    }
    for dir in settings.all_dirs() {
        // The node itself reports a directory that it cannot read.
        if let Ok(Some(meta)) = MetaProperties::read(&dir)
            && meta.cluster_id.as_bytes() != cluster_id
        {
            return Err(format!(
                "{} now belongs to another cluster than {}; nothing was touched. Pass another --dir",
                dir.display(),
                folder.display()
            ));
        }
    }
    Ok(())
}

/// Creates the directory if it is missing.
fn check_writable(dir: &Path) -> Result<(), String> {
    let probe = dir.join(format!(".probe-{}", std::process::id()));
    let written = fs::create_dir_all(dir).and_then(|()| fs::write(&probe, "\n"));
    let _ = fs::remove_file(&probe);
    written.map_err(|error| format!("cannot write to {}: {error}", dir.display()))?;
    MetaProperties::read(dir).map(drop)
}

fn failed(path: &Path, error: &io::Error) -> String {
    format!("{}: {error}", path.display())
}
