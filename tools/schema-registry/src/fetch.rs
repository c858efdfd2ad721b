//! Fetches one schema and its references, within limits on their number, size and time.

use crate::cache::Loaded;
use crate::config::Endpoint;
use decode::{Format, SCHEMA_SIZE_MAX, Schema, SchemaError, SchemaId, Source};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::Value;
use std::collections::BTreeSet;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};
use tls::http::Response;

const REFERENCES_MAX: usize = 100;
const NAME_SIZE_MAX: usize = 512;
/// No request starts later than this after the first.
const LOAD_TIMEOUT: Duration = Duration::from_secs(20);
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.');

struct Load<'a> {
    endpoint: &'a Endpoint,
    id: SchemaId,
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
    path: String,
}

pub fn load(endpoint: &Endpoint, id: SchemaId) -> Loaded {
    let deadline = Instant::now() + LOAD_TIMEOUT;
    let mut load =
        Load { endpoint, id, deadline, text_size: 0, requested: BTreeSet::new(), sources: Vec::new() };
    let missing = || SchemaError::Unusable(format!("The schema registry has no schema {id}."));
    let kind = if matches!(id, SchemaId::Guid(_)) { "guids" } else { "ids" };
    let root = load.document(&format!("/schemas/{kind}/{id}"))?.ok_or_else(missing)?;
    load.resolve(root.references)?;
    let schema =
        Schema::parse(root.format, &root.text, &load.sources).map_err(|cause| load.unusable(&cause))?;
    let size_bytes = schema.size_bytes();
    Ok((schema, size_bytes))
}

impl Load<'_> {
    fn resolve(&mut self, references: Vec<Reference>) -> Result<(), SchemaError> {
        for Reference { name, path } in references {
            if self.sources.iter().any(|source| source.name == name) {
                continue;
            }
            if !self.requested.insert(name.clone()) {
                return Err(self.unusable(&format!("its reference {name:?} is circular")));
            }
            if self.requested.len() > REFERENCES_MAX {
                return Err(self.unusable(&format!("it has more than {REFERENCES_MAX} references")));
            }
            let document = self.document(&path)?;
            let document =
                document.ok_or_else(|| self.unusable(&format!("its reference {name:?} is missing")))?;
            self.resolve(document.references)?;
            self.sources.push(Source { name, text: document.text });
        }
        Ok(())
    }

    fn document(&mut self, path: &str) -> Result<Option<Document>, SchemaError> {
        let response = self.get(path)?;
        let document = match response.status {
            200 => Document::parse(&response.body).map_err(|cause| self.unusable(cause))?,
            404 => return Ok(None),
            401 => return Err(unavailable("it needs valid credentials (HTTP 401)")),
            300..=399 => return Err(unavailable("it returned a redirect, which is not followed")),
            status => return Err(self.unusable(&format!("the registry returned HTTP {status}"))),
        };
        self.text_size += document.text.len();
        if self.text_size > SCHEMA_SIZE_MAX { Err(self.too_large()) } else { Ok(Some(document)) }
    }

    /// Tries each server once.
    fn get(&self, path: &str) -> Result<Response, SchemaError> {
        let Endpoint { servers, preferred, client } = self.endpoint;
        let mut failure = unavailable("the requests timed out");
        let order = servers.iter().enumerate().cycle().skip(preferred.load(Ordering::Relaxed));
        for (index, server) in order.take(servers.len()).take_while(|_| Instant::now() < self.deadline) {
            let headers = Vec::from_iter(server.headers.iter().map(|(name, value)| (*name, value.as_str())));
            failure = match client.get(&format!("{}{path}", server.url), &headers) {
                Ok(Response { status: status @ (408 | 429 | 502..), .. }) => {
                    unavailable(&format!("it returned HTTP {status}"))
                }
                // One schema can cause this, and must not keep the others from loading.
                Ok(Response { status: 500, .. }) => self.unusable("the registry returned HTTP 500"),
                Ok(response) => return Ok(response),
                Err(cause) if cause.contains("the response is larger") => return Err(self.too_large()),
                Err(cause) => unavailable(&cause),
            };
            preferred.store((index + 1) % servers.len(), Ordering::Relaxed);
        }
        Err(failure)
    }

    fn too_large(&self) -> SchemaError {
        self.unusable(&format!("it is larger than {} MiB", SCHEMA_SIZE_MAX >> 20))
    }

    fn unusable(&self, cause: &str) -> SchemaError {
        SchemaError::Unusable(format!("Schema {} cannot be used: {cause}.", self.id))
    }
}

impl Document {
    fn parse(body: &[u8]) -> Result<Self, &'static str> {
        let json: Value = serde_json::from_slice(body).unwrap_or_default();
        let text = json["schema"].as_str().ok_or("the registry's response has no schema")?.to_owned();
        let format = match json["schemaType"].as_str() {
            None | Some("AVRO") => Format::Avro,
            Some("PROTOBUF") => Format::Protobuf,
            // JSON decodes without its schema's references.
            Some("JSON") => return Ok(Self { format: Format::JsonSchema, text, references: Vec::new() }),
            Some(_) => return Err("its type is not Avro, Protobuf or JSON Schema"),
        };
        let listed = json["references"].as_array().into_iter().flatten().take(REFERENCES_MAX + 1);
        let references =
            listed.map(Reference::parse).collect::<Option<_>>().ok_or("a reference is malformed")?;
        Ok(Self { format, text, references })
    }
}

impl Reference {
    fn parse(json: &Value) -> Option<Self> {
        let text = |key: &str| json[key].as_str().filter(|text| text.len() <= NAME_SIZE_MAX);
        // A proxy may unescape the path and then resolve its dot segments.
        let subject = text("subject").filter(|it| !it.split(['/', '\\']).any(|part| part == ".."))?;
        let (subject, version) = (utf8_percent_encode(subject, ESCAPED), json["version"].as_i64()?);
        // Old records may need a version that was soft-deleted.
        let path = format!("/subjects/{subject}/versions/{version}?deleted=true");
        Some(Self { name: text("name")?.to_owned(), path })
    }
}

fn unavailable(cause: &str) -> SchemaError {
    SchemaError::Unavailable(format!("The schema registry is unavailable: {cause}."))
}
