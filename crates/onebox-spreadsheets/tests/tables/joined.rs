//! Files with titles and several headers.

use crate::{check, check_all, check_warning, open};

#[test]
fn rows_follow_their_own_header_or_are_not_read() {
    let first = r#"{"count":1,"pin":2}"#;
    // The search for the best header ends after 100 lines.
    for rows in [1, 120] {
        for (later, request) in [
            ("pin,count\n4,3", r#"{"count":3,"pin":4}"#),
            ("\u{feff}PIN,Count\n4,3", r#"{"count":3,"pin":4}"#),
            (",count,pin\n,3,4", r#"{"count":3,"pin":4}"#),
            ("count,paid\n3,t", r#"{"count":3,"paid":true}"#),
            ("paid,count,pin\nt,3,4", r#"{"count":3,"pin":4,"paid":true}"#),
        ] {
            let file = format!("count,pin\n{}{later}\ncount,pin\n1,2", "1,2\n".repeat(rows));
            check(&file, "", "is one of several headers that differ; add --headers each");
            let expected = first.repeat(rows) + request + first;
            if rows == 1 {
                check_all(&file, "answer each", &expected);
            }
            check(&file, "--headers each", &expected);
        }
    }
    check("count;pin\n1;2\ncount,pin,paid\n3,4,t", "", "error: line 1 is one of several");
    check("count,pin\n1,2\npin,count\n1,2,3", "--headers each", "<4: the row has 3 cells");
    let file = "count\tpin\n1\t2\ncount\tpin\tfull_name\n3\t4\ta";
    check(file, "--headers each --dialect postgres", first);
}

#[test]
fn a_line_that_may_be_a_row_or_a_header_is_named() {
    check_warning("full_name\na\nfull_name\nb", "", 3, "--headers each");
    check_warning("count\n1\ncount,pin\n3,4", "", 1, "--headers each");
    check_warning("1,2\ncount,pin\n3,4", "", 1, "may be a row");
    check_all("Account,7\ncount,pin\n3,4", "answer one", r#"{"count":3,"pin":4}"#);
    check("tag,sku\nsku,tag", "--headers one", r#"{"tags":["sku"],"#);
    check("{\"count\":1}", "--headers each", "error: --headers has no effect");
}

#[test]
fn a_summary_or_a_row_with_the_names_of_columns_is_no_header() {
    let statement = "Count,Pin,Opening balance\n1,2,100\n\ncount,pin,paid\n3,4,t";
    check_warning(statement, "", 1, "skipped as a title");
    let contacts = open("full_name,tag,sku\na,b,c\nb@example.com,sku,tag", "").unwrap();
    assert_eq!((contacts.row_count, contacts.warnings.len()), (2, 0));
}

#[test]
fn each_line_is_a_row_or_is_counted_as_skipped() {
    let file = "Stock\nMarch\n\ntag,count\na,1\ntag,count\nb,2\nTotal,3\nEnd";
    let table = open(file, "--totals skip --footer 1").unwrap();
    assert_eq!((table.row_count, table.skipped_count), (2, 5));
    let expected = "line 1 and 1 more: skipped above the header\n\
                    line 6: skipped as a further header\n\
                    line 8, line 9: skipped by --totals or --footer\n\
                    the header ends in line 4; rows begin below it";
    assert_eq!(table.notes.join("\n"), expected);
}

#[test]
fn a_header_without_a_line_break_before_it_stops_the_file() {
    let file = |line: &str| format!("count,tag,sku\n1,a,b\n{line}\n3,e,f");
    for line in ["2,c,dcount,sku,tag", "2,c,did,sku,tag", r#"2,"c","d""count","sku","tag""#] {
        for options in ["", "--headers each"] {
            check(file(line), options, "error: line 3 has a row and then a header");
        }
        for options in ["--headers one", "former run"] {
            check(file(line), options, r#"{"count":3,"tags":["e"]"#);
        }
    }
    check("tag,sku\na,b\nc,dsku,tag\ne,f", "", "error: line 3 has a row and then a header");
    check(file("2,c,dcount,tag,sku"), "", "<3: the row has 5 cells");
    check(file("2,c,d,tag"), "", "<3: the row has 4 cells");
}

#[test]
fn a_header_can_have_numbers() {
    let file = "count,pin,2025\n1,2,0\npin,count,2026\n4,3,0";
    check(file, "--ignore 3", "error: line 3 is one of several headers");
    check(file, "--ignore 3 --ignore 4 --headers each", r#"{"count":3,"pin":4}"#);
    check(file, "--ignore 3 former run", r#"{"count":4,"pin":3}"#);
    check_warning("tag,sku,count\na,b,1\nsku,tag,2026\nc,d,2", "", 3, "--headers each");
}
