//! Runs property tests with a fixed seed, and changes valid inputs at random. The tests of several
//! crates link to this file. `PROPTEST_RNG_SEED` and `PROPTEST_CASES` select other and more cases.

#![allow(dead_code, reason = "each crate uses a part of this module")]

use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::{Index, select};
use proptest::test_runner::{Config, RngSeed, TestRunner, contextualize_config};

/// Bytes that are limits of numbers, syntax of a text, or characters of several bytes.
const INSERTIONS: [&[u8]; 16] = [
    &[0],
    &[0xff; 8],
    &[0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x01],
    b"99999999999999999999",
    b"0",
    b"-",
    b"\"",
    b"\\",
    b"%",
    b"{",
    b"}",
    b": ",
    b"\n",
    "\u{e9}".as_bytes(),
    "\u{20ac}".as_bytes(),
    "\u{a0}".as_bytes(),
];

/// Checks a property, which panics if it does not hold. A failure shows the smallest input.
#[track_caller]
pub(crate) fn check<S: Strategy>(cases: u32, inputs: S, property: impl Fn(S::Value)) {
    let rng_seed = RngSeed::Fixed(1);
    let config = Config { cases, rng_seed, failure_persistence: None, ..Config::default() };
    let mut runner = TestRunner::new(contextualize_config(config));
    let result = runner.run(&inputs, |input| {
        property(input);
        Ok(())
    });
    if let Err(failure) = result {
        let Config { rng_seed, cases, .. } = runner.config();
        panic!("{failure}\nThe seed was {rng_seed:?}, with PROPTEST_CASES={cases}.");
    }
}

/// Returns arbitrary bytes, fewer than `length`.
pub(crate) fn bytes(length: usize) -> impl Strategy<Value = Vec<u8>> {
    vec(any::<u8>(), 0..length)
}

/// Returns numbers of every length, and the largest one.
pub(crate) fn number() -> impl Strategy<Value = u64> {
    (any::<u64>(), 0..70_u32).prop_map(|(bits, shift)| bits.checked_shr(shift).unwrap_or(!0))
}

/// A change of the bytes at a position.
#[derive(Debug, Clone)]
pub(crate) enum Change {
    FlipBit(u8),
    Overwrite(Vec<u8>),
    Insert(Vec<u8>),
    Remove(usize),
    Repeat(usize),
    Truncate,
}

/// Returns one to three changes for [`changed`].
pub(crate) fn changes() -> impl Strategy<Value = Vec<(Index, Change)>> {
    let piece = || prop_oneof![select(&INSERTIONS[..]).prop_map(<[u8]>::to_vec), bytes(4)];
    let change = prop_oneof![
        3 => (0..8_u8).prop_map(Change::FlipBit),
        3 => piece().prop_map(Change::Overwrite),
        3 => piece().prop_map(Change::Insert),
        2 => (1..20_usize).prop_map(Change::Remove),
        2 => (1..40_usize).prop_map(Change::Repeat),
        1 => Just(Change::Truncate),
    ];
    vec((any::<Index>(), change), 1..4)
}

/// Returns a changed copy, which equals the original in rare cases.
pub(crate) fn changed(original: &[u8], changes: &[(Index, Change)]) -> Vec<u8> {
    let mut bytes = original.to_vec();
    for (position, change) in changes {
        let (before, rest) = bytes.split_at(position.index(bytes.len() + 1));
        let split = |length: usize| rest.split_at(length.min(rest.len()));
        let (inserted, rest) = match change {
            Change::FlipBit(bit) => {
                (split(1).0.iter().map(|it| it ^ (1 << bit)).collect(), split(1).1)
            }
            Change::Overwrite(piece) => (piece.clone(), split(piece.len()).1),
            Change::Insert(piece) => (piece.clone(), rest),
            Change::Remove(length) => (Vec::new(), split(*length).1),
            Change::Repeat(length) => (split(*length).0.to_vec(), rest),
            Change::Truncate => (Vec::new(), &[][..]),
        };
        bytes = [before, &inserted, rest].concat();
    }
    bytes
}

/// Like [`changed`], for a text.
pub(crate) fn changed_text(original: &str, changes: &[(Index, Change)]) -> String {
    String::from_utf8_lossy(&changed(original.as_bytes(), changes)).into_owned()
}
