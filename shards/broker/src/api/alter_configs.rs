//! IncrementalAlterConfigs, versions 0 and 1, and AlterConfigs, versions 0 to 2, on a broker.
//!
//! The broker rejects duplicate resources, null values and duplicate keys. It validates its own config, which
//! no other node knows, and sets its own log levels. It forwards the remaining resources to the controller,
//! and the response lists all resources in request order. Another broker's config is rejected. AlterConfigs
//! does not support loggers. A change of TLS, SASL or listener settings is authorized, then validated by a
//! job that loads the stores, and only then forwarded.
//!
//! Versions: IncrementalAlterConfigs 0 (KIP-339), 1 flexible; AlterConfigs 1 throttling, 2 flexible. The
//! controller authorizes all resources except brokers and loggers.

use std::borrow::Cow;

use bytes::{Bytes, BytesMut};
use metadata::config::Props;
use metadata::config::alter::{self, Change, Changes, Op};
use metadata::config::dynamic::{Layers, Scope, is_security_key};
use metadata::records::{Resource, ResourceKind};
use protocol::client::{alter_configs as legacy, incremental_alter_configs as incremental};
use protocol::enums::AclOperation;
use protocol::wire::Reader;
use protocol::{ApiKey, ErrorCode, Map};

use super::read_only::{self, Output};
use super::waiting::Wait;
use super::{Cx, Outcome, forward};
use crate::messages::client::Client;
use crate::messages::effect::Effects;
use crate::messages::job::{JobQueue, JobResult};
use crate::messages::read_only::ReadOnlyError;
use crate::messages::request_head::RequestHead;
use crate::messages::security::{SecurityChange, SecurityVerdicts};
use crate::node::{Node, loggers};

/// About the size of a resource with one config in a request.
const RESOURCE_SIZE: usize = 32;
/// The resources that only the controller validates.
const CONTROLLER_KINDS: [ResourceKind; 3] =
    [ResourceKind::TOPIC, ResourceKind::CLIENT_METRICS, ResourceKind::GROUP];

/// A resource of the request and the broker's verdict on it. `None` leaves the decision to the controller.
pub struct Row {
    kind: i8,
    name: String,
    verdict: Option<Verdict>,
}

/// A request between the broker's checks and its forwarding.
pub struct Alteration {
    rows: Vec<Row>,
    body: Bytes,
}

struct Verdict {
    code: ErrorCode,
    message: Option<String>,
}

type Rejection = (ErrorCode, String);

/// Starts either API. A large request is checked in a job, and forwarded unchanged if all of it is left to
/// the controller.
pub fn start(cx: &mut Cx<'_>, body: BytesMut) -> Outcome {
    if body.len() <= cx.node.identity.slices.inline_entries_count * RESOURCE_SIZE {
        return start_inline(cx, body.freeze());
    }
    let head = cx.head;
    forward::start_with_job(cx, body.freeze(), move |body| plain_rows(head, body).is_some())
}

pub fn start_inline(cx: &mut Cx<'_>, body: Bytes) -> Outcome {
    match cx.head.key {
        ApiKey::IncrementalAlterConfigs => start_incremental(cx, body),
        _ => start_legacy(cx, body),
    }
}

/// The resources of a request, unless the broker has a verdict on any, or has to validate it.
fn plain_rows(head: RequestHead, body: &[u8]) -> Option<Vec<Row>> {
    let reader = &mut Reader::new(body);
    let (rows, is_well_formed) = if head.key == ApiKey::IncrementalAlterConfigs {
        let resources =
            incremental::IncrementalAlterConfigsRequest::decode(reader, head.version).ok()?.resources;
        let is_well_formed =
            resources.iter().all(|it| Changes::Incremental(&changes_of(it)).check_form().is_ok());
        (rows(resources.iter().map(|it| (it.resource_type, &*it.resource_name))), is_well_formed)
    } else {
        let resources = legacy::AlterConfigsRequest::decode(reader, head.version).ok()?.resources;
        let is_well_formed = resources.iter().all(|it| Changes::Replace(&values_of(it)).check_form().is_ok());
        (rows(resources.iter().map(|it| (it.resource_type, &*it.resource_name))), is_well_formed)
    };
    let is_plain = |row: &Row| row.verdict.is_none() && CONTROLLER_KINDS.contains(&ResourceKind(row.kind));
    (is_well_formed && !rows.is_empty() && rows.iter().all(is_plain)).then_some(rows)
}

