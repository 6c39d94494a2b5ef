//! The requests that release 0.2.0 sent. Its marks depend on them, also where they were wrong.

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
    check(b"tag\nK\xe1va\n\xc8aj\nPep\xf8", "format 4", "Pepø");
}
