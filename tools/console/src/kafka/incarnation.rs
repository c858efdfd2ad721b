//! Tells a topic from an earlier one of the same name, by its id.
//!
//! Invariant: a request that names a topic id is rejected if the topic of that name has another.

use super::context::Context;
use crate::api::field::{self, Field};
use crate::call::{Call, Failure};
use kafka_client::cluster::Topic;
use serde::Deserialize;

pub const RECREATED: &str = "The topic was deleted and created again. Load the page again.";

/// The fields of a change that name its topic.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Target {
    name: Field<String>,
    topic: Field<String>,
    topic_id: Field<String>,
}

/// The topic of this name, if it has this id or none is given.
pub fn topic(context: &mut Context<'_>, name: &str, id: Option<&str>) -> Result<Topic, Failure> {
    let topic = context.topic(name)?;
    if id.is_some_and(|id| id != topic.id.to_string()) {
        return Err(Failure::conflict(RECREATED));
    }
    Ok(topic)
}

/// Checks the `topicId` of a change to a topic, or of a record for it.
pub fn check_change(call: &Call, context: &mut Context<'_>) -> Result<(), Failure> {
    let target: Target = field::read(&call.body);
    let name = match call.segments()[..] {
        ["topics", _] => target.name,
        ["records", _] => target.topic,
        _ => return Ok(()),
    };
    match (name.valid(), target.topic_id.optional("topicId", "a string")?) {
        (Some(name), Some(id)) => topic(context, &name, Some(&id)).map(drop),
        _ => Ok(()),
    }
}
