//! The bare server: the minimum that a single-threaded broker must do for the generator's workloads. It gives
//! the machine's upper bound and is not a product.
//!
//! In each turn of its epoll loop it reads every readable connection once, checks CRCs and assigns offsets in
//! the receive buffer. Then it makes one vectored write per partition and one send per connection. Fetches
//! use sendfile. It supports only the generator's API versions, validates only checksums, trusts every
//! offset, and has no segment rolling or recovery. The gap to a broker is the cost of everything else.

mod partition;
pub mod replicated;
mod requests;
mod server;
mod write_back;

pub use server::serve;
