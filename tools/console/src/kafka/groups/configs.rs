//! A group's configs. The broker returns those of all group types.

use crate::call::{Call, Failure};
use crate::kafka::context::{Context, check_name};
use crate::kafka::topics::config;
use kafka_client::admin::configs::Resource;
use serde_json::{Value, json};

pub fn get(call: &Call, context: &mut Context<'_>) -> Result<Value, Failure> {
    let id = call.required("id")?;
    check_name("group id", id)?;
    let configs = context.cluster().describe_configs(Resource::Group, id, false)?;
    Ok(json!({"configs": configs.iter().map(config).collect::<Value>()}))
}
