//! Cells with two meanings, rows that are no data, and the overview.

use crate::{check, check_all, check_warning, open, read, reject_next};

#[test]
fn a_marker_in_a_text_stays_until_an_option_names_it() {
    for marker in ["NULL", "\\N", "NaN", "#N/A"] {
        let file = format!("count,full_name\n1,{marker}");
        check_warning(&file, "", 2, "--null");
        check_all(&file, &format!("answer {marker}"), r#"{"count":1}"#);
        check_all(&file, "--null ''", &format!(r#"{{"count":1,"full_name":{marker:?}}}"#));
    }
    check("count\n-1\n-2\n0\n007", "--null -1", r#"{}{"count":-2}{"count":0}{"count":7}"#);
    check("count\nN/A", "", "--null");
    check("id,count\nNULL,1", "--key id --null NULL", "the key id is empty");
}

#[test]
fn a_list_is_split_if_its_spelling_is_certain() {
    let expected = r#"{"tags":["a","b"]}{"tags":["c"]}"#;
    check_all("tags\n\"{a,b}\"\n{c}", "", expected);
    check_all("tags\n\"a, b\"\nc", "answer comma", expected);
    check_all("tags\na/b\nc", "--list tags=/", expected);
    check_warning("tags\nc\n\"a, b\"", "", 3, "--list tags=");
    check_warning("tags\n{6F96-19FF}", "", 2, "--list tags=");
    check_all("tags\n\"a, b\"", "--list tags=none", r#"{"tags":["a, b"]}"#);
    check_all("tags\n\"a\\, b, c\"", "--list tags=, --dialect csv", r#"{"tags":["a, b","c"]}"#);
    check_all(
        "ranks\n\"{1.5,2}\"\n[3.25]",
        "--scale ranks=2",
        r#"{"ranks":[150,200]}{"ranks":[325]}"#,
    );
}

#[test]
fn round_amounts_ask_for_their_scale() {
    let file = "count\n1200.00\n850.00";
    check_warning(file, "", 2, "--scale count=2");
    check_all(file, "answer 2", r#"{"count":120000}{"count":85000}"#);
    check_all(file, "--scale count=0", r#"{"count":1200}{"count":850}"#);
    check_warning("count\n10\n20\n12.5", "", 4, "--scale");
}

#[test]
fn rejected_rows_keep_the_conventions_that_other_rows_proved() {
    let expected = concat!(
        r#"{"weight":1234.0,"at":"2024-02-01T00:00:00Z"}"#,
        r#"{"weight":1.5,"at":"2024-02-13T00:00:00Z"}"#
    );
    check_all("weight;at\n1.234;01/02/2024\n1,5;13/02/2024", "", expected);
}

#[test]
fn the_stated_flags_select_the_same_columns() {
    check_all("count,count%\n1,2", "--ignore count%", r#"{"count":1}"#);
    check_all("İşlem,tag\n1,a", "--map İşlem=count --ignore tag", r#"{"count":1}"#);
}

#[test]
fn a_total_is_rejected_skipped_or_kept() {
    let rows = "tag;sku;weight\na;x;1.000,50\nb;y;20\n";
    for last in ["Total;;7", "Summe;z;1.020,50", ";合計;1020,5", "(2 rows)", "---;--;--", "# end"]
    {
        let file = format!("{rows}{last}");
        check(&file, "", "<4: the row looks like a total");
        check_all(&file, "--totals skip", &read(rows, ""));
        check_all(&file, "--footer 1", &read(rows, ""));
        assert_eq!(open(&file, "--totals skip").unwrap().row_count, 2);
        let mut table = open(&file, "").unwrap();
        check(std::iter::from_fn(|| reject_next(&mut table)).last().unwrap(), "", "--totals");
    }
    check(format!("{rows}Total;;7"), "--totals keep", r#"["Total"]"#);
    let groups = format!("{rows}A Total;;1020,5\nc;z;3\nB Total;;3\nGrand Total;;1023,5");
    assert_eq!(open(groups, "--totals skip").unwrap().row_count, 3);
}

#[test]
fn an_uncertain_total_is_data_with_a_warning() {
    let rows = "tag,sku,count\na,x,10\nb,y,20\n";
    for last in ["Total,fuel,55", ",,30", "Exported by Ann,,\nPage 1,,"] {
        check_warning(format!("{rows}{last}"), "", 4, "--footer");
        assert!(!read(format!("{rows}{last}"), "").contains('<'));
    }
    assert_eq!(open(format!("{rows}c,z,30\nd,Total,5"), "").unwrap().warnings, [""; 0]);
    check(
        format!("{rows}End,of,list"),
        "",
        "no number; if the last rows are no data, add --footer",
    );
    check_warning("Tag,Item\na,b", "--columns tag,sku", 1, "header");
}

#[test]
fn one_word_of_a_text_does_not_make_a_complete_row_a_total() {
    let file = "count,tag\n50,a\n50,b\n100,New Balance 574\n7,c\n7,C Total";
    for options in ["", "--totals skip"] {
        check(file, options, r#"{"count":100,"tags":["New Balance 574"]}"#);
        check_warning(file, options, 4, "line 6: a row is read as data");
    }
}

#[test]
fn the_overview_has_samples_but_no_secrets() {
    let file = "Count;At;pin;old\n1,50 €;2024-03-01;4711;x\n2 €;;4712,5;x\n3 €;;;x\n-4 €;;;x";
    let options = "--scale count=2 --ignore old";
    let table = open(file, options).unwrap();
    let expected = r#"
reading 4 rows as csv, with --currency 'count=€' --encoding utf-8 --scale count=2 --separator ';'
  column "Count"  count (integer)  1,50 € -> 150, 2 € -> 200, -4 € -> -400
  column "At"     at (time)        2024-03-01 -> "2024-03-01T00:00:00Z", no value in 3 rows
  column "pin"    pin (integer)    secret, no value in 2 rows
  ignored: "old""#;
    assert_eq!(table.overview.join("\n"), expected.trim_start());
    check_warning(file, options, 3, "a secret value");
    assert!(!read(file, options).contains("4712"));
}

#[test]
fn several_numbers_never_become_one() {
    for cell in ["128,256,512", "128 256", "1,0", "-1,200"] {
        for options in ["", "--decimal point"] {
            check(format!("ranks\n\"{cell}\""), options, "or several; add --list ranks=comma");
        }
    }
    let file = "ranks\n\"128,256,512\"";
    check_all(file, "answer comma", r#"{"ranks":[128,256,512]}"#);
    check_all(file, "--list ranks=none", r#"{"ranks":[128256512]}"#);
    check("ranks\n\"1,50\"", "--decimal comma --scale ranks=2", r#"{"ranks":[150]}"#);
    check("count\n1", "--set ranks=128,256,512", "error: --set ranks: \"128,256,512\" is one");
    check("count\n1", "--set ranks=[128,256]", r#""ranks":[128,256]"#);
}

#[test]
fn a_footer_begins_at_its_first_remark() {
    let rows = "tag,sku,count\na,x,10\nb,y,20\n";
    for remarks in [
        "Provisional,,\n,checked by,Ann\n,,see page two",
        ",checked by,Ann\nProvisional,,\nPage,,1",
        "Printed,2024-03-01,\n,by Ann,\nSource,the office,",
    ] {
        let file = format!("{rows}{remarks}");
        check_warning(&file, "", 4, "--footer");
        check_all(&file, "answer 3", &read(rows, ""));
        assert_eq!(open(format!("{file}\nc,z,5"), "").unwrap().warnings, [""; 0]);
    }
}

#[test]
fn empty_cells_alone_are_no_footer() {
    for file in [
        "sku,count\na-1,10\na-2,20\na-3,",
        "full_name,tag\nAnn Lee,new\nBob,\nCy Young,",
        "tag,sku,count\na,x,10\nb,y,20\nc,z,\nd,,",
    ] {
        let table = open(file, "").unwrap();
        assert_eq!(table.warnings, [""; 0], "{file}");
        assert!(table.notes.concat().contains("--footer"), "{file}");
    }
    check_warning("sku,count\na-1,10\na-2,20\nProvisional,", "", 4, "--footer");
    check_warning("full_name,tag,count\nAnn Lee,a,1\nBo Li,b,2\nNot final,,", "", 4, "--footer");
}

#[test]
fn a_year_of_two_digits_needs_its_century() {
    for date in ["24.12.65", "12/24/65", "24 June 65", "Thu, 24 Dec 65"] {
        check_warning(format!("born;paid\n1.2.1961;\n{date};"), "--dates mdy", 3, "--first-year");
    }
    check_warning("{\"at\":\"24.12.26\"}", "--dates dmy", 1, "--first-year");
    let born = |year| format!(r#"{{"born":{{"year":{year},"month":12,"day":24}}}}"#);
    let file = "born\n24.12.65\n24.12.29\n24.12.30\n24.12.1830";
    for options in ["--dates dmy --first-year 1930", "--dates dmy answer 1930"] {
        check_all(file, options, &[1965, 2029, 1930, 1830].map(born).concat());
    }
    check(file, "--dates dmy former run", &born(2065));
    check(file, "--first-year 30", "error: --first-year is a year like 1930");
    check("count\n1", "--dates dmy --set born=24.12.65", "has no century");
}

#[test]
fn an_option_finds_a_last_column_without_a_name() {
    let all = r#"{"full_name":"a","count":1}{"count":2}{"count":3}"#;
    for file in ["count,\n1,a\n2,\n3", "count\n1,a\n2,\n3"] {
        check(file, "", "<2: the row has 2 cells, and the header has 1; if column 2 has no name");
        check_all(file, "--map 2=full_name", all);
        check_all(file, "--ignore 2", r#"{"count":1}{"count":2}{"count":3}"#);
        check(file, "--key 2", r#"{"count":1}<3: the key 2 is empty>"#);
        check(file, "--map 3=full_name", "error: --map: there is no column");
        let rejected = crate::reject_next(&mut crate::open(file, "").unwrap()).unwrap();
        check(rejected, "--map 2=full_name", r#"{"full_name":"a","count":1}"#);
    }
    check("count,,\n1,a,b", "--map 3=full_name", "error: line 2: column 2 has a value");
    check("count,\n1,a,b", "--map 2=full_name", "<2: the row has 3 cells");
}
