//! The globals of the web platform, such as `URL`.
//!
//! Each request copies the heap of its engine. A module of the folder `globals` therefore enters the
//! heap only when the script uses it. The module ends with one statement `export { … };`.

mod conversions;
mod lookups;
mod random;

use std::sync::LazyLock;

use onebox_quickjs::{Bytecode, Machine, Stopped, Value as Js};

use super::operation::Entry;
use super::session::Session;
use crate::limits::START;

const MODULES: &[(&str, &str)] = &[
    ("amounts", include_str!("globals/amounts.js")),
    ("clone", include_str!("globals/clone.js")),
    ("crypto", include_str!("globals/crypto.js")),
    ("encoding", include_str!("globals/encoding.js")),
    ("exception", include_str!("globals/exception.js")),
    ("intl", include_str!("globals/intl.js")),
    ("intl_collator", include_str!("globals/intl_collator.js")),
    ("intl_dates", include_str!("globals/intl_dates.js")),
    ("intl_digits", include_str!("globals/intl_digits.js")),
    ("intl_locale", include_str!("globals/intl_locale.js")),
    ("intl_numbers", include_str!("globals/intl_numbers.js")),
    ("intl_options", include_str!("globals/intl_options.js")),
    ("intl_patterns", include_str!("globals/intl_patterns.js")),
    ("intl_phrases", include_str!("globals/intl_phrases.js")),
    ("node_dates", include_str!("globals/node_dates.js")),
    ("prepare", include_str!("globals/prepare.js")),
    ("printed_dates", include_str!("globals/printed_dates.js")),
    ("url", include_str!("globals/url.js")),
];

static COMPILED: LazyLock<Vec<Bytecode>> = LazyLock::new(|| {
    let compiler = Machine::new([].into_iter(), START);
    Vec::from_iter(MODULES.iter().map(|(name, source)| {
        let function =
            format!("(host, load) => {{ {} }}", source.replace("\nexport {", "\nreturn {"));
        compiler.compile(c"onebox", &function).unwrap_or_else(|stopped| {
            panic!("the module {name} is invalid: {:?}", compiler.take_stop(stopped))
        })
    }))
});

/// Compiles the modules, so that no request spends its time on that.
pub(super) fn compile() {
    LazyLock::force(&COMPILED);
}

impl Session {
    /// Returns `typeof` of a global or of its member. Needs the engine of specs.
    pub(crate) fn type_of(&self, path: &str) -> Result<String, String> {
        let found = self.machine().string(path).and_then(|it| self.helper(Entry::TypeOf, [&it]));
        found.and_then(|it| self.text(&it)).map_err(|stopped| self.describe(stopped))
    }

    /// Returns the function that creates the exports of a module.
    pub(super) fn load_module<'m>(&'m self, name: &Js<'m>) -> Result<Js<'m>, Stopped> {
        let name = self.text(name)?;
        let position = MODULES.iter().position(|it| it.0 == name).expect("the module exists");
        self.machine().run(&COMPILED[position], &mut |_, _| unreachable!("no function is called"))
    }
}
