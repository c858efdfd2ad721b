//! The JSON text of a saved plan.
//!
//! Its checksum covers the values and not their layout, so a file may be reformatted but not edited: the
//! moves keep the planner's rules only together.

use super::moves::name;
use super::saved::SavedPlan;
use crate::failure::{ErrorKind, Exception};
use crate::files;
use planner::{Move, Reason};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

const KIND: &str = "corelog cluster balance plan";
const VERSION: u64 = 1;

/// The file without its checksum.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct File {
    kind: String,
    version: u64,
    cluster_id: String,
    disk_limit_percent: u8,
    is_partial: bool,
    moves: Vec<SavedMove>,
    planned_for: BTreeMap<String, String>,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct SavedMove {
    topic: String,
    partition: i32,
    from: Vec<i32>,
    to: Vec<i32>,
    log_dirs: Vec<SavedDir>,
    bytes: u64,
    reason: String,
    /// -1 if the reason names none.
    reason_broker: i32,
}

#[derive(Serialize, Deserialize)]
struct SavedDir {
    broker: i32,
    path: String,
}

impl SavedPlan {
    pub fn load(path: &str) -> Result<Self, Exception> {
        let text = match files::text(path) {
            Err(error) if error.kind == ErrorKind::NoSuchFile => Err("there is no such file".to_owned()),
            text => Ok(text?),
        };
        text.and_then(|text| Self::parse(&text))
            .map_err(|why| Exception::terse(format!("Cannot use {path:?}: {why}. Nothing was changed.")))
    }

    /// Replaces an earlier plan, and no other file.
    pub fn save(&self, path: &str) -> Result<(), Exception> {
        let failure = |why: String| Exception::terse(format!("Cannot save the plan to {path:?}: {why}."));
        let has_text = std::fs::metadata(path).is_ok_and(|it| it.is_file() && it.len() > 0);
        if has_text && !files::text(path).is_ok_and(|text| text.contains(KIND)) {
            return Err(failure("the file exists, and is not a saved plan".to_owned()));
        }
        std::fs::write(path, self.to_text()).map_err(|error| failure(error.to_string()))
    }

    pub(super) fn to_text(&self) -> String {
        let file = File {
            kind: KIND.to_owned(),
            version: VERSION,
            cluster_id: self.cluster_id.clone(),
            disk_limit_percent: self.disk_percent_max,
            is_partial: self.is_partial,
            moves: self.moves.iter().map(encode_move).collect(),
            planned_for: self.basis.clone(),
        };
        let mut root = serde_json::to_value(file).expect("its map has strings as keys");
        root["checksum"] = checksum(root.clone()).into();
        format!("{root:#}\n")
    }

    pub(super) fn parse(text: &str) -> Result<Self, String> {
        if text.trim().is_empty() {
            return Err("the file is empty".to_owned());
        }
        let mut root: Value =
            serde_json::from_str(text).map_err(|error| format!("it is not valid JSON: {error}"))?;
        // These are checked before the rest is decoded, since another version may have another shape.
        if root["kind"] != KIND && root["plannedFor"].is_null() {
            return Err("it was not written by `corelog cluster balance --save-plan`".to_owned());
        }
        if root["version"] != VERSION {
            return Err(format!("it has version {}, and this release reads {VERSION}", root["version"]));
        }
        let stated = root.as_object_mut().and_then(|fields| fields.remove("checksum"));
        let plan = decode(&root).filter(|_| stated.is_some_and(|stated| stated == checksum(root.clone())));
        plan.ok_or_else(|| {
            "it was edited after it was saved. Save a new plan, or make moves of your own with `corelog \
             reassign-partitions`"
                .to_owned()
        })
    }
}

fn checksum(mut root: Value) -> String {
    root.sort_all_objects();
    format!("crc32c:{:08x}", protocol::crc::crc32c(root.to_string().as_bytes()))
}

fn encode_move(planned: &Move) -> SavedMove {
    let dirs = planned.dirs.iter().map(|(broker, path)| SavedDir { broker: *broker, path: path.clone() });
    SavedMove {
        topic: planned.topic.clone(),
        partition: planned.partition,
        from: planned.from.clone(),
        to: planned.to.clone(),
        log_dirs: dirs.collect(),
        bytes: planned.bytes,
        reason: planned.reason.name().to_owned(),
        reason_broker: planned.reason.broker().unwrap_or(-1),
    }
}

fn decode(root: &Value) -> Option<SavedPlan> {
    let file = File::deserialize(root).ok()?;
    let moves: Vec<Move> = file.moves.into_iter().map(decode_move).collect::<Option<_>>()?;
    if BTreeSet::from_iter(moves.iter().map(name)).len() < moves.len() || file.disk_limit_percent > 100 {
        return None;
    }
    Some(SavedPlan {
        cluster_id: file.cluster_id,
        disk_percent_max: file.disk_limit_percent,
        moves,
        is_partial: file.is_partial,
        basis: file.planned_for,
    })
}

fn decode_move(saved: SavedMove) -> Option<Move> {
    let planned = Move {
        topic: saved.topic,
        partition: saved.partition,
        from: saved.from,
        to: saved.to,
        dirs: saved.log_dirs.into_iter().map(|dir| (dir.broker, dir.path)).collect(),
        bytes: saved.bytes,
        reason: Reason::from_name(&saved.reason, saved.reason_broker)?,
    };
    let is_valid = planned.to.len() == planned.from.len()
        && BTreeSet::from_iter(&planned.to).len() == planned.to.len()
        && planned.dirs.iter().all(|(id, _)| planned.to.contains(id));
    is_valid.then_some(planned)
}
