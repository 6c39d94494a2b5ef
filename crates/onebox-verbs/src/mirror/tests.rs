//! Every type and awkward name in both databases and in Parquet, and changes of the schema.

use std::path::Path;

use expect_test::{Expect, expect};
use onebox_service::keyspace::pack_onto;
use onebox_service::service::TableInfo;
use onebox_service::{FieldInfo, Schema, TenantId, Time};
use onebox_spec::Catalogue;
use onebox_tools::mirror::{
    Commit, Database, LogIndex, Owner, Position, Row, Target, Tenants, TimelineId,
};
use parquet::file::reader::{FileReader, SerializedFileReader};
use prost::Message;
use prost_reflect::DynamicMessage;

use super::statements::SqlDatabase;
use super::test_server::TestServer;
use crate::exports::parquet::{Finished, LongestDecimals, ParquetFiles};

const LONG: &str = "a_name_that_is_longer_than_the_sixty_three_bytes_that_postgresql_keeps";
const KEY: &[FieldInfo] = &[
    FieldInfo { name: "select" },
    FieldInfo { name: "id" },
    FieldInfo { name: "kind" },
    FieldInfo { name: "at" },
    FieldInfo { name: "raw" },
];
const FULL: &str = r#"select: "a\0'" id: 18446744073709551615 kind: BIG at { seconds: 1 nanos: 1 }
    raw: "\0\xff" tenant: "\\" xmin: 0.1 real: -inf flag: true small: -5 wide: 4294967295
    time { seconds: 86400 nanos: 123456789 } tags { key: "k\0" value: "\\u0000" } maybe: 0"#;
