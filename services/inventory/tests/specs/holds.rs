//! All specs pass and cover the schema, and the example page is up to date.

use expect_test::expect_file;
use inventory::Inventory;
use onebox::Service;
use onebox_spec::{Catalogue, page};

#[test]
fn every_spec_passes_in_every_mode() {
    onebox::check_specs(Inventory);
}

#[test]
fn specs_cover_every_method_event_and_refusal() {
    assert_eq!(onebox::uncovered_by_specs(Inventory), Vec::<String>::new());
}

#[test]
fn the_example_page_is_current() {
    let pages = page::pages(&Catalogue::new(Inventory.schema()), &Inventory.specs());
    let page = pages.iter().find(|page| page.file == "cancel.md").expect("Cancel has specs");
    expect_file!["../../../../docs/reference/cancel.md"].assert_eq(&page.text);
}
