//! The route `node/links`: the node's link metrics, with one row for each peer.

use crate::metrics::table::TABLE;
use crate::view::View;
use crate::view::metric::Value;
use console::api::node::{Link, Links};
use std::collections::BTreeMap;

const BEAN: &str = "corelog.network:type=Link,";

/// A row has a field for each attribute of the peer's MBean.
pub fn list(view: &View) -> Links {
    let mut rows = BTreeMap::new();
    for metric in TABLE.iter().filter(|it| it.bean.starts_with(BEAN)) {
        metric.values(view, &mut |labels, value| {
            let [role, peer] = labels else { return };
            let order = (peer.parse::<u32>().unwrap_or(u32::MAX), (*peer).to_owned());
            let new = || Link { role: (*role).to_owned(), peer: (*peer).to_owned(), ..Link::default() };
            set(rows.entry(order).or_insert_with(new), metric.attribute, &value);
        });
    }
    Links { links: rows.into_values().collect() }
}

fn set(link: &mut Link, attribute: &str, value: &Value<'_>) {
    match (attribute, value) {
        ("round-trip-ms", &Value::Float(ms)) => link.round_trip_ms = Some(ms),
        ("round-trip-min-ms", &Value::Float(ms)) => link.round_trip_min_ms = Some(ms),
        ("segments-total", &Value::Int(count)) => link.segments_total = count.try_into().ok(),
        ("retransmissions-total", &Value::Int(count)) => link.retransmissions_total = count.try_into().ok(),
        ("duplicates-total", &Value::Int(count)) => link.duplicates_total = count.try_into().ok(),
        ("fetch-window", &Value::Int(count)) => link.fetch_window = count.try_into().ok(),
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_attribute_of_a_link_is_a_field_of_its_row() {
        let attributes = TABLE.iter().filter(|it| it.bean.starts_with(BEAN)).map(|it| it.attribute);
        let mut link = Link::default();
        for attribute in attributes {
            set(&mut link, attribute, &Value::Int(1));
            set(&mut link, attribute, &Value::Float(1.0));
            assert!(console::api::to_json(&link)[attribute].is_number(), "{attribute}");
        }
        assert_eq!(link.fetch_window, Some(1));
    }
}
