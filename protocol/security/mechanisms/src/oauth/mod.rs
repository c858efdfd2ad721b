//! OAUTHBEARER (RFC 7628, KIP-255, KIP-768) with Kafka's callback handlers and Strimzi's.

mod assertion;
mod claims;
mod endpoint;
mod filter;
pub mod jwks;
pub mod jwt;
mod keys;
pub(crate) mod login;
pub mod message;
mod refresh;
pub(crate) mod server;
mod signature;
mod strimzi;

#[cfg(test)]
mod tests;
