//! Configures and deletes a group of any type.

use super::{configs, confirm, name};
use crate::api::lists::Empty;
use crate::call::{Call, Failure};
use crate::kafka::context::Context;
use crate::kafka::groups::listing;
use kafka_client::admin::configs::Resource;

pub fn configure(call: &Call, context: &mut Context<'_>) -> Result<Empty, Failure> {
    let id = name(&call.body, "group")?;
    let configs = configs::parse(&call.body)?;
    configs::alter(context, Resource::Group, id, &configs).map(|()| Empty {})
}

pub fn delete(call: &Call, context: &mut Context<'_>) -> Result<Empty, Failure> {
    let id = name(&call.body, "group")?;
    confirm(&call.body, "group's id", id)?;
    let group = listing::find(&context.brokers()?, &*context.topics()?, id)?;
    if !group.is_empty() {
        let state = group.state;
        return Err(Failure::conflict(format!(
            "The group is {state}. Stop its members before you delete it."
        )));
    }
    context.cluster().delete_group(id)?;
    Ok(Empty {})
}
