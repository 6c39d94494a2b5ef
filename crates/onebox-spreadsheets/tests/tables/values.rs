//! The spellings of each kind of value.

use crate::{check, check_all, check_warning};

/// Checks that each of the cells, which `|` separates, becomes this value of a field.
#[track_caller]
fn check_cells(field: &str, cells: &str, options: &str, value: &str) {
    for cell in cells.split('|') {
        let file = format!("{field}\n\"{}\"", cell.replace('"', "\"\""));
        check_all(file, options, &format!("{{\"{field}\":{value}}}"));
    }
}

#[test]
fn amounts_have_signs_and_one_currency() {
    let cents = "--scale count=2";
    let debits =
        "-$1,036.50|$-1036.5|($1,036.50)|$ (1,036.50)|1.036,50- EUR|−1 036,50 zł|CHF-1'036.50";
    check_cells("count", debits, cents, "-103650");
    check_cells("count", "+ £12.00|12,- €|Fr. 12.–|$12 USD|R$ 12,00|12円", cents, "1200");
    check_cells("count", "5 DR|5S", "--read-as count=debit-negative", "-5");
    check_cells("count", "5 DR", "--read-as count=credit-negative", "5");
    check_cells("weight", "12,5 %", "--read-as weight=fraction", "12.5e-2");
    check_cells("count", "12%", "--read-as count=percent", "12");
    for cell in ["5 MIO", "5k€", "$5 EUR", "-5 DR", "-$-5", "5¢"] {
        check(format!("count\n{cell}"), cents, "is no number");
    }
    check("count\n5 CR\n5%", "", "credit-negative><3: column \"count\": \"5%\" has a percent sign");
    check("count\n$5", "", "has a currency; add --scale");
    check("count\n$1.200", cents, "add --decimal");
    check_warning("count\n$5\n5€", cents, 3, "--currency");
    check("count\n$5\n5€", "--scale count=0 --currency count=EUR", "--currency>{\"count\":5}");
}

#[test]
fn money_dates_and_decimals_are_single_columns() {
    let money = r#"{"currency_code":"EUR","units":-12,"nanos":-500000000}"#;
    check_cells("price", &format!("-12,50 €|EUR -12.5|{money}"), "", money);
    check_cells("price", "-12.50", "--currency price=EUR", money);
    check_all("currency_code,price\neur,-12.5", "", &format!("{{\"price\":{money}}}"));
    check("price\n$5", "", "has no code of a currency");
    check("price,currency_code\n$5,EUR", "", "another currency");
    let date = r#"{"year":2024,"month":3,"day":1}"#;
    check_cells("born", &format!("1.3.2024|2024-03-01 00:00:00|{date}"), "", date);
    check("born\n2024-03-01 10:00", "", "has a time of day");
    check_cells("rate", "1.200,50", "", r#"{"value":"1200.50"}"#);
    check_all("vat\n10", "", r#"{"rate":{"value":"10"}}"#);
}

#[test]
fn times_are_numbers_or_have_words() {
    let noon = "\"2024-03-01T12:00:00Z\"";
    check_cells("at", "1709294400|1709294400000|1709294400.000|1709294400000000000", "", noon);
    check_cells("at", "Fri, 01 Mar 2024 12:00:00 GMT|2024-03-01 21:00 Asia/Tokyo", "", noon);
    let local =
        "1. März 2024 13:00|March 1st, 2024 at 1:00 PM CET|2024年3月1日 13:00|20240301130000";
    check_cells("at", local, "--time-zone Europe/Paris", noon);
    check("at\n2024-03-01 12:00 PST", "--time-zone Europe/Paris", "another zone");
    check_cells("at", "45352,5", "answer serial answer UTC", noon);
    check_cells("at", "43890", "--read-as at=serial-1904", "\"2024-03-01T00:00:00Z\"");
    check_cells("at", "-1.5", "--read-as at=seconds", "\"1969-12-31T23:59:58.5Z\"");
    for column in ["45352", "2024030112", "1709294400\n1709294400000"] {
        check_warning(format!("at\n{column}"), "", 2, "--read-as at=");
    }
}

#[test]
fn the_parts_of_a_duration_have_their_own_signs() {
    let cells = "-1 days +23:00:00|-1 day, 23:00:00|P-1DT23H0M0S|-PT1H|\"-3600s\"|-01:00:00";
    check_cells("hold", cells, "", "\"-3600.000000000s\"");
    check_cells("hold", "1 day 02:00:00.5|26:00:00.500|P1DT2H0.5S", "", "\"93600.500000000s\"");
    check_cells("hold", "1500", "--read-as hold=milliseconds", "\"1.500000000s\"");
    for cell in ["1 mon 2 days", "P1M", "1 year 01:00:00"] {
        check(format!("hold\n{cell}"), "", "without months and years");
    }
}

#[test]
fn the_values_of_the_api_are_accepted() {
    check_cells("at", "9999-12-31T23:59:59Z", "", "\"9999-12-31T23:59:59+00\"");
    check_cells("at", "9999-12-31", "", "\"9999-12-31T00:00:00+00\"");
    check_cells("at", "0001-01-01T00:00:00Z", "", "\"0001-01-01T00:00:00Z\"");
    check_cells("hold", "315575999999.999999999s", "", "\"315575999999.999999999s\"");
    check_cells("count", "1e3|1.0E3|10000e-1", "", "1000");
    check_cells("count", "1E+3", "--read-as count=exact", "1000");
    check_all("{\"count\":1e+3}", "", "{\"count\":1000}");
    check_cells("weight", "-inf|-Infinity", "", "\"-Infinity\"");
    check_cells("shoe", "SHOE_x", "", "\"SHOE_x\"");
}

#[test]
fn bytes_and_enums_can_have_two_meanings() {
    check_warning("photo\n0x00ff00", "", 2, "--read-as photo=hex");
    check_cells("photo", "0x6162|6162", "--read-as photo=hex", "\"YWI=\"");
    check_cells("photo", "ab", "--read-as photo=text", "\"YWI=\"");
    check_cells("photo", "YW\nI=|\\x6162", "", "\"YWI=\"");
    for file in ["shoe\n1", "shoe\n1.0", "\n{\"shoe\":\"1\"}"] {
        check(file, "", "error: line 2");
        check(file, "", "--read-as shoe=names");
    }
    check("count\n1", "--set shoe=1", "error: --set shoe: \"1\" is the name of a value");
    check_all("{\"shoe\":1}", "", "{\"shoe\":1}");
    check_cells("shoe", "3", "", "3");
    check_cells("shoe", "1", "answer numbers", "1");
    check_cells("shoe", "1", "--read-as shoe=names", "\"SHOE_1\"");
    check_cells("size", "1|1.0", "", "1");
    check("count\n1", "--read-as count=hex", "does not fit");
}
