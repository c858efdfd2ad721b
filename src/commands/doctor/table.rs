//! The recommended settings of `deploy/tuning.tsv`, whose header explains the columns.

use super::Finding;

const TABLE: &str = include_str!("../../../deploy/tuning.tsv");

#[derive(Clone, Copy)]
pub struct Setting {
    pub name: &'static str,
    pub file: &'static str,
    pub value: &'static str,
    accepted: &'static str,
    pub why: &'static str,
}

pub fn all() -> impl Iterator<Item = Setting> {
    TABLE.lines().filter(|line| !line.starts_with('#')).map(|line| {
        let columns: Vec<&str> = line.split('\t').collect();
        let [name, file, value, accepted, why] = columns.try_into().expect("the table has five columns");
        Setting { name, file, value, accepted, why }
    })
}

pub fn get(name: &str) -> Setting {
    all().find(|setting| setting.name == name).expect("the checks name only rows of the table")
}

impl Setting {
    pub fn accepts(&self, found: &str) -> bool {
        let number = |text: &str| text.split_whitespace().next_back()?.parse::<u64>().ok();
        let is_within = match (self.accepted.split_at_checked(2), number(found)) {
            (Some((">=", least)), Some(found)) => number(least).is_some_and(|least| found >= least),
            (Some((">=", _)), None) => found == "unlimited",
            (Some(("<=", most)), Some(found)) => number(most).is_some_and(|most| found <= most),
            _ => found == self.accepted,
        };
        is_within || found == self.value
    }

    /// Returns a passed check if `found` meets the recommendation, and otherwise a warning with this row's
    /// reason.
    pub fn judge(&self, found: &str, change: &str) -> Finding {
        let finding = Finding::ok(self.name, found);
        if self.accepts(found) { finding } else { finding.warn(self.why, change) }
    }
}
