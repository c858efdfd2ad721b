//! JMX query expressions: name patterns, comparisons of attributes, and `and`, `or` and `not` of those. Any
//! other expression is rejected.

use crate::call::object_name;
use crate::reader::{Reader, Value};
use std::cmp::Ordering;
use std::rc::Rc;

/// Back references could make a tree of any size from a few bytes.
const TERMS_MAX: usize = 64;
const UNSUPPORTED: &str = "a query may only have name patterns, comparisons, and, or and not";

#[derive(PartialEq, Debug)]
pub enum Query {
    And(Box<[Query; 2]>),
    Or(Box<[Query; 2]>),
    Not(Box<Query>),
    Name(Rc<str>),
    /// True if the order of the operands is one of these.
    Compare([Operand; 2], &'static [Ordering]),
}

#[derive(PartialEq, Debug)]
pub enum Operand {
    Attribute(Rc<str>),
    Constant(Scalar),
}

#[derive(Clone, PartialEq, Debug)]
pub enum Scalar {
    Long(i64),
    /// Any other number.
    Double(f64),
    Text(Rc<str>),
}

/// What a query needs to know of a bean.
pub trait Candidate {
    fn has_name(&self, pattern: &str) -> bool;
    fn scalar(&self, attribute: &str) -> Option<Scalar>;
}

impl Query {
    /// Parses the stream inside a `MarshalledObject`; `None` if the call has no query.
    pub fn of_marshalled(value: &Value) -> Result<Option<Self>, &'static str> {
        let Value::Bytes(stream) = value.field("objBytes") else { return Ok(None) };
        match Reader::new(stream).and_then(|mut reader| reader.value()) {
            Ok(Value::Null) => Ok(None),
            Ok(query) => Self::parse(&query, &mut 0).map(Some),
            Err(_) => Err("the query is malformed or nested too deeply"),
        }
    }

    /// `None` where Java throws an exception, as for a missing attribute. That excludes the bean, even under
    /// a `not`.
    pub fn apply(&self, bean: &impl Candidate) -> Option<bool> {
        Some(match self {
            Query::And(both) => both[0].apply(bean)? && both[1].apply(bean)?,
            Query::Or(both) => both[0].apply(bean)? || both[1].apply(bean)?,
            Query::Not(query) => !query.apply(bean)?,
            Query::Name(pattern) => bean.has_name(pattern),
            Query::Compare([left, right], orders) => {
                // As in Java, the left operand decides whether the comparison is of integers.
                let order = match (left.scalar(bean)?, right.scalar(bean)?) {
                    (Scalar::Long(left), Scalar::Long(right)) => left.partial_cmp(&right),
                    (Scalar::Long(left), Scalar::Double(right)) => left.partial_cmp(&(right as i64)),
                    (Scalar::Double(left), Scalar::Long(right)) => left.partial_cmp(&(right as f64)),
                    (Scalar::Double(left), Scalar::Double(right)) => left.partial_cmp(&right),
                    (Scalar::Text(left), Scalar::Text(right)) => left.partial_cmp(&right),
                    _ => return None,
                };
                order.is_some_and(|order| orders.contains(&order))
            }
        })
    }

    fn parse(value: &Value, terms_count: &mut usize) -> Result<Self, &'static str> {
        *terms_count += 1;
        if *terms_count > TERMS_MAX {
            return Err("the query has too many terms");
        }
        let mut term = |field| Self::parse(value.field(field), terms_count);
        Ok(match value.class() {
            "javax.management.AndQueryExp" => Query::And(Box::new([term("exp1")?, term("exp2")?])),
            "javax.management.OrQueryExp" => Query::Or(Box::new([term("exp1")?, term("exp2")?])),
            "javax.management.NotQueryExp" => Query::Not(Box::new(term("exp")?)),
            "javax.management.ObjectName" => Query::Name(object_name(value)?),
            "javax.management.BinaryRelQueryExp" => {
                let orders: &[Ordering] = match value.field("relOp") {
                    Value::Int(0) => &[Ordering::Greater],
                    Value::Int(1) => &[Ordering::Less],
                    Value::Int(2) => &[Ordering::Greater, Ordering::Equal],
                    Value::Int(3) => &[Ordering::Less, Ordering::Equal],
                    Value::Int(4) => &[Ordering::Equal],
                    _ => return Err(UNSUPPORTED),
                };
                let operand = |field| Operand::parse(value.field(field)).ok_or(UNSUPPORTED);
                Query::Compare([operand("exp1")?, operand("exp2")?], orders)
            }
            _ => return Err(UNSUPPORTED),
        })
    }
}

impl Operand {
    fn parse(value: &Value) -> Option<Self> {
        let constant = value.field("val");
        Some(Operand::Constant(match (value.class(), constant.field("value")) {
            ("javax.management.AttributeValueExp", _) => {
                return value.field("attr").text().map(Operand::Attribute);
            }
            ("javax.management.StringValueExp", _) => Scalar::Text(constant.text()?),
            ("javax.management.NumericValueExp", Value::Int(number)) => match constant.class() {
                "java.lang.Long" => Scalar::Long(*number),
                _ => Scalar::Double(*number as f64),
            },
            ("javax.management.NumericValueExp", Value::Float(number)) => Scalar::Double(*number),
            _ => return None,
        }))
    }

    fn scalar(&self, bean: &impl Candidate) -> Option<Scalar> {
        match self {
            Operand::Attribute(name) => bean.scalar(name),
            Operand::Constant(constant) => Some(constant.clone()),
        }
    }
}
