//! The quotes, escapes and missing values of each program.

use crate::{check, check_all, check_warning, open, read, reject_next};

#[test]
fn postgres_writes_text_with_escapes_or_csv_with_quotes() {
    let expected = concat!(
        r#"{"full_name":"\"A\" b\r\n\\N","tags":["x y","\"","NULL"],"photo":"AP8="}"#,
        r#"{"tags":[]}{"full_name":"","tags":["z"]}"#
    );
    let text = r#"full_name|tags|photo
"A" b\r\n\\N|{"x y","\\"","NULL"}|\\x00ff
\N|{}|\N
|{z}|\N
\.
"#;
    check_all(text.replace('|', "\t"), "--dialect postgres", expected);
    let csv = r#"full_name,tags,photo
"""A"" b~\N","{""x y"",""\"""",""NULL""}",\x00ff
,{},
"",{z},"#;
    check_all(csv.replace('~', "\r\n"), "--dialect postgres", expected);
    check_all("tag\n\\101\\x42", "--dialect postgres", r#"{"tags":["AB"]}"#);
    check_all("weight\n1.234", "--dialect postgres", r#"{"weight":1.234}"#);
    check("tags\n{a,NULL}", "--dialect postgres", "without a value");
    check("ranks\n{{1},{2}}", "--dialect postgres", "is no array");
}

#[test]
fn mysql_escapes_separators_and_line_ends() {
    let expected = r#"{"count":1,"full_name":"a\tb\r\n\"\u0000\\\r"}{"count":2}"#;
    let options = "--columns count,full_name --dialect mysql";
    let tabs = "1\ta\\\tb\r\\\n\"\\0\\\\\r\n2\t\\N\n";
    check_all(tabs, options, expected);
    check_all("1,\"a\tb\r\\\n\\\"\\0\\\\\r\"\n2,\\N\n", options, expected);
    check_all("1,\"a\tb\\\r\n\\\"\\0\\\\\\\r\"\r\n2,NULL\r\n", options, expected);
    let batch = "count\tfull_name\n1\ta\\tb\r\\n\"\\0\\\\\r\n2\tNULL\n";
    check_all(batch, "--dialect mysql-batch", expected);
    check(format!("{tabs}x\ty\n"), options, "<5: column");
    check_all("at\tpaid\n0000-00-00 00:00:00\t\\0", "--dialect mysql", r#"{"paid":false}"#);
    check_warning("1\t\"a\"", options, 1, "mysql-csv");
    check("1,\"a\"\r\"b\"", options, "error: line 1: the quote");
    check_warning("1\tNULL", options, 1, "--null");
}

#[test]
fn pandas_writes_an_index_floats_and_literals() {
    let file = ",count,tags,lines,photo\n\
                4,1.0,\"['a, b', \"\"it's\"\", '\\xa0']\",{'sku': None},b'\\x00a'\n\
                9,NaN,['a' 'b'],[{'sku': 'x'}],\n";
    let expected = concat!(
        "{\"count\":1,\"tags\":[\"a, b\",\"it's\",\"\u{a0}\"],",
        r#""lines":[{"sku":null}],"photo":"AGE="}{"tags":["a","b"],"lines":[{"sku":"x"}]}"#
    );
    check_all(file, "--dialect pandas", expected);
    check_all(",count\n0,5\n1,6", "", r#"{"count":5}{"count":6}"#);
    check(",count\n0,5\n2,6", "", "--ignore 1");
    check_warning("count\n1200.0", "--dialect pandas", 2, "--scale");
    check_warning("count,paid\n9007199254740992.0,t\n,t", "--dialect pandas", 2, "lost digits");
    check_warning("full_name,paid\n,t\n1067.0,t", "", 3, "pandas");
}

#[test]
fn rejected_rows_have_no_formulas_and_keep_their_texts() {
    let rejected = |file: &str, options| {
        let bytes = crate::reject_next(&mut open(file, options).unwrap()).unwrap();
        String::from_utf8(bytes).unwrap()
    };
    for (text, cell) in [
        ("=1+1", "'=1+1"),
        (" @a", "' @a"),
        ("+49 30", "'+49 30"),
        ("＝1", "'＝1"),
        ("'=1", "''=1"),
        ("'-5", "''-5"),
        ("-5.5", "-5.5"),
        ("'a", "'a"),
    ] {
        let file = format!("full_name\n{text}");
        let rows = rejected(&file, "--dialect csv");
        assert!(rows.ends_with(&format!(",{cell}\n")), "{rows}");
        check_all(file, "--dialect csv", &format!(r#"{{"full_name":"{text}"}}"#));
    }
    let saved = rejected("full_name\n=1", "");
    for file in
        [format!("sep=,\n{}", saved.trim_start_matches('\u{feff}')), saved.replace(',', ", ")]
    {
        assert_eq!(crate::read(file, ""), r#"{"full_name":"=1"}"#);
    }
    assert!(rejected("count,=A1\n1,2", "--ignore 2").contains(",'=A1\n"));
    check_all("count,-b\n1,2", "--map -b=weight", r#"{"weight":2.0,"count":1}"#);
    let damaged = rejected(&rejected("full_name\n\"=1\"+1", ""), "");
    assert!(damaged.ends_with(",\"'=1\"+1\n"), "{damaged}");
    check_all("full_name\n''=1", "--dialect onebox", r#"{"full_name":"'=1"}"#);
}

#[test]
fn guards_against_spreadsheets_are_removed_on_request() {
    let file = "\"full_name\";\"weight\"\n\"'+1 555\";1,234\n\"'7\";\n";
    check_warning(file, "--decimal comma", 2, "apostrophe");
    check_all(
        file,
        "--dialect onebox",
        r#"{"full_name":"+1 555","weight":1.234}{"full_name":"'7"}"#,
    );
    for dialect in ["--dialect onebox", "--dialect spreadsheet"] {
        assert!(open("full_name\n'=", dialect).unwrap().notes.concat().contains("apostrophe"));
    }
    check_all("tag\n'007\n=\"08\"", "answer spreadsheet", r#"{"tags":["007"]}{"tags":["08"]}"#);
    check_all("count\n'-5", "", r#"{"count":-5}"#);
}

#[test]
fn signs_of_another_dialect_name_their_line() {
    for cell in ["a\\nb", "\"Blue\" edition", "\"Blue\"", "\"a\r\nb\""] {
        check_warning(format!("count\tfull_name\n1\tx\n2\t{cell}"), "", 3, "--dialect");
    }
    check_all("tag\nC:\\temp\\Old", "", r#"{"tags":["C:\\temp\\Old"]}"#);
    check_all("full_name\na\\nb", "answer postgres", r#"{"full_name":"a\nb"}"#);
    check_all("tag\tcount\n\"a\\n\t1", "--dialect plain", r#"{"tags":["\"a\\n"],"count":1}"#);
}

#[test]
fn a_row_with_a_stray_quote_stays_rejected() {
    let file = "tag,count\n\"27\" black\",1";
    check(file, "", "<2: cell 1 has text after its closing quote");
    check(reject_next(&mut open(file, "").unwrap()).unwrap(), "", "after its closing quote");
}

#[test]
fn another_encoding_needs_its_option() {
    for (label, text) in [
        ("windows-1250", "Káva\nČaj\nPepř"),
        ("windows-1251", "Москва\nНовосибирск"),
        ("windows-1252", "Müller\n£67.40"),
        ("shift_jis", "東京の支店\nお振込み"),
    ] {
        let text = format!("tag\n{text}");
        let file = encoding_rs::Encoding::for_label(label.as_bytes()).unwrap().encode(&text).0;
        check(
            &file,
            "",
            "error: line 2 is not UTF-8; save the file as UTF-8, or name its encoding",
        );
        check(&file, &format!("--encoding {label}"), text.lines().last().unwrap());
    }
    let unmarked = Vec::from_iter("tag\nJörg".encode_utf16().flat_map(u16::to_le_bytes));
    check(&unmarked, "", "error: line 1 has a zero byte, like UTF-16 without a byte order mark");
    check(&unmarked, "--encoding windows-1252", "error: line 1 has a zero byte");
    check_all(&unmarked, "--encoding utf-16le", r#"{"tags":["Jörg"]}"#);
    check_all(b"{\"tag\":\"J\xf6rg\"}", "--encoding latin1", r#"{"tags":["Jörg"]}"#);
    check_warning("tag\nMÃ¼ller", "", 2, "encoding");
}

#[test]
fn the_marks_of_joined_files_are_no_part_of_a_row() {
    let two_rows = r#"{"tags":["a"],"count":1}"#.repeat(2);
    for (part, options) in [
        ("tag,count\na,1\n", ""),
        ("\"tag\",\"count\"\n\"a\",1\n", ""),
        ("a,1\n", "--columns tag,count"),
        ("{\"tag\":\"a\",\"count\":1}\n", ""),
    ] {
        assert_eq!(read(format!("\u{feff}{part}").repeat(2), options), two_rows, "{part}");
    }
}
