//! Reads the metrics of the remote store. Without tiered storage they have no values.

use std::sync::atomic::{AtomicU64, Ordering};

use objects::{Metrics, Operation, OperationMetrics};

use crate::admin::metric::Out;
use crate::admin::view::View;

pub fn of_store(view: &View, out: &mut Out<'_>, of: fn(&Metrics) -> &AtomicU64) {
    if let Some(metrics) = &view.remote_store {
        out(&[], of(metrics).load(Ordering::Relaxed).into());
    }
}

pub fn store_operations(view: &View, out: &mut Out<'_>, of: fn(&OperationMetrics) -> &AtomicU64) {
    if let Some(metrics) = &view.remote_store {
        for operation in Operation::ALL {
            out(&[operation.name()], of(metrics.of(operation)).load(Ordering::Relaxed).into());
        }
    }
}
