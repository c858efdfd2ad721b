//! Fetches one schema and its references, within limits on their number, size and time.
//!
//! A reference whose subject names no context is in the context of the schema that has it.

use crate::cache::{Key, Loaded};
use crate::config::Endpoint;
use decode::{Format, SCHEMA_SIZE_MAX, Schema, SchemaError, Source};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::Value;
use std::collections::BTreeSet;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};
use tls::http::{Failure, FailureKind, Response};

const REFERENCES_MAX: usize = 100;
const NAME_SIZE_MAX: usize = 512;
/// No request starts later than this after the first.
const LOAD_TIMEOUT: Duration = Duration::from_secs(20);
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.');

struct Load<'a> {
    endpoint: &'a Endpoint,
    /// What is loaded, as a message names it.
    name: String,
    deadline: Instant,
    text_size: usize,
    /// The names of the references that were requested. Those not yet in `sources` are being resolved.
    requested: BTreeSet<String>,
    sources: Vec<Source>,
}

struct Document {
    format: Format,
    text: String,
    references: Vec<Reference>,
}

struct Reference {
    name: String,
    /// With its context, unless that is the default one.
    subject: String,
    version: i64,
}

pub fn load(endpoint: &Endpoint, Key { id, subject }: &Key) -> Loaded {
    let mut load = Load::new(endpoint, format!("Schema {id}"));
    let path = format!("/schemas/{}/{id}", if id.number().is_some() { "ids" } else { "guids" });
    let mut root = None;
    if let Some(subject) = subject {
        root = load.document(&format!("{path}?subject={}", utf8_percent_encode(subject, ESCAPED)), None)?;
    }
    // If no such subject has the id, Confluent's registry returns the schema of the default context. Others
    // return 404, though the id may be in use under another naming strategy.
    if root.is_none() {
        root = load.document(&path, None)?;
    }
    let root =
        root.ok_or_else(|| SchemaError::Missing(format!("The schema registry has no schema {id}.")))?;
    let resolved = load.resolve(root.references);
    // JSON decodes without its schema's references.
    if root.format != Format::JsonSchema {
        resolved?;
    }
    let schema =
        Schema::parse(root.format, &root.text, &load.sources).map_err(|cause| load.unusable(&cause))?;
    let size_bytes = schema.size_bytes();
    Ok((schema, size_bytes))
}

/// The id of the subject's latest version. `None` if there is no such subject.
pub fn latest(endpoint: &Endpoint, subject: &str) -> Result<Option<i32>, SchemaError> {
    let load = Load::new(endpoint, format!("The subject {subject}"));
    let path = format!("/subjects/{}/versions/latest", utf8_percent_encode(subject, ESCAPED));
    let Some(json) = load.json(&path)? else { return Ok(None) };
    let id = json["id"].as_i64().and_then(|id| id.try_into().ok());
    id.map(Some).ok_or_else(|| load.unusable("the registry's response has no id"))
}

impl<'a> Load<'a> {
    fn new(endpoint: &'a Endpoint, name: String) -> Self {
        let deadline = Instant::now() + LOAD_TIMEOUT;
        Self { endpoint, name, deadline, text_size: 0, requested: BTreeSet::new(), sources: Vec::new() }
    }

    fn resolve(&mut self, references: Vec<Reference>) -> Result<(), SchemaError> {
        for Reference { name, subject, version } in references {
            if self.sources.iter().any(|source| source.name == name) {
                continue;
            }
            if !self.requested.insert(name.clone()) {
                return Err(self.unusable(&format!("its reference {name:?} is circular")));
            }
            if self.requested.len() > REFERENCES_MAX {
                return Err(self.unusable(&format!("it has more than {REFERENCES_MAX} references")));
            }
            // Old records may need a version that was soft-deleted.
            let escaped = utf8_percent_encode(&subject, ESCAPED);
            let path = format!("/subjects/{escaped}/versions/{version}?deleted=true");
            let document = self.document(&path, Some(&subject))?;
            let document =
                document.ok_or_else(|| self.unusable(&format!("its reference {name:?} is missing")))?;
            self.resolve(document.references)?;
            self.sources.push(Source { name, text: document.text });
        }
        Ok(())
    }

    fn document(&mut self, path: &str, subject: Option<&str>) -> Result<Option<Document>, SchemaError> {
        let Some(json) = self.json(path)? else { return Ok(None) };
        let document = Document::parse(&json, subject).map_err(|cause| self.unusable(cause))?;
        self.text_size += document.text.len();
        if self.text_size > SCHEMA_SIZE_MAX { Err(self.too_large()) } else { Ok(Some(document)) }
    }