fn start_incremental(cx: &mut Cx<'_>, body: Bytes) -> Outcome {
    let version = cx.head.version;
    let Ok(request) = incremental::IncrementalAlterConfigsRequest::decode(&mut Reader::new(&body), version)
    else {
        return Outcome::MALFORMED;
    };
    let mut rows = rows(request.resources.iter().map(|r| (r.resource_type, &*r.resource_name)));
    let mut security = Vec::new();
    for (index, (row, resource)) in rows.iter_mut().zip(&request.resources).enumerate() {
        if row.verdict.is_some() {
            continue;
        }
        let changes = changes_of(resource);
        row.verdict = if ResourceKind(row.kind) == ResourceKind::BROKER_LOGGER {
            let may = cx.client.allows_cluster(cx.node, AclOperation::AlterConfigs);
            Some(Verdict::of(match may {
                true => alter_loggers(cx.node, &row.name, &changes, request.validate_only, cx.effects),
                false => Err((ErrorCode::ClusterAuthorizationFailed, String::new())),
            }))
        } else {
            check(cx.node, cx.client, row, Changes::Incremental(&changes), request.validate_only)
                .map(|change| security.extend(change.map(|change| (index, change))))
                .err()
                .map(Verdict::from)
        };
    }
    validate_security(cx, Alteration { rows, body }, security)
}

/// Handles an IncrementalAlterConfigs for loggers alone on a controller listener. Loggers are local to a
/// node, so this need not be the active controller.
pub fn of_controller_loggers<'a>(
    node: &mut Node,
    client: &Client,
    (version, body): (i16, &'a [u8]),
    effects: &mut Effects,
) -> Option<incremental::IncrementalAlterConfigsResponse<'a>> {
    let request =
        incremental::IncrementalAlterConfigsRequest::decode(&mut Reader::new(body), version).ok()?;
    let [resource] = &request.resources[..] else { return None };
    if ResourceKind(resource.resource_type) != ResourceKind::BROKER_LOGGER {
        return None;
    }
    let verdict = Verdict::of(match client.allows_cluster(node, AclOperation::ClusterAction) {
        true => alter_loggers(
            node,
            &resource.resource_name,
            &changes_of(resource),
            request.validate_only,
            effects,
        ),
        false => Err((ErrorCode::ClusterAuthorizationFailed, String::new())),
    });
    let responses = vec![incremental::AlterConfigsResourceResponse {
        error_code: verdict.code.code(),
        error_message: verdict.message.map(Cow::Owned),
        resource_type: resource.resource_type,
        resource_name: resource.resource_name.clone(),
    }];
    Some(incremental::IncrementalAlterConfigsResponse { responses, ..Default::default() })
}

fn changes_of<'a>(resource: &'a incremental::AlterConfigsResource<'_>) -> Vec<Change<'a>> {
    (resource.configs.iter())
        .map(|config| Change {
            key: &config.name,
            op: config.config_operation,
            value: config.value.as_deref(),
        })
        .collect()
}

fn values_of<'a>(resource: &'a legacy::AlterConfigsResource<'_>) -> Vec<(&'a str, Option<&'a str>)> {
    resource.configs.iter().map(|config| (&*config.name, config.value.as_deref())).collect()
}

fn start_legacy(cx: &mut Cx<'_>, body: Bytes) -> Outcome {
    let version = cx.head.version;
    let Ok(request) = legacy::AlterConfigsRequest::decode(&mut Reader::new(&body), version) else {
        return Outcome::MALFORMED;
    };
    let mut rows = rows(request.resources.iter().map(|r| (r.resource_type, &*r.resource_name)));
    let mut security = Vec::new();
    for (index, (row, resource)) in rows.iter_mut().zip(&request.resources).enumerate() {
        if row.verdict.is_some() {
            continue;
        }
        let values = values_of(resource);
        row.verdict = check(cx.node, cx.client, row, Changes::Replace(&values), request.validate_only)
            .map(|change| security.extend(change.map(|change| (index, change))))
            .err()
            .map(Verdict::from);
    }
    validate_security(cx, Alteration { rows, body }, security)
}

