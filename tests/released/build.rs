//! Compiles the schemas of the upgraded services.

fn main() {
    onebox_schema::build("src/billing/billing.proto");
    onebox_schema::build_with_imports("src/library/library.proto", &["src/billing"]);
    onebox_schema::build("src/payments/payments.proto");
    onebox_schema::build("src/club/club.proto");
}
