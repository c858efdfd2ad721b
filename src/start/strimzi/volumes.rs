//! Prepares a pod's volumes: formats the new ones, and brings the metadata log to `metadata.log.dir`.
//!
//! Unlike Strimzi's script, this keeps `quorum-state`: without it a controller could vote twice in an epoch.
//!
//! Invariant: a directory that holds partitions is never formatted.

use super::fields::STORAGE;
use super::{Pod, metadata_log};
use crate::format::{FormatArgs, Plan};
use crate::settings::Settings;
use crate::start::container;
use crate::{log, os};
use std::path::{Path, PathBuf};
use storage::meta_properties::{FILE, MetaProperties};

pub fn prepare(pod: &Pod, settings: &Settings) -> Result<(), String> {
    let node = &settings.config.node;
    let cluster_id = pod.value("cluster.id")?;
    let mut formatted = Vec::new();
    let mut new = Vec::new();
    for dir in settings.all_dirs() {
        match MetaProperties::read(&dir) {
            Ok(Some(meta)) => {
                meta.verify(&dir, &cluster_id, node.id)
                    .map_err(|why| format!("status.clusterId, {STORAGE}: {why}"))?;
                formatted.push(dir);
            }
            Ok(None) if container::holds_partitions(&dir) => {
                let dir = dir.display();
                return Err(format!("{STORAGE}: {dir} holds partitions but no {FILE}; it was not formatted"));
            }
            Ok(None) => new.push(dir),
            // The node reports a directory that it cannot read, and may be able to run without it.
            Err(_) => {}
        }
    }
    if !new.is_empty() {
        format(pod, settings, cluster_id, &new)?;
    }
    let target = Path::new(&node.metadata_log_dir);
    // A voter of a dynamic quorum is known by its directory id, which a move would change.
    let may_move = !node.is_controller || !node.voters.is_empty();
    if may_move && formatted.iter().chain(&new).any(|dir| dir == target) {
        metadata_log::maybe_move(&formatted, target).map_err(|error| {
            format!("{STORAGE}: cannot move the metadata log to {}: {error}", target.display())
        })?;
    }
    Ok(())
}

fn format(pod: &Pod, settings: &Settings, cluster_id: String, new: &[PathBuf]) -> Result<(), String> {
    let release_version = Some(pod.value("metadata.version")?);
    let args =
        FormatArgs { cluster_id, release_version, is_ignoring_formatted: true, ..FormatArgs::default() };
    let mut rng = os::rng();
    let plan =
        Plan::new(&args, settings, &mut rng).map_err(|why| format!("spec.kafka.metadataVersion: {why}"))?;
    plan.run(&mut rng, os::wall_clock(), &mut std::io::sink()).map_err(|why| {
        let hint = "see fsGroup in spec.kafka.template.pod.securityContext";
        format!("{STORAGE}: {why}. User {} must be able to write the volume; {hint}", os::user_id())
    })?;
    for dir in new {
        log::info("formatted a new log dir", &[("dir", &dir.display()), ("cluster", &args.cluster_id)]);
    }
    Ok(())
}
