//! Tells a topic from an earlier one of the same name, by its id.
//!
//! Invariant: a request that names a topic id is rejected if the topic of that name has another.

use super::context::Context;
use crate::call::{Call, Failure};
use kafka_client::cluster::Topic;
use serde::Deserialize;

pub const RECREATED: &str = "The topic was deleted and created again. Load the page again.";

/// The fields of a change that name its topic.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Target {
    #[serde(alias = "topic")]
    name: Option<String>,
    topic_id: Option<String>,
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
    if !matches!(call.segments()[..], ["topics" | "records", _]) {
        return Ok(());
    }
    match Target::deserialize(&call.body) {
        Ok(Target { name: Some(name), topic_id: Some(id) }) => topic(context, &name, Some(&id)).map(drop),
        Ok(_) => Ok(()),
        Err(_) => {
            Err(Failure::invalid("The request must name one topic, and its name and id must be strings."))
        }
    }
}
