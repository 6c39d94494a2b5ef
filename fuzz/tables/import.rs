//! Reads a file as the verb `import` does, for a request with a field of each kind.

use onebox_spreadsheets::{Field, Kind, Options, Table};
use serde_json::value::RawValue;

/// The first line of `data` has flags with their values. `to_file` makes a file of the rest.
pub fn check(data: &[u8], to_file: impl Fn(&[u8]) -> Vec<u8>) {
    let Some(end) = data.iter().position(|byte| *byte == b'\n') else { return };
    let flags = String::from_utf8_lossy(&data[..end]);
    let mut words = flags.split(' ');
    let mut options = Options { as_former_run: flags.ends_with(" old"), ..Options::default() };
    while let (Some(flag), Some(value)) = (words.next(), words.next()) {
        // An unknown flag leaves the file worth reading.
        _ = options.add(flag, value);
    }
    let file = to_file(&data[end + 1..]);
    let Ok(mut table) = Table::open(&mut &file[..], &fields(), &options, &mut |_| None) else {
        return;
    };
    let rejected = table.rejected_rows("name");
    let mut count = 0;
    while let Some(row) = table.next_row().expect("the survey has read this row") {
        count += 1;
        let mut json = String::new();
        match table.write_request(&row, &mut json) {
            Ok(()) => {
                assert!(serde_json::from_str::<&RawValue>(&json).is_ok(), "invalid JSON: {json}");
                assert!(!json.contains('\n'), "a request is one line of a stream: {json}");
                _ = table.identify(&row, "Put", json.as_bytes()).expect("files can be written");
            }
            Err(reason) => assert!(!rejected.encode(&row, "", &reason).is_empty()),
        }
    }
    assert_eq!(count, table.row_count);
}

fn fields() -> Vec<Field> {
    let text = |name| Field::new(name, Kind::Text);
    let integer = |name| Field::new(name, Kind::Integer);
    vec![
        text("a"),
        Field::new("b", Kind::Bytes),
        integer("i"),
        Field::new("f", Kind::Float),
        Field::new("s", Kind::Switch),
        Field::new("e", Kind::Enum(vec![("SIZE_UNSPECIFIED".into(), 0), ("SIZE_LARGE".into(), 1)])),
        Field::new("t", Kind::Time),
        Field::new("d", Kind::Duration),
        Field::new("o", Kind::Message(vec![text("x")])),
        Field::new(
            "m",
            Kind::Money(vec![text("currency_code"), integer("units"), integer("nanos")]),
        ),
        Field::new("y", Kind::Date(vec![integer("year"), integer("month"), integer("day")])),
        Field::new("c", Kind::Decimal(vec![text("value")])),
        Field { is_repeated: true, ..text("l") },
        Field { is_repeated: true, ..integer("n") },
    ]
}
