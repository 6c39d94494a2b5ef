//! Compares two forms of a message by the numbers of its fields, at any depth.
//!
//! Invariant: a difference without changes means that both forms read all bytes alike.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use crate::types::{Field, Label, Types};

/// After so many messages, one that has further places appears only at the earlier ones.
const VISITS_MAX: usize = 1_000;

/// The changes between two forms of a message.
#[derive(Debug)]
pub struct Difference<'t> {
    /// The old and the new schema.
    pub types: [&'t Types; 2],
    /// The old and the new name of the message.
    pub roots: [&'t str; 2],
    /// A message that contains itself appears at its first level.
    pub changes: Vec<Change<'t>>,
}

/// One change of a field, or of its enum.
#[derive(Debug, Clone)]
pub struct Change<'t> {
    /// The old and the new name of the message that has the field.
    pub messages: [&'t str; 2],
    /// The number of the field.
    pub number: u32,
    /// The old and the new field.
    pub fields: [Option<&'t Field>; 2],
    /// The names from the root to the field, like `line.count`. A removed field has its old name.
    pub path: String,
    /// The kind of the change.
    pub effect: Effect,
}

/// The kinds of changes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Effect {
    /// The number is new.
    Added,
    /// The field is gone.
    Removed {
        /// The new form reserves the number.
        is_reserved: bool,
    },
    /// The number has another name.
    Renamed,
    /// The name has had this other number, and one of the two now has another name.
    Moved(u32),
    /// The number was reserved.
    Reused,
    /// The number is no longer reserved.
    Unreserved,
    /// The integer has more bits, in the same encoding.
    Widened,
    /// The type cannot read the stored values.
    Retyped,
    /// The field has become or has ceased to be a list, a map or a member of a oneof.
    Relabelled,
    /// A stored default reads as absent.
    GainsPresence,
    /// An absent value reads as the default.
    LosesPresence,
    /// The field has become `personal`.
    GainsMark,
    /// The field is no longer `personal`.
    LosesMark,
    /// The option `person_kind` differs.
    OtherPersonKind,
    /// The mark `new_id` differs.
    OtherNewId,
    /// The enum has a new value.
    ValueAdded(i32),
    /// The enum lacks a value.
    ValueRemoved {
        /// The number of the value.
        value: i32,
        /// The new enum reserves it.
        is_reserved: bool,
    },
    /// A value has another name.
    ValueRenamed(i32),
    /// The old and the new number of a name, one of which now has another name.
    ValueMoved(i32, i32),
    /// The number of a new value was reserved.
    ValueReused(i32),
    /// The number of a removed value is no longer reserved.
    ValueUnreserved(i64),
}

impl Effect {
    /// Returns true if the new form gives some stored value another meaning, or cannot show it.
    #[must_use]
    pub fn alters_values(self) -> bool {
        self.misreads()
            || matches!(
                self,
                Effect::Removed { .. }
                    | Effect::GainsPresence
                    | Effect::LosesPresence
                    | Effect::ValueRemoved { .. }
            )
    }

    /// Returns true if the new form takes some stored value for that of another field or type.
    #[must_use]
    pub fn misreads(self) -> bool {
        match self {
            Effect::Moved(_)
            | Effect::Reused
            | Effect::Retyped
            | Effect::Relabelled
            | Effect::ValueMoved(..)
            | Effect::ValueReused(_) => true,
            Effect::Added
            | Effect::Removed { .. }
            | Effect::Renamed
            | Effect::Unreserved
            | Effect::Widened
            | Effect::GainsPresence
            | Effect::LosesPresence
            | Effect::GainsMark
            | Effect::LosesMark
            | Effect::OtherPersonKind
            | Effect::OtherNewId
            | Effect::ValueAdded(_)
            | Effect::ValueRemoved { .. }
            | Effect::ValueRenamed(_)
            | Effect::ValueUnreserved(_) => false,
        }
    }

    /// Returns true if the old form cannot read, or would misread, some value of the new one.
    #[must_use]
    pub fn extends(self) -> bool {
        matches!(
            self,
            Effect::Added
                | Effect::Widened
                | Effect::GainsMark
                | Effect::GainsPresence
                | Effect::LosesPresence
                | Effect::ValueAdded(_)
        )
    }

    /// Returns true if no schema may follow another one with this change in a stored message.
    fn breaks(self) -> bool {
        self.misreads()
            || matches!(
                self,
                Effect::Removed { is_reserved: false }
                    | Effect::ValueRemoved { is_reserved: false, .. }
            )
    }
}

impl<'t> Change<'t> {
    /// Returns the new field, or else the old one.
    #[must_use]
    pub fn field(&self) -> Option<&'t Field> {
        self.fields[1].or(self.fields[0])
    }

    /// Returns true for a field of the root itself.
    #[must_use]
    pub fn is_column(&self) -> bool {
        !self.path.contains('.')
    }
}

