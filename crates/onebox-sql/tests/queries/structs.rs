//! The cells of a `google.protobuf.Struct`, which queries, mirrors and exports share.

use onebox_service::TableInfo;
use onebox_sql::columns::{Cell, Layout};
use onebox_sql::struct_numbers::has_struct;
use prost::Message;
use prost_reflect::DynamicMessage;
use serde_json::{Value, json};

use crate::things::{POOL, THINGS};

static NOTED: TableInfo = TableInfo { row: "test.Noted", key: &[], ..THINGS };

fn noted(json: &Value) -> DynamicMessage {
    DynamicMessage::deserialize(POOL.get_message_by_name(NOTED.row).unwrap(), json).unwrap()
}

#[test]
fn whole_numbers_have_no_fraction_in_a_struct_and_keep_it_in_a_double() {
    let note = json!({ "a": [17, -3, 0.5, 1e300, "1.0", null, { "b": 0 }] });
    let mut row = json!({ "allNotes": [note, {}], "named": { "rates": note }, "rates": [2.0] });
    row["inner"] = row.clone();
    let cells = Layout::new(&POOL, &NOTED).cells(&noted(&row).encode_to_vec()).unwrap();
    let names = ["allNotes", "named", "rates", "inner"];
    assert_eq!(cells, names.map(|name| Cell::Json(row[name].clone())));
    let found = names.map(|name| has_struct(&noted(&json!({ name: row[name] }))));
    assert_eq!(found, [true, true, false, true]);
}
