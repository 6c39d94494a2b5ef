//! Logs the console in at `oidc-provider`, which issues the shape of token of each common provider.
//! The settings are the recipes of the manual.

use test_harness::succeed;

use super::script;
use crate::setup::programs::{in_chromium, installed};
use crate::setup::server::INVENTORY;
use crate::turn;

#[test]
#[ignore = "needs oidc-provider and Chromium; run tests/all"]
fn the_recipe_of_each_provider_works_for_the_api_and_the_console() {
    let modules = installed("oidc-provider", "node_modules");
    let mut node = in_chromium("world/providers.mjs");
    let _turn = turn();
    succeed(
        node.arg(modules).arg(INVENTORY).arg(script("../../../docs/operate/identity-providers.md")),
    );
}
