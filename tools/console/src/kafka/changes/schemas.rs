//! Finds the schemas of a topic's keys and values, and encodes the JSON that a user produces with them.
//!
//! A topic has a schema if its newest records name one, or if the registry has its subject. The records come
//! first: they are what its consumers read today, under any subject naming strategy.
//!
//! Invariant: text is written as it is only if the topic shows no sign of a schema, or on request.

use crate::api::schemas::{self as api, PartSchemas, SchemaRow};
use crate::call::{Call, Failure};
use crate::kafka::context::Context;
use crate::kafka::records;
use decode::{Decoded, Encoding, Framing, Part, Schema, SchemaError, SchemaId, Schemas};
use schema_registry::Lookups;
use std::sync::Arc;

const SAMPLE_COUNT: usize = 50;
/// Longs look like the wire format, each with another id.
const CANDIDATES_MAX: usize = 16;
/// Bytes with a larger id that the registry lacks are some other binary format.
const PLAUSIBLE_ID_MAX: i32 = 1 << 24;
const RAW: &str = "To write it without a schema, choose Raw text or Base64.";

/// One call's view of a topic's schemas.
pub struct TopicSchemas<'a> {
    topic: &'a str,
    /// Newest first, by [`Part`]. It is empty if the user may not read the topic.
    sample: Vec<[Option<Decoded>; 2]>,
    lookups: Option<Lookups>,
}

/// The schemas of the keys or of the values.
#[derive(Default)]
struct Candidates {
    usable: Vec<(Framing, Arc<Schema>)>,
    /// Why text is not encoded unless the user names a schema.
    obstacle: Option<Failure>,
    /// Neither records nor the registry tell whether there is a schema. Text is written as it is.
    warning: Option<String>,
}

pub fn get(call: &Call, context: &mut Context<'_>) -> Result<api::TopicSchemas, Failure> {
    let topic = context.topic(call.required("topic")?)?;
    let mut schemas = TopicSchemas::load(context, &topic.name);
    let [key, value] = [Part::Key, Part::Value].map(|part| {
        let Candidates { usable, obstacle, warning } = schemas.candidates(part);
        let rows = usable.iter().map(|(Framing { id, .. }, schema)| SchemaRow {
            id: id.to_string(),
            format: Encoding::Schema(schema.format()).into(),
            kind: schema.type_name().map(str::to_owned),
        });
        PartSchemas { schemas: rows.collect(), obstacle: obstacle.map(|it| it.message), warning }
    });
    Ok(api::TopicSchemas { key, value })
}

impl<'a> TopicSchemas<'a> {
    pub fn load(context: &mut Context<'_>, topic: &'a str) -> Self {
        let sample = records::newest_decoded(context, topic, SAMPLE_COUNT).unwrap_or_default();
        Self { topic, sample, lookups: context.access.schemas() }
    }

    /// Returns the header with the schema's id, if the topic's records have it there, and the bytes.
    /// `chosen` is the id of one of the topic's schemas.
    pub fn encode(
        &mut self,
        part: Part,
        text: &str,
        chosen: Option<&str>,
    ) -> Result<(Option<Vec<u8>>, Vec<u8>), Failure> {
        let Candidates { mut usable, obstacle, .. } = self.candidates(part);
        let name = part.name();
        usable.retain(|(framing, _)| chosen.is_none_or(|id| id == framing.id.to_string()));
        if let Some(failure) = obstacle.filter(|_| chosen.is_none() || usable.is_empty()) {
            return Err(failure.noting(RAW));
        }
        let mut fitting = Vec::new();
        let mut misfit = None;
        for (framing, schema) in usable {
            match schema.encode(text) {
                Ok(encoded) => fitting.push((framing, encoded)),
                Err(cause) => _ = misfit.get_or_insert((framing.id, cause)),
            }
        }
        // Versions of one type are interchangeable. Different types are different events.
        let mut fitting = fitting.into_iter();
        match (fitting.next(), misfit, chosen) {
            (Some((framing, encoded)), ..) => match fitting.find(|(_, it)| it.type_name != encoded.type_name)
            {
                Some((other, _)) => Err(Failure::invalid(format!(
                    "The {name} fits the schemas {} and {}, which are of different types. Choose one.",
                    framing.id, other.id
                ))),
                None => Ok(framing.write(encoded)),
            },
            (None, Some((id, cause)), _) => Err(Failure::invalid(format!(
                "The {name} does not fit the topic's schema {id}: {cause}. {RAW}"
            ))),
            (None, None, Some(id)) => {
                Err(Failure::invalid(format!("The topic's {name}s have no schema {id:.100}.")))
            }
            (None, None, None) => Ok((None, text.as_bytes().to_vec())),
        }
    }

