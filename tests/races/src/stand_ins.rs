//! What the files of `shards` import from the rest of the product, reduced to what they use. None of it
//! synchronises threads.

pub mod backend {
    pub use crate::of_shards::bell::Bell;

    pub trait Backend {
        fn wake(&mut self, other: &Bell);
    }
}

pub mod clock {
    pub fn mono() -> protocol::Mono {
        protocol::Mono(0)
    }
}

pub mod messages {
    pub use crate::ids;

    pub mod event {
        use super::ids::{CoreId, Token};
        use super::mesh::Mesh;
        use super::peer::{PeerError, PeerRequest};

        pub enum Event {
            Mesh { from: CoreId, message: Mesh },
            PeerRequest { from: CoreId, token: Token, request: Box<PeerRequest> },
            PeerResponse { token: Token, result: Result<bytes::Bytes, PeerError> },
        }
    }

    pub mod mesh {
        use super::ids::Requester;

        pub enum Mesh {
            PartitionRequest { requester: Requester },
            CancelWatch { requester: Requester },
            Acknowledgement { requester: Requester },
            Response { requester: Requester },
            WatchFired(Requester),
            SnapshotStale(u32),
            JobTime(u32),
            LogsOpened(u32),
        }
    }

    pub mod peer {
        pub struct PeerError;
        pub struct PeerRequest;
    }
}

pub mod net {
    pub mod schedule {
        pub struct Account {
            pub is_light: bool,
            pub is_peer: bool,
        }
    }

    pub mod sockets {
        pub struct Moving;
    }
}

/// The product's queue, with a capacity that a model can fill.
pub mod spsc {
    use std::cell::Cell;

    pub use crate::of_shards::spsc::{Receiver, Sender};

    thread_local! {
        pub static CAPACITY_MAX: Cell<usize> = const { Cell::new(1) };
    }

    pub fn channel<T: Send>(capacity: usize) -> (Sender<T>, Receiver<T>) {
        crate::of_shards::spsc::channel(capacity.min(CAPACITY_MAX.get()))
    }
}

pub mod sys {
    /// An eventfd is a mark for the descriptor's number.
    pub mod wait {
        use std::cell::RefCell;
        use std::collections::BTreeSet;
        use std::os::fd::{AsFd, AsRawFd, BorrowedFd, OwnedFd, RawFd};

        thread_local! {
            static RAISED: RefCell<BTreeSet<RawFd>> = const { RefCell::new(BTreeSet::new()) };
        }

        pub fn eventfd() -> std::io::Result<OwnedFd> {
            let event = OwnedFd::from(std::fs::File::open("/dev/null")?);
            take_raised(event.as_fd());
            Ok(event)
        }

        pub fn raise(event: BorrowedFd<'_>) {
            RAISED.with_borrow_mut(|raised| raised.insert(event.as_raw_fd()));
        }

        /// Whether it was raised since the last call.
        pub fn take_raised(event: BorrowedFd<'_>) -> bool {
            RAISED.with_borrow_mut(|raised| raised.remove(&event.as_raw_fd()))
        }
    }
}
