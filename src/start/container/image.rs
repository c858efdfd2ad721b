//! What a process does only inside Corelog's own image: it marks a node's start for the health check, and
//! chooses the base directory of relative paths.

use metadata::config::Props;
use std::path::{Component, Path};

/// Only the image has this file.
pub const HEALTH_CHECK: &str = "/usr/bin/corelog-healthcheck";
/// The health check reads it. Engines mount an empty `/dev/shm` at each start, also on a read-only root.
const STARTED_MARKER: &str = "/dev/shm/corelog-node-started";
/// The image's working directory, which is that of Confluent's. Apache's and Bitnami's start in `/`.
pub const HOME: &str = "/home/appuser";

pub fn is_inside() -> bool {
    Path::new(HEALTH_CHECK).exists()
}

/// From now on the health check needs a node, even if this one exits and the container goes on.
pub fn maybe_mark_started() {
    if is_inside() {
        // Without the marker, the health check still finds a node that runs.
        let _ = std::fs::File::create_new(STARTED_MARKER);
    }
}

/// Whether a relative path in the settings begins with a name that is in `root` and not in `home`. Such
/// settings were written for a start in `/`, and in `home` the node would format new log dirs beside its
/// volume.
pub fn names_paths_in_root(props: &Props, root: &Path, home: &Path) -> bool {
    let is_path = |key: &str| [".dir", ".dirs", ".location"].iter().any(|suffix| key.ends_with(suffix));
    let mut paths = props.iter().filter(|(key, _)| is_path(key)).flat_map(|(_, value)| value.split(','));
    paths.any(|path| match Path::new(path.trim()).components().find(|part| *part != Component::CurDir) {
        Some(Component::Normal(name)) => root.join(name).exists() && !home.join(name).exists(),
        _ => false,
    })
}
