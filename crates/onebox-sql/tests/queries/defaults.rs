//! Default values in the JSON of a row, which queries, mirrors and exports share.

use onebox_service::TableInfo;
use onebox_sql::columns::{Cell, Layout};
use serde_json::json;

use crate::sales::compile;
use crate::things::THINGS;

static ORDERS: TableInfo = TableInfo { row: "defaults.Order", key: &[], ..THINGS };

#[test]
fn the_json_of_a_row_has_zeros_but_no_absent_fields() {
    let one_empty_line = b"\x0a\x00";
    let cells = Layout::new(&compile("defaults.proto"), &ORDERS).cells(one_empty_line).unwrap();
    let lines = json!([{ "amount": "0", "isPaid": false, "note": "" }]);
    assert_eq!(cells, [Cell::Json(lines), Cell::Null]);
}
