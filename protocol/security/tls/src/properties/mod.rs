//! Checks the properties of the fuzz targets `jks`, `subject`, `path` and `rules` on seeded mutations of
//! their corpus.

mod checks;
#[path = "../../../sasl/tests/properties/mutations.rs"]
mod mutations;

use crate::stores::jks;
use crate::{path, principal};

#[test]
fn any_jks_file_is_read_within_its_size_and_not_with_a_wrong_password() {
    let seeds: [&[u8]; 2] = [
        include_bytes!("../../../../fuzz/corpus/jks/seed-keys"),
        include_bytes!("../../../../fuzz/corpus/jks/seed-trusted"),
    ];
    mutations::inputs(&seeds, 1_000).iter().for_each(|input| checks::jks(input));
}

#[test]
fn no_value_in_a_subject_passes_for_another_attribute() {
    let seeds: [&[u8]; 1] = [include_bytes!("../../../../fuzz/corpus/subject/seed-escapes")];
    mutations::inputs(&seeds, 10_000).iter().for_each(|input| checks::subject(input));
}

#[test]
fn the_first_matching_rule_decides_for_any_rules_and_subject() {
    let seeds: [&[u8]; 2] = [
        include_bytes!("../../../../fuzz/corpus/rules/seed-groups"),
        include_bytes!("../../../../fuzz/corpus/rules/seed-look-around"),
    ];
    mutations::inputs(&seeds, 400).iter().for_each(|input| checks::rules(input));
}

#[test]
fn no_chain_passes_without_signatures_an_anchor_and_valid_dates() {
    let seeds: [&[u8]; 3] = [
        include_bytes!("../../../../fuzz/corpus/path/seed-constraints"),
        include_bytes!("../../../../fuzz/corpus/path/seed-crls"),
        include_bytes!("../../../../fuzz/corpus/path/seed-policies"),
    ];
    mutations::inputs(&seeds, 3_000).iter().for_each(|input| checks::path(input));
}
