//! Checks the effects of edits, and the messages that they concern.

use crate::{Difference, Effect, EnumType, Field, Label, Loss, MessageType, Types, check_consent};

/// `Order` has `Line line = 1`, a map of lines as field 2, and a list of states as field 3.
fn types(line: &[(u32, &str, &str, Label)], states: &[(i32, &str)]) -> Types {
    let message = |fields: &[(u32, &str, &str, Label)]| {
        let field = |(number, name, kind, label): &(u32, &str, &str, Label)| {
            let (name, kind, label) = ((*name).to_owned(), (*kind).to_owned(), label.clone());
            (*number, Field { name, kind, label, ..Field::default() })
        };
        MessageType { fields: fields.iter().map(field).collect(), reserved: vec![9..=9, 20..=29] }
    };
    let order = message(&[
        (1, "line", "Line", Label::Single),
        (2, "by_sku", "Line", Label::Map("string".to_owned())),
        (3, "states", "State", Label::Repeated),
    ]);
    let values = states.iter().map(|(number, name)| (*number, (*name).to_owned())).collect();
    Types {
        messages: [("Order".to_owned(), order), ("Line".to_owned(), message(line))].into(),
        enums: [("State".to_owned(), EnumType { values, reserved: Vec::new() })].into(),
    }
}

const STATES: [(i32, &str); 2] = [(0, "NEW"), (1, "PAID")];

fn with_line(fields: &[(u32, &str, &str, Label)]) -> Types {
    types(fields, &STATES)
}

fn count(label: Label) -> Types {
    with_line(&[(1, "count", "uint32", label)])
}

#[test]
fn each_edit_of_a_nested_field_has_its_effects() {
    let removed = Effect::Removed { is_reserved: false };
    for (fields, effects) in [
        (vec![(1, "count", "uint32", Label::Single)], vec![]),
        (vec![(1, "pieces", "uint64", Label::Single)], vec![Effect::Widened, Effect::Renamed]),
        (vec![(1, "count", "sint32", Label::Single)], vec![Effect::Retyped]),
        (vec![(1, "count", "uint32", Label::Optional)], vec![Effect::GainsPresence]),
        (vec![(1, "count", "uint32", Label::Repeated)], vec![Effect::Relabelled]),
        (vec![(2, "count", "uint32", Label::Single)], vec![removed, Effect::Added]),
        (vec![(9, "other", "bool", Label::Single)], vec![removed, Effect::Reused, Effect::Added]),
        (
            vec![(1, "sku", "uint32", Label::Single), (2, "count", "uint32", Label::Single)],
            vec![Effect::Moved(1), Effect::Renamed, Effect::Added],
        ),
    ] {
        let (old, new) = (count(Label::Single), with_line(&fields));
        let changes = Difference::between([&old, &new], ["Order"; 2]).changes;
        for place in ["line.", "by_sku."] {
            let found = changes.iter().filter(|it| it.path.starts_with(place) && !it.is_column());
            assert_eq!(Vec::from_iter(found.map(|it| it.effect)), effects, "{fields:?}");
        }
    }
}

#[test]
fn a_change_concerns_only_the_messages_with_an_affected_value() {
    let is_affected = |new: &Types, message: &[u8]| {
        let old = count(Label::Single);
        let difference = Difference::between([&old, new], ["Order"; 2]);
        !difference.affecting(message, |it, _| it.effect.alters_values()).is_empty()
    };
    let (zero, three) = ([0x0a, 0], [0x0a, 2, 0x08, 3]);
    let (zero_in_map, three_in_map) = ([0x12, 3, 0x0a, 1, b'a'], [0x12, 4, 0x12, 2, 0x08, 3]);
    let messages: [&[u8]; 5] = [&[], &zero, &three, &zero_in_map, &three_in_map];
    let optional = count(Label::Optional);
    assert_eq!(messages.map(|it| is_affected(&optional, it)), [false, true, false, true, false]);
    let empty = with_line(&[]);
    assert_eq!(messages.map(|it| is_affected(&empty, it)), [false, false, true, false, true]);
    let unpaid = types(&[(1, "count", "uint32", Label::Single)], &STATES[..1]);
    assert!(is_affected(&unpaid, &[0x1a, 2, 0, 1]) && !is_affected(&unpaid, &[0x1a, 2, 0, 0]));
}

#[test]
fn consent_accepts_only_the_losses_that_it_names() {
    let losses = [Loss::new("leads", "the rows are deleted"), Loss::new("timers:Bill", "orphaned")];
    let names = ["leads", "timers:Bill"].map(str::to_owned);
    assert_eq!(check_consent(&losses, &names), Ok(()));
    assert_eq!(
        check_consent(&losses, &names[..1]).unwrap_err().to_string(),
        "  leads: the rows are deleted\n  timers:Bill: orphaned\n\
         To accept this, add --accept-loss=leads,timers:Bill"
    );
}

#[test]
fn a_time_is_no_duration() {
    let [old, new] = ["google.protobuf.Timestamp", "google.protobuf.Duration"].map(|kind| {
        let mut types = with_line(&[(1, "at", kind, Label::Single)]);
        types.messages.insert(kind.to_owned(), MessageType::default());
        types
    });
    assert!(Difference::between([&old, &new], ["Line"; 2]).has(Effect::misreads));
}
