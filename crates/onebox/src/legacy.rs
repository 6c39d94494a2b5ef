//! The former names of the crate's types, functions and macros.

#![allow(deprecated, reason = "this module defines the deprecated names")]

use std::fs;
use std::path::Path;
use std::sync::Arc;

pub use onebox_simulator::legacy::{Ask, Record};
use onebox_spec::{Catalogue, page};
pub use onebox_verbs::main_with;

use crate::{CallResult, EncodedEvent, Random, Service};

/// The former name of [`EncodedEvent`].
#[deprecated(since = "0.2.0", note = "use `EncodedEvent`")]
pub type Fact = EncodedEvent;

/// The former name of [`Random`].
#[deprecated(since = "0.2.0", note = "use `Random`")]
pub type Chance = Random;

/// The former name of [`CallResult`].
#[deprecated(since = "0.2.0", note = "use `CallResult`")]
pub type Ended = CallResult;

/// The former name of [`events!`](crate::events).
#[deprecated(since = "0.2.0", note = "use `events!`")]
#[doc(hidden)]
#[macro_export]
macro_rules! facts {
    ($($event:expr),* $(,)?) => { $crate::events![$($event),*] };
}

/// The former name of [`uncovered_by_specs`](crate::uncovered_by_specs).
#[deprecated(since = "0.2.0", note = "use `uncovered_by_specs`")]
pub fn not_shown_by_specs(service: impl Service) -> Vec<String> {
    crate::uncovered_by_specs(service)
}

/// Checks that a folder has the pages of `spec --markdown`, in the present or the former layout.
/// With `UPDATE_EXPECT=1`, writes them.
///
/// # Panics
/// If a page is missing, is outdated, or belongs to no method.
#[deprecated(since = "0.2.0", note = "generate the pages with `spec --markdown --out`")]
pub fn check_pages(service: impl Service, folder: impl AsRef<Path>) {
    let (folder, service) = (folder.as_ref(), Arc::new(service));
    let (catalogue, specs) = (Catalogue::new(service.schema()), service.specs());
    let pages = page::pages(&catalogue, &specs);
    let mut former = page::pages_with(&catalogue, &specs, |_| "");
    former[0].text = (former[0].text.replacen("The methods of", "What", 1)).replacen(
        ", with examples.",
        " does, method by method, example by example.",
        1,
    );
    if std::env::var_os("UPDATE_EXPECT").is_some() {
        fs::create_dir_all(folder).expect("the folder of the pages can be created");
        for page in &pages {
            fs::write(folder.join(&page.file), &page.text).expect("a page can be written");
        }
    }
    for (page, former) in pages.iter().zip(&former) {
        let path = folder.join(&page.file);
        let is_current =
            fs::read_to_string(&path).is_ok_and(|text| text == page.text || text == former.text);
        assert!(is_current, "{} is outdated; run the test with UPDATE_EXPECT=1", path.display());
    }
    for file in fs::read_dir(folder).expect("the folder of the pages exists").flatten() {
        let is_page = pages.iter().any(|page| *page.file == *file.file_name());
        assert!(is_page, "{} belongs to no method; remove it", file.path().display());
    }
}
