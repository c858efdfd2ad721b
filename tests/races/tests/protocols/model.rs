//! Runs a model under loom, also with one ordering of the product weakened.

use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::Arc;

use races::sync::{HAS_DATA_RACE, WEAKENED};

/// A fence or an ordering in the product: its file, its function, and a text on its line.
#[derive(Clone, Copy, Debug)]
pub struct Step(pub &'static str, pub &'static str, pub &'static str);

/// Ends the search at the first violation.
struct Violation;

/// Whether `holds` returns true, without a data race, under every interleaving and memory order that loom
/// explores.
pub fn always(holds: impl Fn() -> bool + Send + Sync + 'static) -> bool {
    explore(None, holds)
}

/// Asserts that the model always holds, and that it fails if any one of `steps` is weakened. A bound on the
/// preemptions of an execution makes a long model affordable.
pub fn assert_guards(steps: &[Step], preemptions_max: Option<usize>, holds: fn() -> bool) {
    assert!(explore(preemptions_max, holds), "the product violates the model");
    for step in steps {
        WEAKENED.set(Some((step.0, line_of(*step))));
        let still_holds = explore(preemptions_max, holds);
        WEAKENED.set(None);
        assert!(!still_holds, "the model holds without {step:?}");
    }
}

/// Runs two threads on the same state.
pub fn race<S: 'static, A: 'static, B>(
    state: &Arc<S>,
    one: impl FnOnce(&S) -> A + 'static,
    other: impl FnOnce(&S) -> B,
) -> (A, B) {
    let shared = Arc::clone(state);
    let thread = loom::thread::spawn(move || one(&shared));
    let result = other(state);
    (thread.join().expect("it does not panic"), result)
}

fn explore(preemptions_max: Option<usize>, holds: impl Fn() -> bool + Send + Sync + 'static) -> bool {
    let mut model = loom::model::Builder::new();
    model.max_branches = 10_000;
    model.preemption_bound = preemptions_max;
    let execution = move || {
        HAS_DATA_RACE.set(false);
        if !holds() || HAS_DATA_RACE.get() {
            resume_unwind(Box::new(Violation));
        }
    };
    match catch_unwind(AssertUnwindSafe(|| model.check(execution))) {
        Ok(()) => true,
        Err(panic) if panic.is::<Violation>() => false,
        Err(panic) => resume_unwind(panic),
    }
}

fn line_of(step: Step) -> u32 {
    let Step(path, function, text) = step;
    let source = std::fs::read_to_string(format!("{}/../../{path}", env!("CARGO_MANIFEST_DIR"))).expect(path);
    let lines = source.lines().zip(1..).skip_while(|(line, _)| !line.contains(&format!("fn {function}(")));
    let mut body = lines.take_while(|(line, _)| *line != "    }");
    let found = body.find(|(line, _)| line.contains(text) && !line.trim_start().starts_with("//"));
    found.unwrap_or_else(|| panic!("the product has no {step:?}")).1
}
