//! Files as spreadsheets and databases save them.

mod dialects;
mod doubts;
mod former_release;
mod joined;
mod values;
#[cfg(feature = "xlsx")]
mod workbooks;

use onebox_spreadsheets::{Field, Identities, Kind, Options, Table};

fn fields() -> Vec<Field> {
    let field =
        |name: &str, kind| Field { is_repeated: name.ends_with('s'), ..Field::new(name, kind) };
    let values = |names: &str| Kind::Enum(names.split(' ').map(str::to_owned).zip(0..).collect());
    vec![
        field("full_name", Kind::Text),
        field("count", Kind::Integer),
        field("weight", Kind::Float),
        field("at", Kind::Time),
        field("hold", Kind::Duration),
        field("paid", Kind::Switch),
        field("size", values("SIZE_SMALL SIZE_VERY_LARGE")),
        field("tags", Kind::Text),
        field("lines", Kind::Message(vec![field("sku", Kind::Text)])),
        field("ranks", Kind::Integer),
        field("photo", Kind::Bytes),
        field("shoe", values("SHOE_1 SHOE_X SHOE_x SHOE_3")),
        field("price", Kind::Money(vec![field("currency_code", Kind::Text)])),
        field("born", Kind::Date(vec![field("year", Kind::Integer)])),
        Field { json_name: Some("vat".into()), ..field("rate", Kind::Decimal(Vec::new())) },
        Field { is_secret: true, ..field("pin", Kind::Integer) },
    ]
}

fn open(file: impl AsRef<[u8]>, words: &str) -> Result<Table, String> {
    let words = Vec::from_iter(words.split_whitespace());
    let mut options = Options::default();
    let mut answers = Vec::new();
    for pair in words.chunks(2) {
        match pair[0] {
            "answer" => answers.insert(0, pair[1].to_owned()),
            "former" => options.as_former_run = true,
            flag => options.add(flag, pair[1].trim_matches('\'')).unwrap(),
        }
    }
    Table::open(&mut file.as_ref(), &fields(), &options, &mut |_| answers.pop())
}

/// Returns the requests and the rejections, or the error of the whole file.
fn read(file: impl AsRef<[u8]>, options: &str) -> String {
    let (mut table, mut all) = match open(file, options) {
        Ok(table) => (table, String::new()),
        Err(error) => return format!("error: {error}"),
    };
    while let Some(row) = table.next_row().unwrap() {
        let mut json = String::new();
        let written = table.write_request(&row, &mut json);
        match written.and_then(|()| table.identify(&row, "M", json.as_bytes()).unwrap()) {
            Ok(_) => all += &json,
            Err(reason) => all += &format!("<{}: {reason}>", row.line),
        }
    }
    all
}

#[track_caller]
fn check(file: impl AsRef<[u8]>, options: &str, expected: &str) {
    let found = read(file, options);
    assert!(found.contains(expected), "{expected} is not in {found}");
}

/// Checks all requests. They must be the same with the flags that the table states, and after each
/// row has passed alone through two files of rejected rows.
#[track_caller]
fn check_all(file: impl AsRef<[u8]>, options: &str, expected: &str) {
    assert_eq!(read(&file, options), expected);
    let mut table = open(&file, options).unwrap();
    assert_eq!(table.warnings, [""; 0]);
    let flags = String::from_iter(table.reading().iter().map(|it| format!("{} '{}' ", it.0, it.1)));
    assert_eq!(read(&file, &flags), expected, "{flags}");
    let given = options.split("answer").next().unwrap();
    let mut again = String::new();
    while let Some(rejected) = reject_next(&mut table) {
        again += &read(reject_next(&mut open(rejected, given).unwrap()).unwrap(), given);
    }
    assert_eq!(again, expected, "as rejected rows");
}

/// Returns a file of rejected rows with only the next row.
fn reject_next(table: &mut Table) -> Option<Vec<u8>> {
    let row = table.next_row().unwrap()?;
    let reason = table.write_request(&row, &mut String::new()).err();
    let reason = reason.as_deref().unwrap_or("no item x [read with --scale count=9]");
    let encoder = table.rejected_rows("a");
    Some([encoder.header(), encoder.encode(&row, "", reason)].concat())
}

/// Checks that one warning names the line and the option.
#[track_caller]
fn check_warning(file: impl AsRef<[u8]>, options: &str, line: u64, option: &str) {
    let warnings = open(file, options).unwrap().warnings;
    let fits = |it: &String| it.starts_with(&format!("line {line}")) && it.contains(option);
    assert!(warnings.iter().any(fits), "{warnings:?}");
}