    fn json(&self, path: &str) -> Result<Option<Value>, SchemaError> {
        let (response, server) = self.get(path)?;
        match response.status {
            200 => Ok(Some(serde_json::from_slice(&response.body).unwrap_or_default())),
            404 => Ok(None),
            401 => Err(unavailable(&format!("{server} needs valid credentials (HTTP 401)"))),
            300..=399 => Err(unavailable(&format!("{server} returned a redirect, which is not followed"))),
            status => Err(self.unusable(&format!("the registry at {server} returned HTTP {status}"))),
        }
    }

    /// Tries each server once. Returns the response, and its server as a message names it.
    fn get(&self, path: &str) -> Result<(Response, String), SchemaError> {
        let Endpoint { servers, preferred, client } = self.endpoint;
        let mut failure = unavailable("the requests timed out");
        let order = servers.iter().enumerate().cycle().skip(preferred.load(Ordering::Relaxed));
        for (index, server) in order.take(servers.len()).take_while(|_| Instant::now() < self.deadline) {
            let headers = Vec::from_iter(server.headers.iter().map(|(name, value)| (*name, value.as_str())));
            let name = client.server(&server.url);
            failure = match client.try_get(&format!("{}{path}", server.url), &headers) {
                Ok(Response { status: status @ (408 | 429 | 502..), .. }) => {
                    unavailable(&format!("{name} returned HTTP {status}"))
                }
                // One schema can cause this, and must not keep the others from loading.
                Ok(Response { status: 500, .. }) => {
                    self.unusable(&format!("the registry at {name} returned HTTP 500"))
                }
                Ok(response) => return Ok((response, name)),
                Err(Failure { kind: FailureKind::TooLarge, .. }) => return Err(self.too_large()),
                Err(failure) => unavailable(&failure.message),
            };
            preferred.store((index + 1) % servers.len(), Ordering::Relaxed);
        }
        Err(failure)
    }

    fn too_large(&self) -> SchemaError {
        self.unusable(&format!("it is larger than {} MiB", SCHEMA_SIZE_MAX >> 20))
    }

    fn unusable(&self, cause: &str) -> SchemaError {
        SchemaError::Unusable(format!("{} cannot be used: {cause}.", self.name))
    }
}

impl Document {
    /// `subject` is the one that was requested.
    fn parse(json: &Value, subject: Option<&str>) -> Result<Self, &'static str> {
        let text = json["schema"].as_str().ok_or("the registry's response has no schema")?.to_owned();
        let format = match json["schemaType"].as_str() {
            None | Some("AVRO") => Format::Avro,
            Some("PROTOBUF") => Format::Protobuf,
            Some("JSON") => Format::JsonSchema,
            Some(_) => return Err("its type is not Avro, Protobuf or JSON Schema"),
        };
        let listed = json["references"].as_array().into_iter().flatten().take(REFERENCES_MAX + 1);
        let context = json["subject"].as_str().and_then(context_of).or_else(|| context_of(subject?));
        let references = match listed.map(|it| Reference::parse(it, context)).collect() {
            Some(references) => references,
            None if format == Format::JsonSchema => Vec::new(),
            None => return Err("a reference is malformed"),
        };
        Ok(Self { format, text, references })
    }
}

impl Reference {
    fn parse(json: &Value, context: Option<&str>) -> Option<Self> {
        let text = |key: &str| json[key].as_str().filter(|text| text.len() <= NAME_SIZE_MAX);
        let subject = text("subject")?;
        let subject =
            [context.filter(|_| context_of(subject).is_none()).unwrap_or_default(), subject].concat();
        // A proxy may unescape the path and then resolve its dot segments.
        if subject.split(['/', '\\']).any(|part| part == "..") {
            return None;
        }
        Some(Self { name: text("name")?.to_owned(), subject, version: json["version"].as_i64()? })
    }
}

/// The `:.shop:` of `:.shop:orders-value`.
fn context_of(subject: &str) -> Option<&str> {
    let size = subject.strip_prefix(":.")?.find(':').filter(|size| *size <= NAME_SIZE_MAX)?;
    Some(&subject[..size + 3])
}

fn unavailable(cause: &str) -> SchemaError {
    SchemaError::Unavailable(format!("The schema registry is unavailable: {cause}."))
}
