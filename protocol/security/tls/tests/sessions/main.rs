//! TLS sessions with real keys: handshakes and the HTTP client.

mod handshakes;
mod http;