#[test]
fn an_object_without_a_value_is_an_empty_row() {
    let json = "{}\n{\"count\":0}\n{ }\n{\"count\": null ,\"paid\":null}\n";
    for file in [json, "count,paid\n,\n0,\n,\n"] {
        assert_eq!(read(file, ""), r#"{"count":0}"#);
        let table = open(file, "--set weight=1").unwrap();
        assert_eq!((table.row_count, table.skipped_count), (1, 0));
    }
    check(format!("{json}null\n"), "", "<5: the line is no object");
}

#[test]
fn each_way_to_save_a_table_gives_the_same_requests() {
    let plain = "full_name,count\nJörg,1200\nAnn,-3\n";
    let utf16 = |text: &str| Vec::from_iter(text.encode_utf16().flat_map(u16::to_le_bytes));
    for file in [
        plain.into(),
        plain.replace('\n', "\r").into(),
        plain.replace(',', " | ").into(),
        utf16(&format!("\u{feff}{}", plain.replace(',', "\t"))),
        "Count;;\r\n\"Q4, draft\r\n\r\nFULL NAME;Count;\r\n\
         Jörg;1.200;\r\n;;\r\nAnn;-3,00;"
            .into(),
        "sep=,\nfullName,count\nJörg,1 200\nfullName,count\n\"Ann\",(3)".into(),
        "{\"Full Name\":\"J\\u00f6rg\",\"count\":\"1200\"}\n\n\
         {\"count\":-3.0,\"full_name\":\"Ann\"}"
            .into(),
    ] {
        let expected = r#"{"full_name":"Jörg","count":1200}{"full_name":"Ann","count":-3}"#;
        assert_eq!(read(&file, ""), expected, "{}", String::from_utf8_lossy(&file));
    }
}

#[test]
fn a_doubt_names_its_line_and_its_option() {
    check("count\n1\n1.234", "", "error: line 3, column \"count\": \"1.234\" has a decimal mark");
    check("count\n1.234", "answer comma", ":1234}");
    check("count;paid\n1,000;\n1,5;", "", "add --decimal");
    check("weight;paid\n1,000;\n1,5;\n1.5;", "", "add --decimal");
    check("count\n12.00\n12.50", "", "add --scale");
    check("count\n12\n12.5", "--scale count=2", r#"{"count":1200}{"count":1250}"#);
    check("at\n01/02/2024", "", "add --dates");
    check("at\n01/02/2024\n01/13/2024", "", "2024-01-02T00:00:00Z");
    check("at\n15/03/26\n31/04/26", "", "add --dates");
    check("at\n01/02/24", "--dates dmy", "2024-02-01T00:00:00Z");
    check("at\n2024-02-01 10:00", "", "add --time-zone");
    check(b"tag\n\xcc\xee\xf1\xea\xe2\xe0", "", "line 2 is not UTF-8");
    check(b"tag\n\xcc\xee\xf1\xea\xe2\xe0", "--encoding cp1251", "Москва");
    check(b"tag\n\xc3\xb6\n\xf6", "", "line 3 is not UTF-8");
}

#[test]
fn cells_become_values_of_their_fields() {
    for time in
        ["1.2.2024 13:05", "Feb 1, 2024 1:05 PM", "2024-02-01 12:05:00+00", "2024/2/1 12:05 UTC"]
    {
        check(format!("at;paid\n{time};"), "--time-zone +01:00", "2024-02-01T12:05:00Z");
    }
    check("count\n18446744073709551615.0", "", ":18446744073709551615}");
    check("count\n1.25E+02", "", ":125}");
    check("# note\n{\"count\":1}", "", ">{\"count\":1}");
    check("count\n1.23457E+11", "", "lost digits");
    check("weight;count\n,5;NULL", "", r#"{"weight":0.5}"#);
    check("paid,size\nt,very large", "", r#"{"paid":true,"size":"SIZE_VERY_LARGE"}"#);
    check("hold\n01:30:00", "", "5400.000000000s");
    check("full_name\n007\n NULL", "", r#"{"full_name":"007"}{"full_name":" NULL"}"#);
    check("tag,sku\n[new],x", "", r#"{"tags":["[new]"],"lines":[{"sku":"x"}]}"#);
    check("lines;paid\n{}],\"count\":[1;", "", "is not JSON");
}

#[test]
fn no_column_and_no_row_is_lost_silently() {
    check("count,Qty\n1,2", "", "error: no field has the name of the column \"Qty\"");
    check(
        "count,Qty\n1,2",
        "--ignore count --map qty=count --set paid=no",
        r#"{"count":2,"paid":false}"#,
    );
    check("count,count\n1,2", "", "second source");
    check(",count\n0,2", "", "--ignore 1");
    check("1;x", "--columns count --columns tag", r#"{"count":1,"tags":["x"]}"#);
    check("tag,count\r\n\"a\r\nb\",1\r\n\r\nc,1,5\r\n", "", "<5: the row has 3 cells");
    check("tag,count\n\"a,1\n\"b,2\n", "", "error: line 2: the quote");
    check("count,tag\n1,\"a", "", "error: line 2: the quote");
    check("{\"count\":1,\"Count\":2}", "", "twice");
    check("id,count\n7,1\n7,2\n,3", "--key id", "has the key \"7\"><4: the key id is empty>");
    check("[{\"count\":1}]", "", "one object per line");
    check(b"PK\x03\x04", "", "save the sheet as CSV");
    check(format!("{{{}", "x".repeat(17 << 20)), "", "exceeds 16 MiB");
}

#[test]
fn a_rejected_row_keeps_its_import_and_its_occurrence() {
    for file in ["count;tag\n1;a\n1;a\n", "{\"count\":1}\n{\"count\":1}"] {
        let mut bytes = file.as_bytes().to_vec();
        for round in 0..3 {
            let mut table = open(&bytes, "").unwrap();
            assert_eq!(table.import.as_deref(), (round > 0).then_some("2024-01"));
            let (rejected, mut identity) = (table.rejected_rows("2024-01"), String::new());
            while let Some(row) = table.next_row().unwrap() {
                identity = table.identify(&row, "M", b"request").unwrap().unwrap();
                bytes = [rejected.header(), rejected.encode(&row, &identity, "a; \"b\"")].concat();
            }
            // With another hash, the rows of earlier imports would take effect again.
            assert_eq!(identity, "87dfddf465ff0ac6d44003e7-2");
            assert_eq!(read(&bytes, "").repeat(2), read(file, ""));
        }
    }
}

#[test]
fn occurrences_are_exact_beyond_the_memory() {
    let mut identities = Identities::default();
    for round in 1..=4 {
        for row in 0..70_000_u32 {
            let identity = identities.of_content("M", &row.to_le_bytes()).unwrap();
            assert_eq!(identity[25..].parse(), Ok(round), "row {row}");
        }
    }
}

#[test]
fn a_row_is_not_mistaken_for_the_header() {
    let (rows, numbers) = ("7,8,5\n7,8,3\n7,8,4\n", "--ignore 1 --ignore 2 --map 3=count");
    let all = r#"{"count":5}{"count":3}{"count":4}"#;
    check(format!("Ort,Artikel,Menge\n{rows}"), numbers, all);
    check(format!("\nOrt,Artikel,Menge\n{rows}"), numbers, all);
    check(format!("Ort,,Menge\n{rows}"), numbers, "by its name in --map");
    check(format!("Ort,,Menge\n{rows}"), &numbers.replace('3', "Menge"), all);
}

#[test]
fn a_doubled_quote_after_padding_is_one_quote() {
    check("count, full_name\n1, \"12\"\" pipe\"", "", r#""full_name":"12\" pipe""#);
}

#[test]
fn a_mended_row_does_not_share_the_identity_of_an_equal_row() {
    let kept = &Identities::default().of_content("M", b"request").unwrap()[..];
    for (formers, expected) in [([kept, ""], "12"), (["0-1", kept], "12"), ([kept, kept], "11")] {
        let rows = formers.map(|former| format!("name:a,{former},1\n")).concat();
        let mut table = open(format!("onebox_import,onebox_row,count\n{rows}"), "").unwrap();
        let mut occurrences = String::new();
        while let Some(row) = table.next_row().unwrap() {
            occurrences += &table.identify(&row, "M", b"request").unwrap().unwrap()[25..];
        }
        assert_eq!(occurrences, expected, "{formers:?}");
    }
}

#[test]
fn rows_above_a_value_that_names_a_field_are_not_dropped() {
    let file = "Artikel\nH1\nH2\nTAG\nH3\n";
    check(file, "--map 1=tags", "error: the header is unclear: line 4");
    check(file, "", "error: the header is unclear: line 4");
    check("Artikel\nTAG\nH3\n", "--map 1=tags", "error: the header is unclear: line 2");
    assert_eq!(read(file, "--map Artikel=tags").matches("tags").count(), 4);
    check("Title\ntag,Menge\na,1\n", "--map 2=count", r#"{"count":1,"tags":["a"]}"#);
}

#[test]
fn a_key_survives_the_loss_of_its_leading_zeros() {
    for column in ["id", "tag", "count"] {
        for (written, key) in [("001", "1"), ("1", "1"), ("00", "0"), ("100", "100")] {
            let mut table =
                open(format!("{column}\n{written}"), &format!("--key {column}")).unwrap();
            let row = table.next_row().unwrap().unwrap();
            assert_eq!(table.identify(&row, "M", b"").unwrap(), Ok(format!("{column}:{key}")));
            assert_eq!(table.notes.concat().contains("are one key"), written != key);
        }
    }
    check("id,count\n001,5\n1,5", "--key id", "<3: an earlier row of this file has the key");
    check("id,count\n0a,5\na,6", "--key id", r#"{"count":5}{"count":6}"#);
    check("id,count\n1.23457E+15,5", "--key id", "has lost digits");
}

#[test]
fn a_file_of_damaged_rows_keeps_its_import() {
    for file in ["count,tag\n1,a,b\n", "count,tag\n1\n", "{\"count\":1,\n"] {
        let mut table = open(file, "").unwrap();
        let (rejected, row) = (table.rejected_rows("a.csv"), table.next_row().unwrap().unwrap());
        let reason = table.write_request(&row, &mut String::new()).unwrap_err();
        let bytes = [rejected.header(), rejected.encode(&row, "", &reason)].concat();
        assert_eq!(open(bytes, "").unwrap().import.as_deref(), Some("a.csv"), "{file}");
    }
}
