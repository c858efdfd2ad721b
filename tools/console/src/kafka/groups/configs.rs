//! A group's configs. The broker returns those of all group types.

use crate::api::groups::GroupConfigs;
use crate::call::{Call, Failure};
use crate::kafka::context::{Context, check_name};
use crate::kafka::topics::config;
use kafka_client::admin::configs::Resource;

pub fn get(call: &Call, context: &mut Context<'_>) -> Result<GroupConfigs, Failure> {
    let id = call.required("id")?;
    check_name("group id", id)?;
    let configs = context.cluster().describe_configs(Resource::Group, id, false)?;
    Ok(GroupConfigs { configs: configs.iter().map(config).collect() })
}