/// The keys differ from each other only where a database could lose the difference.
const SIMILAR: [&str; 4] =
    [r#"select: "\0""#, r#"select: "␀""#, "at { nanos: 1 }", "at { nanos: 2 } time { nanos: -1 }"];
const NUMBER_FIELDS: &str = "google.type.Decimal rate = 30; google.type.Money price = 31;
    repeated google.type.Decimal rates = 32;";
/// The last three rows have malformed numbers, or none.
const NUMBERS: [&str; 6] = [
    "id: 1 rate { value: '-4.350' } price { currency_code: 'EUR' units: -12 nanos: -500000000 }",
    "id: 2 rate { value: '+1.5e3' } price { units: 9223372036854775807 nanos: 1 } rates {}",
    "id: 3 rate {} price { currency_code: 'JPY' units: 100 }",
    "id: 4 rate { value: '1,5' } price { currency_code: 'EUR' units: 1 nanos: -1 }",
    "id: 5 rate { value: '1e999999999' } price { currency_code: 'EUR' nanos: 1000000000 }",
    "id: 6",
];

/// Returns a schema with these tables of `Order`, which has further fields.
fn catalogue(fields: &str, tables: &[&'static str]) -> Catalogue {
    let folder = tempfile::tempdir().unwrap();
    let text = format!(
        "syntax = 'proto3'; import 'google/protobuf/timestamp.proto'; import 'numbers.proto';
         enum Kind {{ SMALL = 0; BIG = 1; }}
         message Order {{
           string select = 1; uint64 id = 2; Kind kind = 3; google.protobuf.Timestamp at = 4;
           bytes raw = 5; string tenant = 6; float xmin = 7; double real = 8; bool flag = 9;
           sint32 small = 10; uint32 wide = 11; google.protobuf.Timestamp time = 12;
           map<string, string> tags = 13; optional int64 maybe = 14; {fields}
         }}"
    );
    std::fs::write(folder.path().join("test.proto"), text).unwrap();
    let numbers = "syntax = 'proto3'; package google.type; message Decimal { string value = 1; }
        message Money { string currency_code = 1; int64 units = 2; int32 nanos = 3; }";
    std::fs::write(folder.path().join("numbers.proto"), numbers).unwrap();
    let descriptors = protox::compile(["test.proto"], [folder.path()]).unwrap().encode_to_vec();
    let table = |(id, name): (u32, &&'static str)| TableInfo {
        id,
        name,
        row: "Order",
        key: KEY,
        indexes: &[],
        added_indexes: &[],
        lifetime: onebox_service::Lifetime::UNLIMITED,
        is_canvas: false,
    };
    Catalogue::new(Box::leak(Box::new(Schema {
        name: "test",
        service: "test.Test",
        methods: &[],
        events: &[],
        refusals: &[],
        tables: Vec::from_iter((1..).zip(tables).map(table)).leak(),
        draft: 0,
        descriptors: descriptors.leak(),
    })))
}

fn row(catalogue: &Catalogue, tenant: &str, text: &str) -> Row {
    let message = DynamicMessage::parse_text_format(catalogue.message("Order"), text).unwrap();
    Row { tenant: tenant.into(), key: Vec::new(), value: Some(message.encode_to_vec()) }
}

/// `query` returns a line for each row. `expected` has a line for each column: its name, its type,
/// its default value, and its value in [`FULL`].
fn check_database(to: &str, query: &dyn Fn(&str) -> String, expected: Expect) {
    let open = |catalogue| database_of(catalogue, super::connection(to, "public").unwrap());
    let claim = |database: &mut SqlDatabase| database.begin().and_then(|_| database.claim(1));
    let owned =
        Tenants::from([("a".to_owned(), Some(Owner { partition: 1, tenant: TenantId(2) }))]);
    let position = Position { timeline: TimelineId(1), entry: LogIndex(1), chain: 0 };
    let positions = vec![(position, Time(1 << 50))];
    let commit = Commit { positions, changed: owned.clone(), removed: Vec::new() };
    let first = catalogue(&format!("bool {LONG}_a = 20; bool {LONG}_b = 21;"), &["order", "old"]);
    let mut database = open(&first);
    assert_eq!(claim(&mut database), Ok(Tenants::new()));
    database.begin().unwrap();
    let similar = SIMILAR.map(|text| row(&first, "b", text));
    database.write(Target::Live, 1, &similar).unwrap();
    database.write(Target::Live, 1, &[row(&first, "a", FULL), row(&first, "a", "")]).unwrap();
    database.write(Target::Live, 2, &similar).unwrap();
    database.commit(&commit).unwrap();
    let rows = query("SELECT * FROM \"order\" WHERE tenant = 'a' ORDER BY flag");
    let ((empty, full), columns) = (rows.split_once('\n').unwrap(), query("columns"));
    let lines = columns.lines().zip(empty.split('|').zip(full.split('|')));
    let lines = lines.map(|(column, (empty, full))| format!("{column}|{empty}|{full}\n"));
    expected.assert_eq(&String::from_iter(lines));
    query("CREATE VIEW counts AS SELECT tenant, count(*) AS n FROM \"order\" GROUP BY tenant");
    let counts = || query("SELECT * FROM counts ORDER BY tenant");
    assert_eq!(counts(), "a|2\nb|4");

    // A deletion finds the row by its encoded key. An abandoned transaction has no effect.
    let mut key = Vec::new();
    pack_onto(&("a\0'", u64::MAX, 1, 1, 1, &b"\0\xff"[..]), &mut key);
    let deleted = Row { tenant: "a".into(), key, value: None };
    database.begin().and_then(|_| database.swap(&["a".to_owned()])).unwrap();
    database.begin().and_then(|_| database.write(Target::Live, 1, &[deleted])).unwrap();
    database.write(Target::Shadow, 1, &[row(&first, "b", "at { nanos: 1 } small: 7")]).unwrap();
    database.swap(&["b".to_owned()]).unwrap();
    assert_eq!(counts(), "a|2\nb|4");
    database.commit(&commit).unwrap();
    assert_eq!(counts(), "a|1\nb|1");
    assert_eq!(query("SELECT small FROM \"order\" WHERE tenant = 'b'"), "7");
    assert_eq!(claim(&mut open(&first)), Ok(owned.clone()), "the same schema needs no copy");
    let reset =
        || query("SELECT count(*) FROM onebox_positions WHERE complete_until < '1971-01-01'");
    assert_eq!(reset(), "0");

    let second = catalogue("string added = 22;", &["order", "new"]);
    assert_eq!(claim(&mut open(&second)), Ok(Tenants::from([("a".to_owned(), None)])));
    assert_eq!(query("SELECT count(*), count(added) FROM \"order\""), "2|0");
    assert_eq!(reset(), "1", "the tables are incomplete until the copy commits");
    assert_eq!(query(&format!("SELECT count({}_20) FROM \"order\"", &LONG[..60])), "0");
    assert_eq!(
        query("SELECT count(*) FROM \"old\" UNION ALL SELECT count(*) FROM \"new\""),
        "0\n0"
    );
    query("DROP VIEW counts");
    let third = catalogue("int64 added = 22;", &["order"]);
    claim(&mut open(&third)).unwrap();
    assert_eq!(query("SELECT count(*) FROM \"order\""), "0", "another type needs a new table");

    query("CREATE TABLE private (secret text)");
    let fourth = catalogue("", &["private"]);
    let error = claim(&mut open(&fourth)).unwrap_err();
    assert!(error.starts_with("no mirror has created the table"), "{error}");

    // These fields have the columns and the descriptions that 0.4.0 gave to the numbers.
    let objects =
        "message D { string value = 1; } D rate = 30; M price = 31; repeated D rates = 32;
        message M { string currency_code = 1; int64 units = 2; int32 nanos = 3; }";
    let [objects, numbers] = [objects, NUMBER_FIELDS].map(|it| catalogue(it, &["order"]));
    let fill = |catalogue| {
        let mut database = open(catalogue);
        let tenants = claim(&mut database).unwrap();
        let rows = NUMBERS.map(|text| row(catalogue, "a", text));
        database.begin().and_then(|_| database.write(Target::Live, 1, &rows)).unwrap();
        database.commit(&commit).map(|()| tenants)
    };
    fill(&objects).unwrap();
    query("CREATE VIEW ids AS SELECT id FROM \"order\"");
    assert_eq!(fill(&numbers), Ok(Tenants::from([("a".to_owned(), None)])), "it needs a copy");
    assert_eq!(query("SELECT count(*) FROM ids"), "6");
    expect![[r#"
        -4.350|-12.5|EUR|
        1500|9223372036854775807.000000001||0
        0|100|JPY|
        ||EUR|
        ||EUR|
        |||"#]]
    .assert_eq(&query(
        "SELECT rate, price, price_currency, CASE WHEN rates -> 0 ->> 'value' = '' THEN 0 END \
         FROM \"order\" ORDER BY id",
    ));
    assert_eq!(fill(&numbers), Ok(owned.clone()));
}

#[test]
fn sqlite_has_all_types_and_follows_the_schema() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("mirror.sqlite");
    let query = |sql: &str| {
        let columns = "SELECT name, type FROM pragma_table_info('order')";
        let database = rusqlite::Connection::open(&file).unwrap();
        let mut statement = database.prepare(if sql == "columns" { columns } else { sql }).unwrap();
        let count = statement.column_count();
        let rows = statement.query_map([], |row| {
            let cells = (0..count).map(|at| match row.get_unwrap(at) {
                rusqlite::types::Value::Null => String::new(),
                rusqlite::types::Value::Integer(number) => number.to_string(),
                rusqlite::types::Value::Real(number) => number.to_string(),
                rusqlite::types::Value::Text(text) => text.replace('\0', "<NUL>"),
                rusqlite::types::Value::Blob(bytes) => format!("<{}>", bytes.escape_ascii()),
            });
            Ok(cells.collect::<Vec<_>>().join("|"))
        });
        rows.unwrap().map(Result::unwrap).collect::<Vec<_>>().join("\n")
    };
    let expected = expect![[r#"
        tenant|TEXT|a|a
        select|TEXT||a<NUL>'
        id|INTEGER|0|<18446744073709551615>
        kind|TEXT|SMALL|BIG
        at|TEXT|1970-01-01T00:00:00.000000000Z|1970-01-01T00:00:01.000000001Z
        raw|BLOB|<>|<\x00\xff>
        tenant_6|TEXT||\
        xmin_7|REAL|0|0.10000000149011612
        real|REAL|0|-inf
        flag|INTEGER|0|1
        small|INTEGER|0|-5
        wide|INTEGER|0|4294967295
        time|TEXT||1970-01-02T00:00:00.123456789Z
        tags|TEXT|{}|{"k\u0000":"\\u0000"}
        maybe|INTEGER||0
        a_name_that_is_longer_than_the_sixty_three_bytes_that_postgr_20|INTEGER|0|0
        a_name_that_is_longer_than_the_sixty_three_bytes_that_postgr_21|INTEGER|0|0
    "#]];
    check_database(file.to_str().unwrap(), &query, expected);
}

#[test]
#[ignore = "needs PostgreSQL; run tests/all"]
fn postgres_has_all_types_and_follows_the_schema() {
    let server = TestServer::start("types", None);
    let query = |sql: &str| {
        let columns = "SELECT attname, format_type(atttypid, atttypmod) FROM pg_attribute \
                       WHERE attrelid = '\"order\"'::regclass AND attnum > 0 ORDER BY attnum";
        let sql = if sql == "columns" { columns } else { sql };
        server.query(&format!("SET timezone = 'UTC'; {sql}")).unwrap()
    };
    let expected = expect![[r#"
        tenant|text|a|a
        select|text||a␀'
        id|numeric(20,0)|0|18446744073709551615
        kind|text|SMALL|BIG
        at|text|1970-01-01T00:00:00.000000000Z|1970-01-01T00:00:01.000000001Z
        raw|bytea|\x|\x00ff
        tenant_6|text||\
        xmin_7|real|0|0.1
        real|double precision|0|-Infinity
        flag|boolean|f|t
        small|integer|0|-5
        wide|bigint|0|4294967295
        time|timestamp with time zone||1970-01-02 00:00:00.123456+00
        tags|jsonb|{}|{"k␀": "\\u0000"}
        maybe|bigint||0
        a_name_that_is_longer_than_the_sixty_three_bytes_that_postgr_20|boolean|f|f
        a_name_that_is_longer_than_the_sixty_three_bytes_that_postgr_21|boolean|f|f
    "#]];
    check_database(&server.url(), &query, expected);
    assert_eq!(query("SELECT sum(rate), min(price) FROM \"order\""), "1495.650|-12.5");

    let connect = |schema| super::connection(&server.url(), schema).unwrap();
    let mut reader = connect("reader");
    reader.begin().and_then(|()| reader.query("SELECT * FROM public.\"order\"")).unwrap();
    let mut database = database_of(&catalogue("bool late = 23;", &["order"]), connect("public"));
    let error = database.begin().and_then(|_| database.claim(1)).unwrap_err();
    assert!(error.contains("\"late\"") && error.contains("lock timeout"), "{error}");
}

#[test]
fn sqlite_opens_a_replaced_or_deleted_file_again() {
    let folder = tempfile::tempdir().unwrap();
    let [file, copy] = ["file", "copy"].map(|name| folder.path().join(name));
    let connection = super::connection(file.to_str().unwrap(), "").unwrap();
    let mut database = database_of(&catalogue("", &["order"]), connection);
    let mut replace_writer =
        |writer| database.begin().and_then(|found| database.claim(writer).map(|_| found.writer));
    assert_eq!(replace_writer(1), Ok(0));
    let reader = rusqlite::Connection::open(&file).unwrap();
    reader.execute("VACUUM INTO ?", [copy.to_str()]).unwrap();
    drop(reader);
    assert_eq!(replace_writer(2), Ok(1));
    std::fs::rename(&copy, &file).unwrap();
    assert!(replace_writer(3).unwrap_err().ends_with("was replaced or deleted"));
    assert_eq!(replace_writer(3), Ok(1));
    std::fs::remove_file(&file).unwrap();
    assert!(replace_writer(4).unwrap_err().ends_with("was replaced or deleted"));
    assert_eq!(replace_writer(4), Ok(0));
}

#[test]
fn parquet_has_all_types_and_bounded_row_groups() {
    use crate::exports::parquet::{GROUP_BYTES_MAX, GROUP_ROWS_MAX};

    let (catalogue, folder) = (catalogue("", &["order"]), tempfile::tempdir().unwrap());
    let mut rows = [FULL, "", ""].map(|text| row(&catalogue, "a", text).value.unwrap());
    // Field 5 is `raw`.
    prost::encoding::bytes::encode(5, &vec![0; GROUP_BYTES_MAX], &mut rows[1]);
    let out = folder.path().join("out");
    assert_eq!(write_parquet(&catalogue, &out, rows.into()), 3);
    let reader = SerializedFileReader::try_from(Path::new(&out.join("order.parquet"))).unwrap();
    assert_eq!(reader.num_row_groups(), 2);
    let first = |group| {
        let group = reader.get_row_group(group).unwrap();
        let row = group.get_row_iter(None).unwrap().next().unwrap().unwrap();
        String::from_iter(row.get_column_iter().map(|(name, it)| format!("{name}: {it:?}\n")))
    };
    expect![[r#"
        tenant: Str("a")
        select: Str("a\0'")
        id: ULong(18446744073709551615)
        kind: Str("BIG")
        at: Str("1970-01-01T00:00:01.000000001Z")
        raw: Bytes(ByteArray { data: Some(b"\0\xff") })
        tenant_6: Str("\\")
        xmin_7: Float(0.1)
        real: Double(-inf)
        flag: Bool(true)
        small: Int(-5)
        wide: Long(4294967295)
        time: TimestampMicros(86400123456)
        tags: Str("{\"k\\u0000\":\"\\\\u0000\"}")
        maybe: Long(0)
        tenant: Str("a")
        select: Str("")
        id: ULong(0)
        kind: Str("SMALL")
        at: Str("1970-01-01T00:00:00.000000000Z")
        raw: Bytes(ByteArray { data: "" })
        tenant_6: Str("")
        xmin_7: Float(0.0)
        real: Double(0.0)
        flag: Bool(false)
        small: Int(0)
        wide: Long(0)
        time: Null
        tags: Str("{}")
        maybe: Null
    "#]]
    .assert_eq(&(first(0) + &first(1)));

    let out = folder.path().join("many");
    write_parquet(&catalogue, &out, vec![Vec::new(); GROUP_ROWS_MAX + 1]);
    let reader = SerializedFileReader::try_from(Path::new(&out.join("order.parquet"))).unwrap();
    let groups = reader.metadata().row_groups().iter().map(|group| group.num_rows() as usize);
    assert_eq!(Vec::from_iter(groups), [GROUP_ROWS_MAX, 1]);
}

#[test]
fn parquet_has_exact_decimals_of_any_length() {
    let catalogue = catalogue(NUMBER_FIELDS, &["order"]);
    let check = |rows: &[&str], expected: Expect| {
        let folder = tempfile::tempdir().unwrap();
        let rows = rows.iter().map(|text| row(&catalogue, "a", text).value.unwrap());
        write_parquet(&catalogue, &folder.path().join("out"), rows.collect());
        assert_eq!(folder.path().read_dir().unwrap().count(), 1);
        let file = folder.path().join("out/order.parquet");
        let lines = SerializedFileReader::try_from(&*file).unwrap().into_iter().map(|row| {
            let cells = row.unwrap().into_columns();
            format!("{} {} {}\n", cells[15].1, cells[16].1, cells[17].1)
        });
        expected.assert_eq(&String::from_iter(lines));
    };
    let expected = expect![[r#"
        -4.350000000000000000 -12.500000000000000000 "EUR"
        1500.000000000000000000 9223372036854775807.000000001000000000 ""
        null null "EUR"
    "#]];
    check(&[NUMBERS[0], NUMBERS[1], NUMBERS[3]], expected);
    let (small, large) = ("rate { value: '1.00000000000000000001' }", "rate { value: '-1e30' }");
    check(
        &[small],
        expect![[r#"
        1.00000000000000000001 null null
    "#]],
    );
    check(
        &[large],
        expect![[r#"
        -1000000000000000000000000000000.0000000 null null
    "#]],
    );
    check(
        &[small, large],
        expect![[r#"
        "1.00000000000000000001" null null
        "-1000000000000000000000000000000" null null
    "#]],
    );
}

#[test]
fn errors_about_the_target_contain_no_password() {
    for to in [
        "postgres://user:se@cret@host/database",
        "postgres://user:secret@host/database?unknown=1",
        "postgres://user:secret@host:port/database",
        "postgress://user:secret@host/database",
        "postgres:/user:secret@host/database",
        "postgres//user:secret@host/database",
        "user:secret@host/database",
        "host=host password=secret",
        "host = host password = secret",
    ] {
        let error = super::connection(to, "test").err().expect(to);
        assert!(error.contains("--to") && !error.contains("cret"), "{error}");
    }
}

fn database_of(catalogue: &Catalogue, connection: Box<dyn super::Connection>) -> SqlDatabase {
    let mut database = SqlDatabase::new(catalogue.schema.service, connection);
    database.set_tables(catalogue);
    database
}

struct Rows(Vec<Vec<u8>>);
impl onebox_service::Keyspace for Rows {
    fn get(&self, _: &[u8]) -> Result<Option<onebox_service::Bytes>, onebox_service::Fault> {
        unreachable!("an export only scans")
    }
    fn scan(
        &self,
        from: &[u8],
        _: &[u8],
        each: &mut onebox_service::keyspace::EachRow<'_>,
    ) -> Result<(), onebox_service::Fault> {
        let _ = self.0.iter().try_for_each(|row| each(from, row));
        Ok(())
    }
}

fn write_parquet(catalogue: &Catalogue, out: &Path, rows: Vec<Vec<u8>>) -> u64 {
    let (rows, mut longest) = (Rows(rows), LongestDecimals::default());
    for _ in 0..2 {
        let mut files = ParquetFiles::create(catalogue, out, &longest).unwrap();
        files.add(&rows, ("a", TenantId(2)), &mut |_| {}).unwrap();
        match files.finish(out).unwrap() {
            Finished::Rows(rows) => return rows,
            Finished::TooLong(found) => longest = found,
        }
    }
    panic!("the decimals do not fit the second attempt");
}
