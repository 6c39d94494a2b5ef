//! The requests that release 0.3.0 sent. Its marks depend on them, also where they were wrong.

use crate::check;

#[test]
fn a_former_run_keeps_its_requests_where_a_new_run_stops() {
    for (file, expected) in [
        ("shoe\n1", r#"{"shoe":1}"#),
        ("ranks\n\"128,256,512\"", r#"{"ranks":[128256512]}"#),
        ("count,pin\n1,2\npin,count\n3,4", r#"{"count":3,"pin":4}"#),
        ("count,pin\n1,2\ncount,pin,paid\n3,4,t", r#"{"count":3,"pin":4,"paid":true}"#),
    ] {
        check(file, "", "error: line");
        check(file, "former run", expected);
    }
}