/// `changes` has the index of each resource in the request.
fn validate_security(
    cx: &mut Cx<'_>,
    alteration: Alteration,
    changes: Vec<(usize, SecurityChange)>,
) -> Outcome {
    let Some(validator) = cx.node.validator.clone().filter(|_| !changes.is_empty()) else {
        return forward_accepted(cx, alteration);
    };
    let request = cx.request;
    // A config provider may wait for the network, which must not delay the file work of partitions.
    cx.effects.job(JobQueue::Long, move |_| {
        let errors =
            changes.iter().filter_map(|(index, change)| Some((*index, validator.validate(change).err()?)));
        JobResult::SecurityValidated(Box::new(SecurityVerdicts { request, errors: errors.collect() }))
    });
    cx.wait(Wait::Alteration(cx.head, Box::new(alteration)))
}

pub fn on_validated(cx: &mut Cx<'_>, mut alteration: Alteration, verdicts: SecurityVerdicts) -> Outcome {
    for (index, cause) in verdicts.errors {
        alteration.rows[index].verdict = Some((ErrorCode::InvalidRequest, cause).into());
    }
    forward_accepted(cx, alteration)
}

/// Forwards the resources without a verdict, or responds at once if there are none.
fn forward_accepted(cx: &mut Cx<'_>, Alteration { rows, body }: Alteration) -> Outcome {
    if rows.iter().all(|row| row.verdict.is_some()) {
        return respond(cx, |head, throttle_ms, out| encode(head, throttle_ms, rows, &Map::default(), out));
    }
    let mut reader = Reader::new(&body);
    let version = cx.head.version;
    let mut accepted = Vec::new();
    let mut verdicts = rows.iter().map(|row| row.verdict.is_none());
    let encoded = if cx.head.key == ApiKey::IncrementalAlterConfigs {
        incremental::IncrementalAlterConfigsRequest::decode(&mut reader, version).map(|mut request| {
            request.resources.retain(|_| verdicts.next().unwrap_or(false));
            request.encode(&mut accepted, version)
        })
    } else {
        legacy::AlterConfigsRequest::decode(&mut reader, version).map(|mut request| {
            request.resources.retain(|_| verdicts.next().unwrap_or(false));
            request.encode(&mut accepted, version)
        })
    };
    match encoded {
        Ok(Ok(())) => forward::forward_body(cx, Bytes::from(accepted), Some(rows)),
        _ => Outcome::NO_RESULT,
    }
}

/// Lists the resources of a request and rejects duplicates.
fn rows<'a>(resources: impl Iterator<Item = (i8, &'a str)>) -> Vec<Row> {
    let mut seen: Map<(i8, &str), usize> = Map::default();
    let mut rows: Vec<Row> = Vec::new();
    let twice = || {
        let message = "Each resource must appear at most once.".to_owned();
        Some(Verdict { code: ErrorCode::InvalidRequest, message: Some(message) })
    };
    for (kind, name) in resources {
        let mut verdict = None;
        if let Some(earlier) = seen.insert((kind, name), rows.len()) {
            rows[earlier].verdict = twice();
            verdict = twice();
        }
        rows.push(Row { kind, name: name.to_owned(), verdict });
    }
    rows
}

