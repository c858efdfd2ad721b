//! The JSON text of a saved plan.
//!
//! Its checksum covers the values and not their layout, so a file may be reformatted but not edited: the
//! moves keep the planner's rules only together.

use super::moves::name;
use super::saved::SavedPlan;
use crate::failure::{ErrorKind, Exception};
use crate::files;
use planner::{Move, Reason};
use serde_json::{Value, json};
use std::collections::BTreeSet;

const KIND: &str = "corelog cluster balance plan";
const VERSION: u64 = 1;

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
        let mut root = json!({
            "kind": KIND,
            "version": VERSION,
            "clusterId": self.cluster_id,
            "diskLimitPercent": self.disk_percent_max,
            "isPartial": self.is_partial,
            "moves": self.moves.iter().map(encode_move).collect::<Value>(),
            "plannedFor": self.basis,
        });
        root["checksum"] = checksum(root.clone()).into();
        format!("{root:#}\n")
    }

    pub(super) fn parse(text: &str) -> Result<Self, String> {
        if text.trim().is_empty() {
            return Err("the file is empty".to_owned());
        }
        let mut root: Value =
            serde_json::from_str(text).map_err(|error| format!("it is not valid JSON: {error}"))?;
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

fn encode_move(planned: &Move) -> Value {
    let dirs = planned.dirs.iter().map(|(broker, path)| json!({ "broker": broker, "path": path }));
    json!({
        "topic": planned.topic,
        "partition": planned.partition,
        "from": planned.from,
        "to": planned.to,
        "logDirs": dirs.collect::<Value>(),
        "bytes": planned.bytes,
        "reason": planned.reason.name(),
        "reasonBroker": planned.reason.broker().unwrap_or(-1),
    })
}

fn decode(root: &Value) -> Option<SavedPlan> {
    let moves: Vec<Move> = each(&root["moves"], decode_move)?;
    let basis = root["plannedFor"].as_object()?.iter().map(|(key, value)| Some((key.clone(), text(value)?)));
    if BTreeSet::from_iter(moves.iter().map(name)).len() < moves.len() {
        return None;
    }
    Some(SavedPlan {
        cluster_id: text(&root["clusterId"])?,
        disk_percent_max: u8::try_from(root["diskLimitPercent"].as_u64()?).ok().filter(|it| *it <= 100)?,
        moves,
        is_partial: root["isPartial"].as_bool()?,
        basis: basis.collect::<Option<_>>()?,
    })
}

fn decode_move(row: &Value) -> Option<Move> {
    let planned = Move {
        topic: text(&row["topic"])?,
        partition: int(&row["partition"])?,
        from: each(&row["from"], int)?,
        to: each(&row["to"], int)?,
        dirs: each(&row["logDirs"], |dir| Some((int(&dir["broker"])?, text(&dir["path"])?)))?,
        bytes: row["bytes"].as_u64()?,
        reason: Reason::from_name(row["reason"].as_str()?, int(&row["reasonBroker"])?)?,
    };
    let is_valid = planned.to.len() == planned.from.len()
        && BTreeSet::from_iter(&planned.to).len() == planned.to.len()
        && planned.dirs.iter().all(|(id, _)| planned.to.contains(id));
    is_valid.then_some(planned)
}

fn each<T>(list: &Value, decode: impl Fn(&Value) -> Option<T>) -> Option<Vec<T>> {
    list.as_array()?.iter().map(decode).collect()
}

fn int(value: &Value) -> Option<i32> {
    value.as_i64()?.try_into().ok()
}

fn text(value: &Value) -> Option<String> {
    value.as_str().map(str::to_owned)
}