    fn candidates(&mut self, part: Part) -> Candidates {
        let subject = part.subject(self.topic);
        let name = part.name();
        let mut found = Candidates::default();
        let sampled = Vec::from_iter(self.sample.iter().filter_map(|record| record[part as usize].as_ref()));
        let mut seen = Vec::new();
        let mut failure = None;
        let is_mostly_plain = 2 * sampled.iter().filter(|it| it.framing.is_none()).count() >= sampled.len();
        // Among records without a schema id, one that no schema fits only looks like the wire format.
        let is_stray = |it: &Decoded| it.is_likely_primitive() || (is_mostly_plain && it.fits_no_schema());
        for decoded in sampled.iter().filter(|it| !is_stray(it)) {
            let Some(framing) = decoded.framing.filter(|it| !seen.contains(&it.id)) else { continue };
            if seen.len() == CANDIDATES_MAX {
                break;
            }
            seen.push(framing.id);
            let is_implausible = matches!(framing.id, SchemaId::Number(PLAUSIBLE_ID_MAX..));
            // A schema that has loaded only since the sample was not tried on the bytes.
            let unloaded = decoded.schema_error.clone().filter(|_| !decoded.fits_no_schema());
            match unloaded.map_or_else(|| look_up(&mut self.lookups, framing.id, &subject), Err) {
                Ok(schema) => found.usable.push((framing, schema)),
                Err(_) if is_implausible => {}
                Err(error) => _ = failure.get_or_insert(error),
            }
        }
        // Without a registry, only the bytes can show a schema, and any binary value may start with a zero.
        if self.lookups.is_none() && failure.is_some() {
            let doubt = format!(
                "The topic's newest {name}s start like those of a schema registry's serializer, but no registry is configured."
            );
            let framed = Vec::from_iter(sampled.iter().filter(|it| it.framing.is_some() && !is_stray(it)));
            let is_certain = |it: &Decoded| {
                it.framing.is_some_and(|it| it.is_in_header)
                    || matches!(it.content, Some((Encoding::Json, _)))
            };
            if framed.len() > seen.len() || framed.iter().any(|it| is_certain(it)) {
                found.obstacle = Some(Failure::conflict(doubt));
            } else {
                found.warning = Some(format!("{doubt} Text is written as it is."));
            }
            return found;
        }
        let is_in_use = !found.usable.is_empty() || failure.is_some();
        // A schema that did not load may be the one that the user means, and another might fit as well.
        found.obstacle = failure.map(|error| failed(&format!("The topic's {name}s have a schema."), &error));
        match self.lookups.as_mut().map_or(Ok(None), |lookups| lookups.latest(&subject)) {
            Ok(Some(id)) if found.usable.iter().all(|(it, _)| it.id != id.into()) => {
                let newest = sampled.iter().filter(|it| !is_stray(it)).find_map(|it| it.framing);
                let framing =
                    Framing { id: id.into(), is_in_header: newest.is_some_and(|it| it.is_in_header) };
                match look_up(&mut self.lookups, id.into(), &subject) {
                    Ok(schema) => found.usable.push((framing, schema)),
                    Err(_) if is_in_use => {}
                    Err(error) => {
                        found.obstacle = Some(failed(&format!("The topic's {name}s have a schema."), &error))
                    }
                }
                if !is_in_use && !sampled.is_empty() {
                    let conflict = format!(
                        "The registry has the subject {subject}, but the newest {name}s have no schema id. Choose the schema to use it."
                    );
                    found.obstacle.get_or_insert(Failure::conflict(conflict));
                }
            }
            Err(error) if sampled.is_empty() => {
                found.warning = Some(format!(
                    "The topic's {name}s may have a schema, but text is written as it is. {error}"
                ));
            }
            _ => {}
        }
        found
    }
}

fn look_up(lookups: &mut Option<Lookups>, id: SchemaId, subject: &str) -> Result<Arc<Schema>, SchemaError> {
    let unset = || SchemaError::Missing("No schema registry is configured.".into());
    lookups.as_mut().ok_or_else(unset)?.get(id, subject)
}

fn failed(finding: &str, error: &SchemaError) -> Failure {
    let message = format!("{finding} {error}");
    if matches!(error, SchemaError::Unavailable(_)) {
        Failure::unavailable(message)
    } else {
        Failure::conflict(message)
    }
}
