//! The route `node/links`: the node's link metrics, with one row for each peer.

use crate::metrics::table::TABLE;
use crate::view::View;
use crate::view::metric::Value as Figure;
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// A row has a field for each attribute of the peer's MBean.
pub fn list(view: &View) -> Value {
    let mut rows = BTreeMap::new();
    for metric in TABLE.iter().filter(|it| it.bean.starts_with("corelog.network:type=Link,")) {
        metric.values(view, &mut |labels, figure| {
            let [role, peer] = labels else { return };
            let order = (peer.parse::<u32>().unwrap_or(u32::MAX), (*peer).to_owned());
            rows.entry(order).or_insert_with(|| json!({"role": role, "peer": peer}))[metric.attribute] =
                match figure {
                    Figure::Int(count) => json!(count),
                    Figure::Float(ms) => json!(ms),
                    _ => Value::Null,
                };
        });
    }
    json!({"links": rows.into_values().collect::<Value>()})
}
