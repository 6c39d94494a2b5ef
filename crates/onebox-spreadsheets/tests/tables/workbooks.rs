//! Workbooks, built from the XML of their rows.

use std::io::{Cursor, Write};

use zip::write::SimpleFileOptions;
use zip::{CompressionMethod, ZipWriter};

use crate::{check, check_all, check_warning, open, reject_next};

/// The styles 1 to 5: `0.00`, a date, a date with a time, a duration, and `00000`.
/// The styles 6 to 10: euros, francs, the local currency, percent, and a debit.
/// The styles 11 to 22 have the formats 171 to 182.
const STYLES: &str = r#"<styleSheet>
<numFmts><numFmt numFmtId="164" formatCode="[$-409]00000"/>
<numFmt numFmtId="165" formatCode="0.00 [$€-407]"/><numFmt numFmtId="166" formatCode="0 [$CHF]"/>
<numFmt numFmtId="167" formatCode="0 &quot;Dr&quot;"/>
<numFmt numFmtId="171" formatCode="&quot;NT$&quot;0"/>
<numFmt numFmtId="172" formatCode="0 &quot;Mio. €&quot;"/>
<numFmt numFmtId="173" formatCode="[$$-409]0"/>
<numFmt numFmtId="174" formatCode="[$$-1009]0"/>
<numFmt numFmtId="175" formatCode="0&quot; Dr&quot;;0&quot; Cr&quot;"/>
<numFmt numFmtId="176" formatCode="0&quot;%&quot;"/>
<numFmt numFmtId="177" formatCode="0 &quot;kg&quot;"/>
<numFmt numFmtId="178" formatCode="00000\-0000"/>
<numFmt numFmtId="179" formatCode="[&lt;=99999]00000;00000\-0000"/>
<numFmt numFmtId="180" formatCode="0#&quot; &quot;##&quot; &quot;##"/>
<numFmt numFmtId="181" formatCode="000\.000\-00"/>
<numFmt numFmtId="182" formatCode='#,##0'/></numFmts>
<cellXfs><xf numFmtId="0"/><xf numFmtId="2"/><xf numFmtId="14"/><xf numFmtId="22"/>
<xf numFmtId="46"/><xf numFmtId="164"/><xf numFmtId="165"/><xf numFmtId="166"/>
<xf numFmtId="7"/><xf numFmtId="9"/><xf numFmtId="167"/>
<xf numFmtId="171"/><xf numFmtId="172"/><xf numFmtId="173"/><xf numFmtId="174"/>
<xf numFmtId="175"/><xf numFmtId="176"/><xf numFmtId="177"/><xf numFmtId="178"/>
<xf numFmtId="179"/><xf numFmtId="180"/><xf numFmtId="181"/><xf numFmtId="182"/></cellXfs></styleSheet>"#;
const TYPES: &str = "http://schemas.openxmlformats.org/officeDocument/2006/relationships";

