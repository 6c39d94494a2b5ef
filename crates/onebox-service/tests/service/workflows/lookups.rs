//! A run keeps the results of its lookups in a build with other data.

use onebox_service::Spec;
use onebox_service::workflow::{Flow, FlowResult, Workflow, resume, untyped};

use super::world::{Build, Text, World};

async fn call_thrice(flow: &Flow<'_>, data: fn(&str) -> String) -> FlowResult<String> {
    for lookup in ["a", "b", "a"] {
        let result = untyped::lookups(flow).borrow_mut().get(lookup, usize::MAX, data);
        flow.call(&Text(result)).await?;
    }
    Ok(String::new())
}

workflow!(OldData = 730, |flow, _| { call_thrice(flow, |it| format!("old {it}")).await });
workflow!(NewData = 731, |flow, _| { call_thrice(flow, |it| format!("new {it}")).await });

#[test]
fn later_data_changes_only_new_lookups() {
    let mut world = World::start::<OldData>("").unwrap();
    world.resume = resume::<NewData>;
    world.reply("old a", Ok(""));
    world.resume = resume::<OldData>;
    world.reply("new b", Ok(""));
    world.reply("old a", Ok(""));
    assert_eq!(world.calls(), ["old a", "new b", "old a"]);
    assert_eq!(world.state(), "Completed");
}