/// Returns true if the new type has all values of the old one, in the same encoding.
#[must_use]
pub fn is_wider(old: &str, new: &str) -> bool {
    matches!((old, new), ("uint32", "uint64" | "int64") | ("int32", "int64") | ("sint32", "sint64"))
}

impl<'t> Difference<'t> {
    /// Compares two messages. The result has no changes if a schema lacks its message.
    #[must_use]
    pub fn between(types: [&'t Types; 2], roots: [&'t str; 2]) -> Difference<'t> {
        let mut walk = Walk {
            types,
            outer: Vec::new(),
            seen: BTreeSet::new(),
            visits: 0,
            changes: Vec::new(),
        };
        walk.message(roots, "");
        Difference { types, roots, changes: walk.changes }
    }

    /// Returns true if a change has an effect that passes a test.
    pub fn has(&self, test: impl Fn(Effect) -> bool) -> bool {
        self.changes.iter().any(|it| test(it.effect))
    }
}

struct Walk<'t> {
    types: [&'t Types; 2],
    /// The messages around the current one.
    outer: Vec<[&'t str; 2]>,
    seen: BTreeSet<[&'t str; 2]>,
    visits: usize,
    changes: Vec<Change<'t>>,
}

impl<'t> Walk<'t> {
    fn message(&mut self, messages: [&'t str; 2], scope: &str) {
        let [was, now] = self.types;
        let Some((old, new)) = was.messages.get(messages[0]).zip(now.messages.get(messages[1]))
        else {
            return;
        };
        let is_repeated = !self.seen.insert(messages);
        if is_repeated && (self.outer.contains(&messages) || self.visits >= VISITS_MAX) {
            return;
        }
        self.visits += 1;
        self.outer.push(messages);
        let at = |number: u32, effect| {
            let fields = [old.fields.get(&number), new.fields.get(&number)];
            let name = fields[1].or(fields[0]).map_or("", |it| &it.name);
            Change { messages, number, fields, path: format!("{scope}{name}"), effect }
        };
        let moves = moved(&old.fields, &new.fields, |it| &it.name);
        self.changes.extend(moves.map(|(was, now)| at(now, Effect::Moved(was))));
        for (&number, field) in &old.fields {
            let is_reserved = contains(&new.reserved, number.into());
            let removed = Effect::Removed { is_reserved };
            match new.fields.get(&number) {
                Some(kept) => self.field([field, kept], &at(number, Effect::Renamed)),
                None => self.changes.push(at(number, removed)),
            }
        }
        for number in new.fields.keys().copied().filter(|it| !old.fields.contains_key(it)) {
            let is_reused = contains(&old.reserved, number.into());
            self.changes.extend(is_reused.then(|| at(number, Effect::Reused)));
            self.changes.push(at(number, Effect::Added));
        }
        let freed = old.reserved.iter().filter_map(|it| first_outside(it, &new.reserved));
        self.changes.extend(freed.map(|number| at(number as u32, Effect::Unreserved)));
        self.outer.pop();
    }

    fn field(&mut self, [old, new]: [&'t Field; 2], place: &Change<'t>) {
        let mut effects = self.kind([old, new], &place.path);
        let is_message = self.types[1].messages.contains_key(&new.kind);
        effects.extend(match (&old.label, &new.label) {
            (was, now) if was == now => None,
            (Label::Single, Label::Optional) => (!is_message).then_some(Effect::GainsPresence),
            (Label::Optional, Label::Single) => (!is_message).then_some(Effect::LosesPresence),
            (Label::Map(_), _) | (_, Label::Map(_)) => Some(Effect::Retyped),
            _ => Some(Effect::Relabelled),
        });
        let others = [
            (old.person_kind != new.person_kind, Effect::OtherPersonKind),
            (old.is_personal && !new.is_personal, Effect::LosesMark),
            (new.is_personal && !old.is_personal, Effect::GainsMark),
            (old.is_new_id != new.is_new_id, Effect::OtherNewId),
            (old.name != new.name, Effect::Renamed),
        ];
        effects.extend(others.into_iter().filter_map(|(holds, effect)| holds.then_some(effect)));
        self.changes.extend(effects.into_iter().map(|effect| Change { effect, ..place.clone() }));
    }

    /// If the old type still exists, the field has changed its type. Otherwise the type is renamed.
    fn kind(&mut self, fields: [&'t Field; 2], path: &str) -> Vec<Effect> {
        let ([was, now], [old, new]) = (self.types, fields.map(|it| &it.kind[..]));
        // A time and a duration have the same fields.
        if old != new && [old, new].iter().any(|it| it.starts_with("google.")) {
            vec![Effect::Retyped]
        } else if was.messages.contains_key(old) && now.messages.contains_key(new) {
            let first = self.changes.len();
            self.message([old, new], &format!("{path}."));
            let is_exchanged = old != new && now.messages.contains_key(old);
            if is_exchanged && self.changes[first..].iter().any(|it| it.effect.breaks()) {
                self.changes.truncate(first);
                self.seen.remove(&[old, new]);
                return vec![Effect::Retyped];
            }
            Vec::new()
        } else if was.enums.contains_key(old) && now.enums.contains_key(new) {
            let is_exchanged = old != new && now.enums.contains_key(old);
            if is_exchanged { vec![Effect::Retyped] } else { self.values([old, new]) }
        } else if old == new {
            Vec::new()
        } else {
            vec![if is_wider(old, new) { Effect::Widened } else { Effect::Retyped }]
        }
    }

    fn values(&self, names: [&str; 2]) -> Vec<Effect> {
        let [old, new] = [0, 1].map(|at| &self.types[at].enums[names[at]]);
        let moves = moved(&old.values, &new.values, String::as_str);
        let mut effects = Vec::from_iter(moves.map(|(was, now)| Effect::ValueMoved(was, now)));
        for (&value, name) in &old.values {
            let is_reserved = contains(&new.reserved, value.into());
            effects.extend(match new.values.get(&value) {
                None => Some(Effect::ValueRemoved { value, is_reserved }),
                Some(now) => (now != name).then_some(Effect::ValueRenamed(value)),
            });
        }
        for &value in new.values.keys().filter(|it| !old.values.contains_key(it)) {
            effects.extend(
                contains(&old.reserved, value.into()).then_some(Effect::ValueReused(value)),
            );
            effects.push(Effect::ValueAdded(value));
        }
        let freed = old.reserved.iter().filter_map(|it| first_outside(it, &new.reserved));
        effects.extend(freed.map(Effect::ValueUnreserved));
        effects
    }
}

/// Returns the old and the new number of each name whose move gives a stored value another name.
fn moved<'m, N: Copy + Ord, T>(
    old: &'m BTreeMap<N, T>,
    new: &'m BTreeMap<N, T>,
    name_of: fn(&T) -> &str,
) -> impl Iterator<Item = (N, N)> {
    old.iter().filter_map(move |(was, declared)| {
        let (now, _) = new.iter().find(|&(_, other)| name_of(other) == name_of(declared))?;
        (was != now && (new.contains_key(was) || old.contains_key(now))).then_some((*was, *now))
    })
}

fn contains(ranges: &[RangeInclusive<i64>], number: i64) -> bool {
    ranges.iter().any(|it| it.contains(&number))
}

fn first_outside(range: &RangeInclusive<i64>, others: &[RangeInclusive<i64>]) -> Option<i64> {
    let mut number = *range.start();
    while let Some(cover) = others.iter().find(|it| it.contains(&number)) {
        number = cover.end() + 1;
    }
    range.contains(&number).then_some(number)
}
