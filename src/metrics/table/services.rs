//! The metrics of the services.

use crate::services::balancer::report::{self, State};
use crate::services::{health, strays};
use crate::view::metric::{Metric, gauge, meter};

pub static ROWS: &[Metric] = super::table! {
    /// 1 if the last round of a service, such as Cruise Control's reporter, succeeded; otherwise 0.
    gauge("corelog.server:type=Service,name=Up,service=*", |_, out| health().into_iter().for_each(|(name, is_up)| out(&[name], is_up.into())));
    /// Stray partition directories in the log directory. `corelog cluster strays` lists and deletes them.
    gauge("corelog.log:type=LogManager,name=StrayDirectories,logDirectory=*", |_, out| strays::totals().iter().for_each(|(dir, it)| out(&[dir], it.count.into())));
    /// The size of those directories.
    gauge("corelog.log:type=LogManager,name=StrayBytes,logDirectory=*", |_, out| strays::totals().iter().for_each(|(dir, it)| out(&[dir], it.size_bytes.into())));
    /// 1 for the state of the automatic balancer on this node, and 0 for the others.
    gauge("corelog.server:type=Balancer,name=State,state=*", |_, out| {
        let current = report::current().state;
        State::ALL.into_iter().for_each(|state| out(&[state.name()], (state == current).into()));
    });
    /// 1 if a move of the balancer cannot finish or a goal is out of reach, else 0.
    gauge("corelog.server:type=Balancer,name=Stalled", |_, out| out(&[], (report::current().state == State::Stalled).into()));
    /// The balancer's moves in flight.
    gauge("corelog.server:type=Balancer,name=MovesInFlight", |_, out| out(&[], report::current().status.in_flight.len().into()));
    /// Moves that the balancer has planned and not yet started.
    gauge("corelog.server:type=Balancer,name=PendingMoves", |_, out| out(&[], report::current().status.pending_count.into()));
    /// Bytes that the balancer's moves have yet to copy.
    gauge("corelog.server:type=Balancer,name=RemainingBytes", |_, out| out(&[], report::current().status.remaining_bytes.into()));
    /// Moves that the balancer has completed, by reason.
    meter("corelog.server:type=Balancer,name=MovesPerSec,reason=*", "moves", |_, out| {
        report::current().completed_counts.iter().for_each(|(reason, count)| out(&[reason], (*count).into()));
    });
};