/// The sheets have the names S1, S2 and so on.
fn workbook(sheets: &[&str]) -> Vec<u8> {
    let mut archive = ZipWriter::new(Cursor::new(Vec::new()));
    let mut add = |name: &str, xml: &str| {
        let options = SimpleFileOptions::default().compression_method(CompressionMethod::Stored);
        archive.start_file(name, options).unwrap();
        archive.write_all(xml.as_bytes()).unwrap();
    };
    let link = |id, kind, to: &str| {
        format!(r#"<Relationship Id="r{id}" Type="{TYPES}/{kind}" Target="{to}"/>"#)
    };
    let mut names = String::new();
    let mut links = String::new();
    for (number, sheet) in (1..).zip(sheets) {
        add(&format!("xl/worksheets/{number}.xml"), &format!("<worksheet>{sheet}</worksheet>"));
        names += &format!(r#"<sheet name="S{number}" r:id="r{number}"/>"#);
        links += &link(number, "worksheet", &format!("worksheets/{number}.xml"));
    }
    let root = link(0, "officeDocument", "xl/workbook.xml");
    add("_rels/.rels", &format!("<Relationships>{root}</Relationships>"));
    add("xl/_rels/workbook.xml.rels", &format!("<Relationships>{links}</Relationships>"));
    add("xl/workbook.xml", &format!("<workbook><sheets>{names}</sheets></workbook>"));
    add("xl/styles.xml", STYLES);
    archive.finish().unwrap().into_inner()
}

/// `|` separates cells. A cell is XML, a number as `STYLE:VALUE`, or a text.
fn sheet(rows: &[&str]) -> String {
    let cell = |cell: &str| match cell.split_once(':') {
        _ if cell.starts_with('<') => cell.to_owned(),
        Some((style, value)) => format!(r#"<c s="{style}"><v>{value}</v></c>"#),
        None => format!(r#"<c t="inlineStr"><is><t>{cell}</t></is></c>"#),
    };
    let row = |row: &&str| format!("<row>{}</row>", String::from_iter(row.split('|').map(cell)));
    format!("<sheetData>{}</sheetData>", String::from_iter(rows.iter().map(row)))
}

fn rows(rows: &[&str]) -> Vec<u8> {
    workbook(&[&sheet(rows)])
}

#[test]
fn cells_keep_their_types() {
    let file = rows(&[
        "weight|count|at|hold|full_name",
        "0:1.234|0:0.30000000000000004|2:45352|4:1.5|5:1067",
        "1.234|<c/>|3:45352.5",
    ]);
    let expected = concat!(
        r#"{"weight":1.234,"count":30,"at":"2024-03-01T00:00:00Z","hold":"129600.000000000s","#,
        r#""full_name":"01067"}{"weight":1234.0,"at":"2024-03-01T12:00:00Z"}"#
    );
    check_all(file, "--scale count=2 --time-zone UTC answer comma", expected);
    check_warning(rows(&["count", "1:1200"]), "", 2, "--scale");
}

#[test]
fn a_number_has_all_digits_that_its_format_displays() {
    for (cell, digits) in [
        ("18:21341234", "021341234"),
        ("19:2134", "02134"),
        ("19:21341234", "021341234"),
        ("20:12345", "012345"),
        ("21:1", "00000001"),
        ("22:7", "7"),
    ] {
        let (file, number) = (rows(&["full_name|count", &[cell; 2].join("|")]), &cell[3..]);
        check_all(&file, "", &format!(r#"{{"full_name":"{digits}","count":{number}}}"#));
        // The marks of earlier runs depend on the digits.
        check(&file, "former run", &format!(r#""full_name":"{number}""#));
        let flags = open(&file, "").unwrap().reading();
        let flags = String::from_iter(flags.iter().map(|it| format!("{} {} ", it.0, it.1)));
        check(&file, &format!("{flags} former run"), &format!(r#""full_name":"{digits}""#));
    }
}

#[test]
fn hidden_rows_need_a_decision() {
    let visible = sheet(&["count", "0:1", "0:2", "<c/>", "0:3"]);
    let hide =
        |cell: &str, row: &str| visible.replace(&format!("<row>{cell}"), &format!("{row}{cell}"));
    let all = r#"{"count":1}{"count":2}{"count":3}"#;
    for row in [r#"<row hidden="1">"#, r#"<row r="3" hidden="true">"#] {
        let file = workbook(&[&visible, &hide(r#"<c s="0"><v>2"#, row)]);
        check_all(&file, "--sheet 1", all);
        check_warning(&file, "--sheet 2", 3, "--hidden skip or keep");
        check_all(&file, "--sheet 2 --hidden keep", all);
        check_all(&file, "--sheet 2 --hidden skip", r#"{"count":1}{"count":3}"#);
        let table = open(&file, "--sheet 2 answer skip").unwrap();
        assert_eq!((table.row_count, table.skipped_count), (2, 1));
    }
    check_all(workbook(&[&hide("<c/>", r#"<row hidden="1">"#)]), "", all);
    check("count\n1", "--hidden skip", "error: --hidden has no effect");
}

#[test]
fn a_sheet_can_have_a_last_column_without_a_name() {
    let file = rows(&["count", "0:1", "0:2|=1"]);
    check_all(file, "--map 2=full_name", r#"{"count":1}{"full_name":"=1","count":2}"#);
}

#[test]
fn a_lost_value_names_the_row_of_its_sheet() {
    let file = |cell| rows(&["A\ntitle", "<c/>", "full_name|count", "a\nb", cell]);
    check(
        file("0:1234567890123456789"),
        "",
        "<5: column \"full_name\": \"1.2345678901234568E+18\" may",
    );
    check(file("<c t=\"e\"><v>#DIV/0!</v></c>"), "", "is the error of a formula");
    check(file("<c><f>1+1</f><v/></c>"), "", "error: line 5: a formula has no result");
    let merged = sheet(&["tag", "a"]) + r#"<mergeCells><mergeCell ref="A2:A3"/></mergeCells>"#;
    check_warning(workbook(&[&merged]), "", 2, "merged");
}

#[test]
fn one_of_several_sheets_is_chosen() {
    let [one, empty, two] = [sheet(&["count", "0:1"]), sheet(&[]), sheet(&["count", "0:2"])];
    let file = workbook(&[&one, &empty, &two]);
    check(&file, "", "error: it has the sheets \"S1\", \"S3\"; add --sheet");
    check(&file, "--sheet 4", "there is no sheet");
    for options in ["--sheet s3", "answer 3"] {
        check_all(&file, options, r#"{"count":2}"#);
    }
    check_all(workbook(&[&empty, &one]), "", r#"{"count":1}"#);
}

#[test]
fn a_workbook_has_limits() {
    check(rows(&["tag", &"x".repeat(17 << 20)]), "", "a cell exceeds 16 MiB");
    for place in ["A1", "A2000000", "ZZZZ2", "A99999999999"] {
        check(
            rows(&["tag", &format!("<c r=\"{place}\"><v>1</v></c>")]),
            "",
            "cannot be read as xlsx",
        );
    }
}

#[test]
fn an_amount_has_the_currency_of_its_format() {
    let money = |code: &str, units: u32| {
        format!(r#"{{"price":{{"currency_code":"{code}","units":{units},"nanos":0}}}}"#)
    };
    let file = rows(&["price", "6:20", "7:900"]);
    let euros = "--currency price=EUR";
    check_all(&file, "", &[money("EUR", 20), money("CHF", 900)].concat());
    check(&file, euros, "}}<3: column \"price\": \"900.00 CHF\" has another currency");
    let rejected = reject_next(&mut open(rows(&["price", "7:900"]), euros).unwrap()).unwrap();
    check(&rejected, euros, "has another currency");
    for options in ["--formats ignore", "former run"] {
        check(&file, &format!("{euros} {options}"), &money("EUR", 900));
        check(&rejected, &format!("{euros} {options}"), &money("EUR", 900));
    }
    check(&file, &format!("{euros} former run --formats read"), "has another currency");
    check_all(rows(&["price", "8:5"]), "--currency price=USD", &money("USD", 5));
    check_warning(rows(&["price", "8:5"]), euros, 2, "--formats");
    check_warning(rows(&["price|currency_code", "7:5|EUR"]), "", 2, "--formats");
    check_warning(rows(&["weight", "6:20", "7:900"]), "", 3, "--currency");
    let plain = r#"{"count":2000,"full_name":"9.00"}"#;
    check_all(rows(&["count|full_name", "6:20|7:9"]), "--scale count=2", plain);
}

#[test]
fn read_as_applies_to_the_signs_of_a_format() {
    let file = rows(&["weight", "9:0.07"]);
    check_all(&file, "", r#"{"weight":0.07}"#);
    check_all(&file, "--read-as weight=percent", r#"{"weight":7.0}"#);
    check(&file, "--read-as weight=percent former run", r#"{"weight":0.07}"#);
    let file = rows(&["count", "10:5"]);
    check_warning(&file, "", 2, "--read-as count=debit-negative");
    check_all(&file, "answer debit-negative", r#"{"count":-5}"#);
    let file = rows(&["count", "15:100", "15:-40"]);
    let stored = r#"{"count":100}{"count":-40}"#;
    check_all(&file, "", stored);
    check_all(&file, "--read-as count=credit-negative", stored);
    check_all(&file, "--read-as count=debit-negative", r#"{"count":-100}{"count":40}"#);
    check(&file, "--read-as count=debit-negative former run", stored);
    let file = rows(&["count", "16:1200", "9:12"]);
    check_all(&file, "--read-as count=fraction", &r#"{"count":12}"#.repeat(2));
    check_all(&file, "--read-as count=percent", &r#"{"count":1200}"#.repeat(2));
    check(&file, "--read-as count=fraction former run", r#"{"count":1200}"#);
}

#[test]
fn an_unknown_word_in_the_format_of_an_amount_is_named() {
    check_warning(rows(&["price", "6:1", "11:5"]), "--currency price=EUR", 3, "a factor");
    check_warning(rows(&["price", "12:5"]), "", 2, "a factor");
    check_warning(rows(&["weight", "12:5"]), "", 2, "a factor");
    check_all(rows(&["count|full_name", "17:5|17:6"]), "", r#"{"count":5,"full_name":"6"}"#);
}

#[test]
fn the_locale_of_a_format_distinguishes_dollars() {
    let file = rows(&["price", "14:5"]);
    check_warning(&file, "--currency price=USD", 2, "may display another");
    assert_eq!(open(&file, "--currency price=CAD").unwrap().warnings, [""; 0]);
    check_warning(rows(&["price|currency_code", "14:5|USD"]), "", 2, "may display another");
    check_warning(rows(&["weight", "13:1", "14:5"]), "", 3, "another country");
}

#[test]
fn an_imported_formula_needs_a_calculation() {
    let pending = |rows: &[&str]| {
        let xml = sheet(rows) + r#"<sheetCalcPr fullCalcOnLoad="1"/>"#;
        workbook(&[&xml])
    };
    let zero = "0:3|<c><f>A2*2</f><v>0</v></c>";
    let saved = r#"{"pin":3,"count":0}"#;
    let file = pending(&["pin|count", zero]);
    check(&file, "", "error: line 2, column 2: the workbook was saved without a calculation");
    for options in ["--formulas saved", "answer saved", "former run"] {
        check(&file, options, saved);
    }
    check_all(&file, "--ignore count", r#"{"pin":3}"#);
    check(pending(&["pin|count", "0:3|0:0", zero]), "--footer 1", saved);
    check_all(rows(&["pin|count", zero]), "", saved);
    let computed = pending(&["pin|count", zero, "0:4|<c><f>A3*2</f><v>8</v></c>"]);
    check_warning(computed, "", 2, "--formulas saved");
}

#[test]
fn a_sheet_can_have_several_headers() {
    let file = rows(&["A\ntitle", "count|pin", "0:1|0:2", "paid|pin|count", "t|0:4|0:3"]);
    check(&file, "", "error: line 2 is one of several headers");
    check_all(&file, "answer each", r#"{"count":1,"pin":2}{"count":3,"pin":4,"paid":true}"#);
}
