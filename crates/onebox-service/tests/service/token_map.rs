//! The map for lookups by personal fields: its size, and the completion of its stems.

use std::ops::ControlFlow;

use onebox_service::keyspace::{self, Direction, EachRow};
use onebox_service::person::Persons;
use onebox_service::table::Absence;
use onebox_service::table::inspection::scan_by_clear_values;
use onebox_service::token_map::{Loader, TokenMap, TokenSource};
use onebox_service::{
    Bytes, Fault, IndexInfo, Keyspace, KeyspaceMut, Lifetime, TableInfo, TenantId,
};

use crate::fixture::{SCHEMA, TestKeyspace};

const TENANT: TenantId = TenantId::DEFAULT;

static LOGINS: TableInfo = TableInfo {
    id: 1,
    name: "logins",
    row: "",
    key: &[],
    indexes: &[IndexInfo {
        name: "by_email",
        fields: &[],
        unique: false,
        personal: 1,
        list: None,
        absence: Absence::Never,
    }],
    added_indexes: &[],
    lifetime: Lifetime::UNLIMITED,
    is_canvas: false,
};

struct Indexed {
    rows: TestKeyspace,
    map: TokenMap,
}

impl Keyspace for Indexed {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Fault> {
        self.rows.get(key)
    }

    fn scan(&self, from: &[u8], to: &[u8], each: &mut EachRow<'_>) -> Result<(), Fault> {
        self.rows.scan(from, to, each)
    }

    fn token_source(&self, head: &[u8]) -> Option<TokenSource<'_>> {
        Some(TokenSource { map: &self.map, rows: &self.rows, heads: vec![head.to_vec()] })
    }
}

impl Indexed {
    /// Stores one entry for each person and value, with its position as the primary key.
    fn of(values: impl Iterator<Item = (String, String)>) -> Indexed {
        let mut rows = TestKeyspace::default();
        let persons = Persons::of(&rows, TENANT).unwrap();
        for (row, (person, value)) in values.enumerate() {
            let token = persons.seal(&rows, &person, value.as_bytes()).unwrap();
            let key = keyspace::key(TENANT, 1, 1, &(token, row as u64));
            rows.put(&key, &row.to_be_bytes()).unwrap();
        }
        let map = TokenMap::new(7, Loader::Job);
        while map.scan(&rows, &keyspace::key(TENANT, 1, 1, &()), 300).unwrap() == 300 {}
        map.finish_scan();
        Indexed { rows, map }
    }

    fn find(&self, value: &str) -> Vec<usize> {
        let prefix = keyspace::key(TENANT, 1, 1, &value);
        let range = (prefix.clone(), keyspace::end_of_prefix(prefix.clone()));
        let mut found = Vec::new();
        let index = (&LOGINS, &prefix[..]);
        scan_by_clear_values(&SCHEMA, self, index, Direction::Forward, range, &mut |_, row| {
            found.push(usize::from_be_bytes(row.try_into().unwrap()));
            ControlFlow::Continue(())
        })
        .unwrap();
        found
    }
}

fn address(number: usize) -> String {
    format!("c{number}@example.com")
}

#[test]
fn a_value_needs_less_than_sixty_bytes_and_finds_all_its_persons() {
    let indexed = Indexed::of((0..2_000).map(|row| (format!("1{row:06}"), address(row / 2))));
    assert_eq!(indexed.map.opened(), 2_000);
    assert!(indexed.map.bytes() < 60 * 2_000, "{}", indexed.map.bytes());
    for number in (0..1_000).step_by(37) {
        assert_eq!(indexed.find(&address(number)), [2 * number, 2 * number + 1]);
    }
    assert_eq!(indexed.find(&address(1_000)), [0; 0]);
}

#[test]
fn a_lookup_tells_the_tokens_with_one_stem_apart() {
    let indexed = Indexed::of((0..1_500).map(|row| ("1000000".to_owned(), address(row))));
    // The head of the key, the type, the mark and the stem.
    let stem_end = keyspace::key(TENANT, 1, 1, &()).len() + 1 + 3 + 15;
    let entries = Vec::from_iter(&indexed.rows.rows);
    let pairs = entries.windows(2).filter(|it| it[0].0[..stem_end] == it[1].0[..stem_end]);
    let rows = pairs.flatten().map(|(_, row)| usize::from_be_bytes(row[..].try_into().unwrap()));
    let rows = Vec::from_iter(rows);
    assert!(!rows.is_empty(), "some tokens share a stem");
    for row in rows {
        assert_eq!(indexed.find(&address(row)), [row]);
    }
}
