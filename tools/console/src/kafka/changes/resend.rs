//! Produces stored records again: one as it is, or dead letters to their original topic. The bytes never pass
//! through the browser. `api/records.rs` has the JSON.
//!
//! Invariants:
//! - a dead letter is written only to the topic that both its headers and the user name;
//! - letters are written in order, and the first failure ends the request; the response lists those written.

use super::dead_letter::DeadLetter;
use super::produce::{Producer, Rules};
use crate::api::field::{self, given};
use crate::api::records::{LetterPreview, MoveBack, MovePreview, Moved, Produced, Resend};
use crate::call::{Call, Failure, Kind};
use crate::kafka::context::Context;
use crate::kafka::records::whole::{Position, Reader};
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

const LETTERS_COUNT_MAX: usize = 100;
/// After this time a request starts no further letter, and the page sends the rest again.
const TIME_MAX: Duration = Duration::from_secs(1);

pub fn again(call: &Call, context: &mut Context<'_>) -> Result<Produced, Failure> {
    let request: Resend = field::read(&call.body);
    let from = request.from.name("from")?;
    let from_id = request.from_id.optional("fromId", "a string")?;
    let at = Position::parse(&from, from_id.as_deref(), &request.record.name("record")?)?;
    let partition = given(request.partition).within("partition", 0..=i32::MAX)?;
    let mut producer = Producer::new(context, &request.topic.name("topic")?)?;
    let record = Reader::default().read(context, &at)?;
    producer.send(context, partition, &record)
}

pub fn preview(call: &Call, context: &mut Context<'_>) -> Result<MovePreview, Failure> {
    let positions = positions(call.required("from")?, call.param("fromId"), call.required("records")?)?;
    let mut letters = Reader::default();
    let mut originals = Reader::default();
    let mut destinations = BTreeMap::new();
    let mut plan = |at: &Position| -> Result<LetterPreview, Failure> {
        let letter = DeadLetter::parse(letters.read(context, at)?)?;
        let topic = letter.topic.clone();
        let rules = destinations.entry(topic.clone()).or_insert_with(|| Rules::load(context, &topic));
        let rules = rules.as_ref().map_err(Failure::clone)?;
        let restored = letter.restore(|at| originals.read(context, at))?;
        let warning = rules.check(&restored.record)?.or(restored.warning);
        Ok(LetterPreview { topic: Some(topic), message: warning.map(str::to_owned) })
    };
    let left_out = |failure: Failure| LetterPreview { topic: None, message: Some(failure.message) };
    Ok(MovePreview { letters: within_time(&positions).map(|at| plan(at).unwrap_or_else(left_out)).collect() })
}

pub fn move_back(call: &Call, context: &mut Context<'_>) -> Result<Moved, Failure> {
    let request: MoveBack = field::read(&call.body);
    let topic = &request.topic.name("topic")?;
    let from = request.from.name("from")?;
    let from_id = request.from_id.optional("fromId", "a string")?;
    let positions = positions(&from, from_id.as_deref(), &request.records.name("records")?)?;
    request.confirm.confirm("topic's name", topic)?;
    let mut producer = Producer::new(context, topic)?;
    let mut letters = Reader::default();
    let mut originals = Reader::default();
    let mut moved = Vec::new();
    let result = within_time(&positions).try_for_each(|at| {
        let letter = DeadLetter::parse(letters.read(context, at)?)?;
        if letter.topic != *topic {
            return Err(Failure::conflict(format!("The dead letter at {at} is not from {topic}.")));
        }
        let partition = letter.partition.filter(|index| producer.has_partition(*index));
        let restored = letter.restore(|at| originals.read(context, at))?;
        producer.send(context, partition, &restored.record)?;
        moved.push(format!("{}:{}", at.partition, at.offset));
        Ok(())
    });
    let in_doubt = result.as_ref().is_err_and(|failure| failure.kind == Kind::InDoubt);
    Ok(Moved { moved, failure: result.err().map(Into::into), in_doubt })
}

fn positions(topic: &str, topic_id: Option<&str>, list: &str) -> Result<Vec<Position>, Failure> {
    if list.split(',').count() > LETTERS_COUNT_MAX {
        return Err(Failure::invalid(format!("A request takes at most {LETTERS_COUNT_MAX} records.")));
    }
    list.split(',').map(|text| Position::parse(topic, topic_id, text)).collect()
}

/// Always yields the first position.
fn within_time(positions: &[Position]) -> impl Iterator<Item = &Position> {
    let started = Instant::now();
    let rest = positions.iter().skip(1).take_while(move |_| started.elapsed() < TIME_MAX);
    positions.first().into_iter().chain(rest)
}
