//! Describes, alters and lists the configs of topics, brokers, groups and client metrics.

use super::batches::{ByName, Entries, only};
use super::entry_result;
use crate::cluster::{Cluster, Route, checked};
use crate::failure::Exception;
use protocol::client::describe_configs::{DescribeConfigsRequest, DescribeConfigsResource};
use protocol::client::incremental_alter_configs::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
};
use protocol::client::list_config_resources::ListConfigResourcesRequest;
use std::collections::BTreeMap;

/// The config resource type.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[repr(i8)]
pub enum Resource {
    Topic = 2,
    Broker = 4,
    BrokerLogger = 8,
    ClientMetrics = 16,
    Group = 32,
}

/// One config as a broker describes it.
#[derive(Clone, Debug, PartialEq)]
pub struct Entry {
    pub name: String,
    /// `None` if the config is sensitive or unset.
    pub value: Option<String>,
    pub source: i8,
    pub is_sensitive: bool,
    pub synonyms: Vec<(String, Option<String>, i8)>,
}

/// Sources of configs, by their number on the wire.
pub const SOURCES: [&str; 10] = [
    "UNKNOWN",
    "DYNAMIC_TOPIC_CONFIG",
    "DYNAMIC_BROKER_CONFIG",
    "DYNAMIC_DEFAULT_BROKER_CONFIG",
    "STATIC_BROKER_CONFIG",
    "DEFAULT_CONFIG",
    "DYNAMIC_BROKER_LOGGER_CONFIG",
    "DYNAMIC_CLIENT_METRICS_CONFIG",
    "DYNAMIC_GROUP_CONFIG",
    "UNKNOWN",
];

/// The number of `DEFAULT_CONFIG`.
pub const DEFAULT: i8 = 5;

/// The operation of IncrementalAlterConfigs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(i8)]
pub enum Op {
    Set = 0,
    Delete = 1,
    Append = 2,
    Subtract = 3,
}

/// A broker's configs and loggers are routed to that broker, and other resources to any broker.
fn at(resource: Resource, name: &str) -> Route<'static> {
    match (resource, name.parse()) {
        (Resource::Broker | Resource::BrokerLogger, Ok(id)) => Route::Broker(id),
        _ => Route::Any,
    }
}

/// A key, its operation and its value.
pub type Change = (String, Op, Option<String>);

/// These configs of each resource, or all of them.
pub fn describe(
    connection: &mut client::Connection,
    resource: Resource,
    names: &[&str],
    keys: Option<&[&str]>,
    with_synonyms: bool,
) -> Result<Entries<Vec<Entry>>, client::Error> {
    let resources = names.iter().map(|&name| DescribeConfigsResource {
        resource_type: resource as i8,
        resource_name: name.into(),
        configuration_keys: keys.map(|keys| keys.iter().map(|&key| key.into()).collect()),
    });
    let request = DescribeConfigsRequest {
        resources: resources.collect(),
        include_synonyms: with_synonyms,
        include_documentation: false,
    };
    let owned = |text: &Option<std::borrow::Cow<'_, str>>| text.as_deref().map(str::to_owned);
    let results = connection.call_highest(&request)?.results.into_iter().map(|result| {
        let entries = result.configs.iter().map(|config| Entry {
            name: config.name.to_string(),
            value: owned(&config.value),
            source: config.config_source,
            is_sensitive: config.is_sensitive,
            synonyms: config
                .synonyms
                .iter()
                .map(|synonym| (synonym.name.to_string(), owned(&synonym.value), synonym.source))
                .collect(),
        });
        let checked = entry_result(result.error_code, result.error_message.as_deref());
        (result.resource_name.to_string(), checked.map(|it| it.map(|()| entries.collect())))
    });
    Ok(results.collect())
}

impl Cluster {
    /// All configs of one resource, in the broker's order.
    pub fn describe_configs(
        &mut self,
        resource: Resource,
        name: &str,
        with_synonyms: bool,
    ) -> Result<Vec<Entry>, Exception> {
        only(self.call_for_each("describeConfigs", at(resource, name), &[name], |connection, names| {
            describe(connection, resource, names, None, with_synonyms)
        }))
    }

    /// Like `describe_configs`, for resources that any broker describes.
    pub fn describe_configs_of_each(
        &mut self,
        resource: Resource,
        names: &[impl AsRef<str>],
        with_synonyms: bool,
    ) -> ByName<Vec<Entry>> {
        self.call_for_each("describeConfigs", Route::Any, names, |connection, names| {
            describe(connection, resource, names, None, with_synonyms)
        })
    }

    /// Alters the configs of one resource atomically.
    pub fn alter_configs(
        &mut self,
        resource: Resource,
        name: &str,
        changes: &[Change],
    ) -> Result<(), Exception> {
        // Controllers do not forward requests, and the active controller stores every broker's configs. Only
        // log levels are local to a node.
        let at = match resource {
            Resource::Broker if self.uses_controllers() => Route::Controller,
            _ => at(resource, name),
        };
        only(self.alter_configs_at(at, resource, &[name], |_| changes))
    }

    /// Alters the configs of each topic atomically.
    pub fn alter_topic_configs(&mut self, changes: &BTreeMap<&str, Vec<Change>>) -> ByName<()> {
        self.alter_configs_at(Route::Any, Resource::Topic, &Vec::from_iter(changes.keys()), |name| {
            &changes[name]
        })
    }

    fn alter_configs_at<'c>(
        &mut self,
        at: Route<'_>,
        resource: Resource,
        names: &[impl AsRef<str>],
        changes: impl Fn(&str) -> &'c [Change],
    ) -> ByName<()> {
        let change = |(name, op, value): &'c Change| AlterableConfig {
            name: name.as_str().into(),
            config_operation: *op as i8,
            value: value.as_deref().map(Into::into),
        };
        self.call_for_each("incrementalAlterConfigs", at, names, |connection, names| {
            let resources = names.iter().map(|&name| AlterConfigsResource {
                resource_type: resource as i8,
                resource_name: name.into(),
                configs: changes(name).iter().map(change).collect(),
            });
            let request =
                IncrementalAlterConfigsRequest { resources: resources.collect(), validate_only: false };
            let results = connection.call_highest(&request)?.responses.into_iter();
            Ok(results
                .map(|it| {
                    (it.resource_name.to_string(), entry_result(it.error_code, it.error_message.as_deref()))
                })
                .collect())
        })
    }

    /// Lists the names of the config resources of one type.
    pub fn config_resources(&mut self, resource: Resource) -> Result<Vec<String>, Exception> {
        self.call("listConfigResources", Route::Any, |connection| {
            // Version 0 lists only client metrics, and has no resource type field.
            let version = connection.version(protocol::ApiKey::ListConfigResources, i16::MAX)?;
            let resource_types = if version == 0 { Vec::new() } else { vec![resource as i8] };
            let response = connection.call(&ListConfigResourcesRequest { resource_types }, version)?;
            checked(response.error_code, None)?;
            Ok(response.config_resources.iter().map(|row| row.resource_name.to_string()).collect())
        })
    }
}
