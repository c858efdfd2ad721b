//! The node's metrics, and their formats. `table/` defines each metric once, as a function of a view; the
//! other modules render that table for Prometheus, as MBeans, for Jolokia and by the JMX exporter's rules.
//! `admin` has the ports.

pub mod bean;
mod clients;
pub mod exporter;
pub mod history;
pub mod jar;
pub mod jolokia;
pub mod mbeans;
pub mod names;
pub mod prometheus;
#[cfg(test)]
mod reference;
pub mod table;

pub use mbeans::filter as bean_filter;
