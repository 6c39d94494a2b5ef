//! The requests that former releases sent. Their marks depend on them, also where they were wrong.

use crate::check;

#[test]
fn the_former_reading_has_no_later_spelling_and_ignores_later_options() {
    for (file, expected) in [
        ("tag\n\"Blue\" edition", r#"{"tags":["Blue edition"]}"#),
        ("tag\n\"27\\\" black\"", r#"{"tags":["27\\ black\""]}"#),
        ("tag\n\"a\r\nb\\n\"\nNULL", r#"{"tags":["a\nb\\n"]}{"tags":["NULL"]}"#),
        ("tag\n\"{a,b}\"\n['a']", r#"{"tags":["{a,b}"]}{"tags":["['a']"]}"#),
        ("tag,count\na,1\nb,2\nTotal,3", r#"{"tags":["Total"],"count":3}"#),
        ("shoe,photo\nSHOE_x,\\x00", r#"{"shoe":"SHOE_X","photo":"\\x00"}"#),
        (",count\n0,1\n1,1", "error: line 2"),
    ] {
        check(file, "format 4 --dialect postgres --null NULL --footer 1", expected);
    }
    for file in ["weight\n$5", "count\n1e3", "at\n1709294400", "hold\nP1D", "paid\nja", "rate\n1,5"]
    {
        check(file, "format 4", "<2: ");
    }
}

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
        check(file, "format 4", expected);
    }
}