/// Runs the checks that need no I/O. Returns the security settings that a job still has to validate.
fn check(
    node: &Node,
    client: &Client,
    row: &Row,
    changes: Changes<'_>,
    validate_only: bool,
) -> Result<Option<SecurityChange>, Rejection> {
    let kind = ResourceKind(row.kind);
    let name = row.name.as_str();
    // Validation reveals the broker's config and may open files, so it is not left to the controller to
    // authorize this.
    if kind == ResourceKind::BROKER && !client.allows_cluster(node, AclOperation::AlterConfigs) {
        return Err((ErrorCode::ClusterAuthorizationFailed, String::new()));
    }
    changes.check_form().map_err(to_rejection)?;
    match kind {
        _ if CONTROLLER_KINDS.contains(&kind) => Ok(None),
        ResourceKind::BROKER => {
            let scope = if name.is_empty() { Scope::Cluster } else { Scope::Broker };
            if scope == Scope::Broker {
                let here = node.identity.id.0;
                match name.parse::<i32>() {
                    // The broker id must be in canonical form (`1`, not `01`), or one request could trigger a
                    // validation for each spelling.
                    Ok(_) if name == here.to_string() => {}
                    Ok(_) => {
                        return Err((
                            ErrorCode::InvalidRequest,
                            format!("Unexpected broker id, expected {here}, but received {name}"),
                        ));
                    }
                    Err(_) => return Err(not_an_id(name)),
                }
            }
            let none = Props::new();
            let existing = node.image.config(&Resource { kind, name: name.to_owned() }).unwrap_or(&none);
            let elr = node.image.features.elr_enabled();
            let file = &node.identity.config;
            let layers = &node.layers;
            let writes =
                alter::alter_broker(file, layers, elr, scope, existing, changes).map_err(to_rejection)?;
            if !writes.iter().any(|(key, _)| affects_security(key)) {
                return Ok(None);
            }
            let after = alter::after(existing, &writes);
            let proposed = match scope {
                Scope::Broker => Layers::resolve(file, &layers.cluster, &after),
                Scope::Cluster => Layers::resolve(file, &after, &layers.broker),
            };
            let keys = writes.into_iter().map(|(key, _)| key).collect();
            Ok(Some(SecurityChange { proposed, keys, validate_only }))
        }
        ResourceKind(number) => Err((ErrorCode::InvalidRequest, format!("Unknown resource type {number}"))),
    }
}

fn affects_security(key: &str) -> bool {
    is_security_key(key)
        || key.starts_with("config.providers")
        || ["listeners", "listener.security.protocol.map"].contains(&key)
}

fn not_an_id(name: &str) -> Rejection {
    (ErrorCode::InvalidRequest, format!("Node id must be an integer, but it is: {name}"))
}

fn to_rejection(error: metadata::config::error::ConfigError) -> Rejection {
    let code = ErrorCode::try_from(error.code as i16).unwrap_or(ErrorCode::UnknownServerError);
    (code, error.message)
}

