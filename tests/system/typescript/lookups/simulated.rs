//! The same service in Rust, on simulated clusters. Each lookup must equal a filter of the table.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;
use std::sync::Arc;

use onebox::prelude::*;
use onebox::{Call, Random, Service, Workload};
use onebox_service::Table;
use onebox_service::keyspace::unpack_first;
use onebox_service::mutant::enable_mutant;
use onebox_service::older_build::OlderBuild;
use onebox_service::table::inspection::{find_duplicates, unenforced_unique};
use onebox_simulator::Capability::{Backups, Confirmation, Moves, Upgrade};
use onebox_simulator::{Capability, Options, Verdict};
use test_harness::number_from;

use crate::turn;

#[allow(unreachable_pub)]
mod generated {
    onebox::schema!("lookups.v1");
}
use generated::{Done, Erase, EraseRequest, Lookups, Member, Save, SaveRequest, Saved, Tables};

/// A zero needs an escape in a key, and makes one name the beginning of the other.
const CITIES: [&str; 2] = ["Ulm", "Ulm\0Ost"];
const BY_CITY_EMAIL: u32 = 3;

impl Feature for Save {
    fn run(tx: &mut Tx<'_>, request: SaveRequest) -> Outcome<Done> {
        for member in request.members {
            let [email, phone] =
                [&member.email, &member.phone].map(|it| tx.open_personal(it).unwrap_or_default());
            let table = tx.members();
            let holders = [
                table.by_email(&email),
                table.by_seat_is_complete().then(|| table.by_seat(member.seat)).flatten(),
                table.by_phone_is_complete().then(|| table.by_phone(&phone)).flatten(),
            ];
            if tx.is_person_erased(member.id)
                || holders.iter().flatten().any(|it| it.id != member.id)
            {
                return Err(Refusal::platform(Code::AlreadyExists, "a value is taken"));
            }
            tx.record(Saved { members: vec![member] });
        }
        Ok(Done {})
    }

    fn specs() -> Vec<Spec> {
        Vec::new()
    }
}

impl Feature for Erase {
    fn run(tx: &mut Tx<'_>, request: EraseRequest) -> Outcome<Done> {
        tx.erase_person(request.id);
        Ok(Done {})
    }

    fn specs() -> Vec<Spec> {
        Vec::new()
    }
}

impl Apply for Saved {
    fn apply(self, rows: &mut Rows<'_>) {
        self.members.iter().for_each(|member| rows.put(member));
    }
}

struct Members;

impl Workload for Members {
    fn service(&self) -> Arc<dyn Service> {
        Arc::new(Lookups)
    }

    fn previous_build(&self) -> Option<Arc<dyn Service>> {
        Some(Arc::new(OlderBuild { service: self.service(), version: 1 }))
    }

    fn next_call(&mut self, _: usize, random: &mut Random) -> Call {
        if random.one_in(50) {
            return Call::maybe_write::<Erase>(&EraseRequest { id: random.between(1, 3) as u32 });
        }
        let member = Member {
            id: random.between(1, 10) as u32,
            email: format!("mail-{}", random.below(20)).into(),
            city: random.choose(&CITIES).into(),
            phone: format!("phone-{}", random.below(15)).into(),
            seat: random.below(15) as u32,
        };
        Call::write::<Save>(&SaveRequest { members: vec![member], is_careless: false })
    }

    fn check_state(&self, state: &Reader<'_>) -> Result<(), String> {
        let table = state.members();
        let all = Vec::from_iter(table.all());
        let text = |value| state.open_personal(value).unwrap_or_default();
        for member in all.iter().filter(|it| !it.email.is_empty()) {
            compare(table.by_email(&text(&member.email)).as_ref(), Some(member))?;
            let found = table.by_city_email(&text(&member.city), &text(&member.email));
            compare(Vec::from_iter(found), vec![member.clone()])?;
        }
        for city in CITIES {
            let expected = all.iter().rev().filter(|it| text(&it.city) == city).cloned();
            compare(Vec::from_iter(table.by_city(city).rev()), expected.collect())?;
        }
        compare(ids_by_pages(state), all.iter().map(|it| it.id).collect())?;
        if table.by_seat_is_complete() && table.by_phone_is_complete() {
            check_duplicates(state, &all)?;
        }
        Ok(())
    }
}

/// Reads an index whose order is that of tokens.
fn ids_by_pages(state: &Reader<'_>) -> Vec<u32> {
    let (mut ids, mut next) = (Vec::new(), Some(String::new()));
    while let Some(token) = next {
        let scan = Table::<Member>::new(state).range::<u64>(BY_CITY_EMAIL, &|_| {}, &(..));
        let page = scan.page(4, &token).unwrap();
        ids.extend(page.rows.iter().map(|row| row.id));
        next = Some(page.next_page_token).filter(|it| !it.is_empty());
    }
    ids.sort_unstable();
    ids
}

fn check_duplicates(state: &Reader<'_>, all: &[Member]) -> Result<(), String> {
    let mut groups = BTreeMap::<(&str, String), Vec<u32>>::new();
    for member in all {
        groups.entry(("by_seat", member.seat.to_string())).or_default().push(member.id);
        let phone = state.open_personal(&member.phone).unwrap_or_default();
        groups.entry(("by_phone", phone)).or_default().push(member.id);
    }
    groups.retain(|(_, value), ids| !value.is_empty() && ids.len() > 1);
    let expected = BTreeSet::from_iter(groups.into_iter().map(|((index, _), ids)| (index, ids)));
    let (mut found, mut next) = (Vec::new(), Some(Vec::new()));
    let space = state.lend_keyspace().unwrap();
    let indexes = unenforced_unique(Lookups.schema());
    while let Some(from) = next {
        let search = match find_duplicates(&indexes, space, state.tenant(), &from, &mut 3) {
            // The simulator has injected it.
            Err(onebox_service::Failure::Fault(_)) => return Ok(()),
            result => result.unwrap(),
        };
        for duplicate in search.duplicates {
            let ids = duplicate.keys.iter().map(|key| unpack_first::<u32>(&mut &key[..]).unwrap());
            found.push((duplicate.index, Vec::from_iter(ids)));
        }
        next = search.next;
    }
    found.sort();
    compare(found, Vec::from_iter(expected))
}

fn compare<T: PartialEq + Debug>(found: T, expected: T) -> Result<(), String> {
    if found == expected { Ok(()) } else { Err(format!("a lookup has {found:?} for {expected:?}")) }
}

fn failure(seed: u64, capabilities: &[Capability]) -> Option<String> {
    let options = Options { micros: 5_000_000, ..Options::only(seed, capabilities) };
    match onebox_simulator::run(&options, &mut || Box::new(Members)).verdict {
        Verdict::Passed => None,
        verdict => Some(format!("seed {seed}: {verdict:?}")),
    }
}

#[test]
fn lookups_and_duplicates_match_the_table_despite_faults() {
    let _turn = turn();
    for seed in 0..number_from("ONEBOX_TEST_LOOKUP_SEEDS", 3) {
        let other = [Moves, Confirmation, Backups][seed as usize % 3];
        assert_eq!(failure(seed, &[other, Upgrade][..2 - seed as usize % 2]), None);
    }
}

#[test]
fn the_simulator_finds_an_incomplete_token_map() {
    let _turn = turn();
    for mutant in ["the token map misses writes", "the token map skips its scan"] {
        enable_mutant(mutant);
        let found = (1..50).find_map(|seed| failure(seed, &[])).expect(mutant);
        assert!(found.contains("a lookup has"), "{found}");
    }
}
