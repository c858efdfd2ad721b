//! Checks the properties of the fuzz targets `jaas` and `sasl` on seeded mutations of their corpus.

mod checks;
mod mutations;

#[test]
fn any_jaas_text_parses_or_names_a_line_and_can_be_quoted() {
    let seeds: [&[u8]; 2] = [
        include_bytes!("../../../../fuzz/corpus/jaas/seed-entry"),
        include_bytes!("../../../../fuzz/corpus/jaas/seed-file"),
    ];
    mutations::inputs(&seeds, 4_000).iter().for_each(|input| checks::jaas(input));
}

#[test]
fn no_sasl_message_authenticates_without_the_password_or_as_another_user() {
    let seeds: [&[u8]; 3] = [
        include_bytes!("../../../../fuzz/corpus/sasl/seed-plain"),
        include_bytes!("../../../../fuzz/corpus/sasl/seed-scram-client"),
        include_bytes!("../../../../fuzz/corpus/sasl/seed-scram-server"),
    ];
    mutations::inputs(&seeds, 600).iter().for_each(|input| checks::sasl(input));
}