/// Sets all the log levels or none.
fn alter_loggers(
    node: &mut Node,
    name: &str,
    changes: &[Change<'_>],
    validate_only: bool,
    effects: &mut Effects,
) -> Result<(), Rejection> {
    Changes::Incremental(changes).check_form().map_err(to_rejection)?;
    let here = node.identity.id.0;
    match name.parse::<i32>() {
        // The broker id must be in canonical form (`1`, not `01`), or one request could send the same change
        // to all cores many times.
        Ok(_) if name == here.to_string() => {}
        Ok(_) => {
            let message = format!("Unexpected node id. Expected {here}, but received {name}");
            return Err((ErrorCode::InvalidRequest, message));
        }
        Err(_) => return Err(not_an_id(name)),
    }
    let not_here = |logger: &str| (ErrorCode::InvalidConfig, format!("Logger {logger} does not exist!"));
    let mut levels = Vec::new();
    for change in changes {
        let logger = change.key;
        let level = match Op::of_number(change.op) {
            Some(Op::Set) => {
                loggers::number(logger).ok_or_else(|| not_here(logger))?;
                let value = change.value.unwrap_or_default();
                let level = loggers::level(value).ok_or_else(|| {
                    (
                        ErrorCode::InvalidConfig,
                        format!(
                            "Cannot set the log level of {logger} to {value} as it is not a supported log level. \
                             Valid log levels are DEBUG, ERROR, FATAL, INFO, TRACE, WARN"
                        ),
                    )
                })?;
                Some(level)
            }
            Some(Op::Delete) => {
                loggers::number(logger).ok_or_else(|| not_here(logger))?;
                if logger == loggers::ROOT {
                    let message = format!("Removing the log level of the {logger} logger is not allowed");
                    return Err((ErrorCode::InvalidRequest, message));
                }
                None
            }
            Some(op @ (Op::Append | Op::Subtract)) => {
                let op = if op == Op::Append { "APPEND" } else { "SUBTRACT" };
                let message = format!("{op} operation is not allowed for the BROKER_LOGGER resource");
                return Err((ErrorCode::InvalidRequest, message));
            }
            None => {
                let message = format!(
                    "Unknown operation type {} is not allowed for the BROKER_LOGGER resource",
                    change.op
                );
                return Err((ErrorCode::InvalidRequest, message));
            }
        };
        levels.push((logger, level));
    }
    if !validate_only {
        for (logger, level) in levels {
            loggers::set(node, logger, level, effects);
        }
    }
    Ok(())
}

impl Verdict {
    fn of(result: Result<(), Rejection>) -> Self {
        match result {
            Ok(()) => Self { code: ErrorCode::None, message: None },
            Err(rejection) => Self::from(rejection),
        }
    }
}

impl From<Rejection> for Verdict {
    fn from((code, message): Rejection) -> Self {
        Self { code, message: Some(message).filter(|message| !message.is_empty()) }
    }
}

/// The error code and error message, by resource type and name.
type Results = Map<(i8, String), (i16, Option<String>)>;

/// Merges the broker's verdicts with the controller's response.
pub fn finish(cx: &mut Cx<'_>, rows: Vec<Row>, body: &[u8]) -> Outcome {
    respond(cx, |head, throttle_ms, out| encode(head, throttle_ms, rows, &results_of(head, body)?, out))
}

/// Like [`finish`], in a job, for a `request` that was forwarded unchanged.
pub fn finish_in_job(cx: &mut Cx<'_>, request: Bytes, body: Bytes) -> Outcome {
    let head = cx.head;
    let throttle_ms = cx.client.throttle_ms();
    read_only::encode_in_job(cx, move |out| {
        let rows = plain_rows(head, &request).ok_or(ReadOnlyError::Malformed)?;
        encode(head, throttle_ms, rows, &results_of(head, &body)?, out)
    })
}

fn respond(
    cx: &mut Cx<'_>,
    write: impl FnOnce(RequestHead, i32, &mut Output<'_>) -> Result<(), ReadOnlyError>,
) -> Outcome {
    let result = Output::collect(|out| write(cx.head, cx.client.throttle_ms(), out));
    read_only::on_encoded(cx, result)
}

fn results_of(head: RequestHead, body: &[u8]) -> Result<Results, ReadOnlyError> {
    let mut reader = Reader::new(body);
    let version = head.version;
    let mut results = Results::default();
    let mut add = |kind, name: Cow<'_, str>, code, message: Option<Cow<'_, str>>| {
        results.insert((kind, name.into_owned()), (code, message.map(Cow::into_owned)));
    };
    if head.key == ApiKey::IncrementalAlterConfigs {
        let decoded = incremental::IncrementalAlterConfigsResponse::decode(&mut reader, version);
        let Ok(responses) = decoded.map(|it| it.responses.into_iter()) else {
            return Err(ReadOnlyError::Controller);
        };
        responses.for_each(|it| add(it.resource_type, it.resource_name, it.error_code, it.error_message));
    } else {
        let decoded = legacy::AlterConfigsResponse::decode(&mut reader, version);
        let Ok(responses) = decoded.map(|it| it.responses.into_iter()) else {
            return Err(ReadOnlyError::Controller);
        };
        responses.for_each(|it| add(it.resource_type, it.resource_name, it.error_code, it.error_message));
    }
    Ok(results)
}

fn encode(
    head: RequestHead,
    throttle_ms: i32,
    rows: Vec<Row>,
    results: &Results,
    out: &mut Output<'_>,
) -> Result<(), ReadOnlyError> {
    let rows = rows.into_iter().map(|row| {
        let (code, message) = match row.verdict {
            Some(verdict) => (verdict.code.code(), verdict.message),
            None => match results.get(&(row.kind, row.name.clone())) {
                Some(results) => results.clone(),
                None => (ErrorCode::UnknownServerError.code(), None),
            },
        };
        (row.kind, row.name, code, message)
    });
    if head.key == ApiKey::IncrementalAlterConfigs {
        let responses = rows.map(|(kind, name, code, message)| incremental::AlterConfigsResourceResponse {
            error_code: code,
            error_message: message.map(Cow::Owned),
            resource_type: kind,
            resource_name: Cow::Owned(name),
        });
        let responses = responses.collect();
        return out.encode(
            head.version,
            throttle_ms,
            incremental::IncrementalAlterConfigsResponse { responses, ..Default::default() },
        );
    }
    let responses = rows.map(|(kind, name, code, message)| legacy::AlterConfigsResourceResponse {
        error_code: code,
        error_message: message.map(Cow::Owned),
        resource_type: kind,
        resource_name: Cow::Owned(name),
    });
    out.encode(
        head.version,
        throttle_ms,
        legacy::AlterConfigsResponse { responses: responses.collect(), ..Default::default() },
    )
}
