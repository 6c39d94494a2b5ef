//! Tokens and the keys of persons: who can open a value, and the size of the tree.

use std::sync::Arc;

use onebox_service::person::{
    self, Opened, PERSON_BYTES_MAX, PersonKeys, PersonTree, Persons, SealError, Sealing,
};
use onebox_service::{FaultKind, PersonErased, TenantId, Time};

use crate::fixture::TestKeyspace;

const TENANT: TenantId = TenantId(2);
const ACTIVE: Sealing = Sealing { keyring: 1, activated_at: 1, generation: 0 };

fn keyring(id: u8) -> (PersonTree, PersonKeys) {
    let tree = PersonTree::new(&[id; 32]);
    (tree.clone(), PersonKeys::new(id.into(), Arc::new(tree), false))
}

fn acme(sealing: Sealing, keys: Option<&PersonKeys>) -> Persons {
    Persons::named(TENANT, "acme", &sealing, keys)
}

fn seal(persons: &Persons, person: &str) -> Result<String, SealError> {
    persons.seal(&TestKeyspace::default(), person, b"Ada")
}

fn open(persons: &Persons, token: &str) -> Opened {
    persons.open(&TestKeyspace::default(), token.as_bytes()).unwrap()
}

fn ada() -> Opened {
    Opened::Value(b"Ada".to_vec())
}

#[test]
fn stored_tokens_keep_their_meaning() {
    let persons = acme(ACTIVE, Some(&keyring(1).1));
    let tokens = ["7", "ada"].map(|id| seal(&persons, id).unwrap().replace(person::MARK, ""));
    assert_eq!(
        tokens,
        [
            "AQE3zWEjz8Oe1RZFoXVAR13vXnw5B56qXt7GB54rcdLdwa5A2gu9PXRbqd3XB7NdnmKVks_org",
            "AQNhZGF2YZ8AXwPhGMyvXgjavfq7oxrBi3iNG89OMfiha0Fow9THJntGbB5bCXTvZhDqRyFI5Sqk"
        ]
    );
}

#[test]
fn any_value_returns_and_shows_only_its_rounded_length() {
    let persons = acme(ACTIVE, Some(&keyring(1).1));
    let short = seal(&persons, "7").unwrap();
    for value in [vec![0], vec![0x80; 31], vec![0x80, 0], vec![0; 32], short.clone().into_bytes()] {
        let token = persons.seal(&TestKeyspace::default(), "7", &value).unwrap();
        assert_eq!(token.len() == short.len(), value.len() < 32);
        assert_eq!(open(&persons, &token), Opened::Value(value));
    }
    assert!(seal(&persons, &"x".repeat(PERSON_BYTES_MAX)).is_ok());
    for id in [String::new(), "x".repeat(PERSON_BYTES_MAX + 1)] {
        assert_eq!(seal(&persons, &id), Err(SealError::InvalidPerson));
    }
}

#[test]
fn only_a_whole_token_opens_and_only_in_its_tenant() {
    let (_, keys) = keyring(1);
    for sealing in [ACTIVE, Sealing::default()] {
        let persons = acme(sealing, Some(&keys));
        let token = seal(&persons, "7").unwrap();
        let moved = Persons::named(TenantId(9), "acme", &sealing, Some(&keys));
        assert_eq!(open(&moved, &token), ada());
        let other = Persons::named(TENANT, "globex", &sealing, Some(&keys));
        assert_eq!(open(&other, &token), Opened::Foreign);
        let shortened = (person::MARK.len()..token.len()).map(|end| token[..end].to_owned());
        for mangled in shortened.chain([token.to_uppercase(), token.clone() + "AAAA"]) {
            assert_eq!(open(&persons, &mangled), Opened::NotSealed);
        }
    }
}

#[test]
fn the_row_or_the_destroyed_key_alone_erases_exactly_one_person() {
    let (mut tree, keys) = keyring(1);
    let persons = acme(ACTIVE, Some(&keys));
    let others = ["6", "8", "07", "+7", "4294967303"].map(|id| seal(&persons, id).unwrap());
    let tokens = [&persons, &acme(Sealing::default(), None)].map(|it| seal(it, "7").unwrap());
    let check = |rows: &TestKeyspace| {
        let open = |token: &String| persons.open(rows, token.as_bytes()).unwrap();
        assert!(tokens.iter().all(|token| open(token) == Opened::Erased));
        assert!(others.iter().all(|token| open(token) == ada()));
        assert_eq!(persons.seal(rows, "7", b"Ada"), Err(SealError::Erased("7".into())));
        assert_eq!(persons.seal(rows, "7", b""), Ok(String::new()));
    };
    let mut rows = TestKeyspace::default();
    PersonErased::new(7).write_rows(&mut rows, TENANT, Time(1)).unwrap();
    check(&rows);
    tree.destroy(keys.address("acme", "7"));
    keys.replace(Arc::new(tree));
    check(&TestKeyspace::default());
}

#[test]
fn a_node_without_the_active_keyring_reports_a_fault() {
    let token = seal(&acme(ACTIVE, Some(&keyring(1).1)), "7").unwrap();
    for persons in [acme(ACTIVE, None), acme(ACTIVE, Some(&keyring(2).1))] {
        let fault = persons.open(&TestKeyspace::default(), token.as_bytes()).unwrap_err();
        assert_eq!(fault.kind, FaultKind::Keyring);
        assert_eq!(seal(&persons, "7"), Err(SealError::Fault(fault)));
    }
    assert_eq!(open(&acme(Sealing::default(), None), &token), Opened::Foreign);
}

#[test]
fn a_staging_copy_opens_only_its_own_values_and_destroys_no_key() {
    let (_, keys) = keyring(1);
    let mut rows = TestKeyspace::default();
    ACTIVE.write(&mut rows).unwrap();
    person::withhold_all(&mut rows).unwrap();
    let copy = acme(Sealing::read(&rows).unwrap(), Some(&keys));
    assert_eq!(open(&copy, &seal(&acme(ACTIVE, Some(&keys)), "7").unwrap()), Opened::Erased);
    assert_eq!(open(&copy, &seal(&copy, "7").unwrap()), ada());
    assert_eq!(copy.address("7"), Ok(None));
}

#[test]
fn ten_thousand_erasures_among_a_million_persons_keep_the_tree_small() {
    for (prefix, bytes_max) in [("", 1_250_000), ("customer-", 8_200_000)] {
        let (mut tree, keys) = keyring(1);
        for id in (1..1_000_000).step_by(100) {
            tree.destroy(keys.address("acme", &format!("{prefix}{id}")));
        }
        let mut encoded = Vec::new();
        tree.encode(&mut encoded);
        assert_eq!(tree.count_destroyed(), 10_000);
        assert!(encoded.len() < bytes_max, "{} bytes", encoded.len());
    }
}
