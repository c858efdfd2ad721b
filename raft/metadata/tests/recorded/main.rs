//! Configs and metadata logs, compared with what was recorded from Kafka.

mod config_alter;
mod config_describe;
mod config_static;
mod config_values;
mod kafka_logs;
