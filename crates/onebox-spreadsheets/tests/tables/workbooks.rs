//! Workbooks, built from the XML of their rows.

use std::io::{Cursor, Write};

use zip::write::SimpleFileOptions;
use zip::{CompressionMethod, ZipWriter};

use crate::{check, check_all, check_warning};

/// The styles 1 to 5: `0.00`, a date, a date with a time, a duration, and `00000`.
const STYLES: &str = r#"<styleSheet>
<numFmts><numFmt numFmtId="164" formatCode="[$-409]00000"/></numFmts>
<cellXfs><xf numFmtId="0"/><xf numFmtId="2"/><xf numFmtId="14"/><xf numFmtId="22"/>
<xf numFmtId="46"/><xf numFmtId="164"/></cellXfs></styleSheet>"#;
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
