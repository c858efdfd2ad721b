//! Brings the kernel from the previous plan to the next one.
//!
//! Invariant: a step that fails is reported once and retried, and does not hold up the others.

use super::plan::{Action, Step};
use crate::os::{self, Context};

#[derive(Default)]
pub struct Applied {
    done: Vec<Step>,
    failed: Vec<Step>,
}

impl Applied {
    /// Returns the errors that are new.
    pub fn converge(
        &mut self,
        plan: Vec<Step>,
        is_retry_due: bool,
        mut perform: impl FnMut(&Action) -> Result<(), String>,
    ) -> Vec<String> {
        let previous = std::mem::take(self);
        let obsolete = previous.done.iter().rev().filter(|step| !plan.contains(step));
        // This fails if the card is gone, and with it the step's effect.
        obsolete.filter_map(|step| step.undo.as_ref()).for_each(|undo| drop(perform(undo)));
        let mut errors = Vec::new();
        for step in plan {
            let has_failed = previous.failed.contains(&step);
            if previous.done.contains(&step) {
                self.done.push(step);
            } else if has_failed && !is_retry_due {
                self.failed.push(step);
            } else if let Err(error) = perform(&step.action) {
                errors.extend((!has_failed).then_some(error));
                self.failed.push(step);
            } else {
                self.done.push(step);
            }
        }
        errors
    }

    pub fn failures(&self) -> impl Iterator<Item = String> {
        self.failed.iter().map(|step| match &step.action {
            Action::Run(line) => format!("`{line}` fails"),
            Action::Write(path, _) => format!("{path} cannot be written"),
        })
    }

    pub fn has(&self, action: &Action) -> bool {
        self.done.iter().any(|step| step.action == *action)
    }
}

pub fn perform(action: &Action) -> Result<(), String> {
    match action {
        Action::Run(line) => {
            let words: Vec<&str> = line.split(' ').collect();
            os::run(words[0], &words[1..]).map(drop).context(line)
        }
        Action::Write(path, text) => std::fs::write(path, text).context(path),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failed_steps_are_retried_and_obsolete_ones_undone_in_reverse() {
        let step = |name: char| Step {
            action: Action::Run(name.into()),
            undo: Some(Action::Run(name.to_ascii_uppercase().into())),
            basis: String::new(),
        };
        let mut applied = Applied::default();
        for (plan, is_retry_due, failing, expected, reported) in [
            ("abc", false, "b", "abc", "b"),
            ("abc", false, "b", "", ""),
            ("abc", true, "b", "b", ""),
            ("abc", true, "", "b", ""),
            ("ad", true, "C", "CBd", ""),
        ] {
            let mut performed = String::new();
            let errors = applied.converge(plan.chars().map(step).collect(), is_retry_due, |action| {
                let Action::Run(name) = action else { panic!("{action:?}") };
                performed += name;
                if name == failing { Err(name.clone()) } else { Ok(()) }
            });
            assert_eq!((performed.as_str(), errors.concat().as_str()), (expected, reported));
        }
    }
}
