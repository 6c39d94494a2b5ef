//! Walks over an encoded request, and finds the first rule that it breaks.

use std::cmp::Ordering;

use prost_reflect::{DynamicMessage, FieldDescriptor};

use super::Violation;
use super::mask::Mask;
use super::plan::{DEPTH_MAX, Element, Field, Group, Message, Need, Plan};
use super::value::Check;
use super::wire::{Raw, Scalar, elements, find};

/// The characters of a map's key that an error repeats.
const SHOWN_KEY_CHARS_MAX: usize = 40;
const REQUIRED: &str = "is required";

/// The fields whose rules a check applies.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Part {
    All,
    Public,
    Secret,
}

#[derive(Clone, Copy)]
pub(super) struct Checker<'c> {
    pub(super) plan: &'c Plan,
    pub(super) part: Part,
    /// In nanoseconds. The check of secret fields has no time.
    pub(super) now: Option<i128>,
    pub(super) depth: usize,
}

type Checked = Result<(), Violation>;

impl Checker<'_> {
    pub(super) fn message(self, message: &Message, bytes: &[u8], mask: &Mask<'_>) -> Checked {
        let inner = self.deeper()?;
        for field in &message.fields {
            let checker = match (self.part, field.is_secret) {
                (Part::Public, true) => continue,
                (Part::Secret, true) => Checker { part: Part::All, ..inner },
                (Part::All, _) | (_, false) => inner,
            };
            let checked = checker.field(message, field, bytes, mask);
            checked.map_err(|violation| violation.within(field.descriptor.json_name()))?;
        }
        let applies =
            |has_secret| self.part == Part::All || has_secret == (self.part == Part::Secret);
        let mut groups = message.groups.iter().filter(|it| applies(it.has_secret));
        groups.try_for_each(|it| check_group(it, bytes, mask))?;
        if message.expressions.is_empty() {
            return Ok(());
        }
        let decoded = DynamicMessage::decode(message.descriptor.clone(), bytes);
        let decoded = decoded.map_err(|_| Violation::new("is not a valid message"))?;
        let mut expressions = message.expressions.iter().filter(|it| applies(it.has_secret));
        expressions.try_for_each(|it| it.check(&decoded, self.now))
    }

    fn deeper(self) -> Result<Self, Violation> {
        if self.depth > DEPTH_MAX {
            return Err(Violation::new(format!("is nested more than {DEPTH_MAX} levels deep")));
        }
        Ok(Checker { depth: self.depth + 1, ..self })
    }

    fn field(self, parent: &Message, field: &Field, bytes: &[u8], mask: &Mask<'_>) -> Checked {
        let descriptor = &field.descriptor;
        let value = find(bytes, descriptor.number());
        if field.is_output_only && value.is_none() {
            return Ok(());
        }
        let update = parent.update_of(field);
        let mut mask = mask.inside(descriptor, value.is_some());
        // A message can be empty because its secrets were removed, or to clear fields.
        let needs_content = field.needs_content && self.part == Part::All && update.is_none();
        let is_missing = match value {
            None => field.need == Need::Always || (field.need == Need::IfInMask && mask.is_all()),
            Some(value) => needs_content && mask.is_all() && value.is_zero(),
        };
        if is_missing && self.part != Part::Secret {
            return Err(Violation::new(REQUIRED));
        }
        if let Some(update) = update {
            mask = Mask::of(find(bytes, update.mask).unwrap_or_default().bytes, descriptor);
        }
        if value.is_none() && field.skips_absent {
            self.absent(field, &mask)
        } else if descriptor.is_list() || descriptor.is_map() {
            self.collection(field, &elements(bytes, descriptor.number(), &descriptor.kind()), &mask)
        } else {
            self.element(&field.value, value.unwrap_or_default(), &mask)
        }
    }

    /// A mask that leads into an absent message clears fields there, which may be `REQUIRED`.
    fn absent(self, field: &Field, mask: &Mask<'_>) -> Checked {
        let message = self.plan.message_of(&field.value).filter(|_| mask.has_paths());
        for inner in message.iter().flat_map(|it| &it.fields).filter(|it| !it.is_output_only) {
            let mask = mask.inside(&inner.descriptor, false);
            let checked = match inner.need != Need::Optional && mask.is_all() {
                true => Err(Violation::new(REQUIRED)),
                false => self.deeper()?.absent(inner, &mask),
            };
            checked.map_err(|violation| violation.within(inner.descriptor.json_name()))?;
        }
        Ok(())
    }

    fn collection(self, field: &Field, items: &[Raw<'_>], mask: &Mask<'_>) -> Checked {
        self.apply(&field.count, &Scalar::Integer(items.len() as i128))?;
        if field.is_unique && self.part != Part::Secret && has_duplicate(&field.value, items) {
            return Err(Violation::new("must not contain a value twice"));
        }
        for (position, item) in items.iter().enumerate() {
            let Some(keys) = &field.key else {
                let checked = self.element(&field.value, *item, mask);
                checked.map_err(|violation| violation.within(&format!("[{position}]")))?;
                continue;
            };
            let [key, value] = [1, 2].map(|number| find(item.bytes, number).unwrap_or_default());
            self.element(keys, key, mask)
                .map_err(|it| Violation { problem: format!("the key {}", it.problem), ..it })
                .and_then(|()| self.element(&field.value, value, mask))
                .map_err(|it| match field.is_secret {
                    true => it.within("*"),
                    false => it.within(&shown_key(&keys.encoding.decode(key))),
                })?;
        }
        Ok(())
    }

    fn element(self, element: &Element, raw: Raw<'_>, mask: &Mask<'_>) -> Checked {
        if element.skips_zero && raw.is_zero() {
            return Ok(());
        }
        self.apply(&element.checks, &element.encoding.decode(raw))?;
        self.plan.message_of(element).map_or(Ok(()), |it| self.message(it, raw.bytes, mask))
    }

    fn apply(self, checks: &[Check], value: &Scalar<'_>) -> Checked {
        match self.part {
            Part::Secret => Ok(()),
            Part::All | Part::Public => checks.iter().try_for_each(|it| it.apply(value, self.now)),
        }
    }
}

fn check_group(group: &Group, bytes: &[u8], mask: &Mask<'_>) -> Checked {
    let count = group.fields.iter().filter(|it| find(bytes, it.number()).is_some()).count();
    let is_needed = match group.need {
        Need::Optional => false,
        Need::IfInMask => group.fields.iter().any(|it| mask.inside(it, false).is_all()),
        Need::Always => true,
    };
    let names = || Vec::from_iter(group.fields.iter().map(FieldDescriptor::json_name)).join(", ");
    match count {
        0 if is_needed => Err(Violation::new(format!("one of {} is required", names()))),
        0 | 1 => Ok(()),
        _ => Err(Violation::new(format!("only one of {} can be set", names()))),
    }
}

fn has_duplicate(element: &Element, items: &[Raw<'_>]) -> bool {
    let mut values = Vec::from_iter(items.iter().map(|item| element.encoding.decode(*item)));
    values.retain(|value| !matches!(value, Scalar::Float(number) if number.is_nan()));
    values.sort_unstable_by(|one, other| one.partial_cmp(other).unwrap_or(Ordering::Equal));
    values.windows(2).any(|pair| pair[0] == pair[1])
}

fn shown_key(key: &Scalar<'_>) -> String {
    match key {
        Scalar::Integer(number) => number.to_string(),
        Scalar::Float(_) | Scalar::Bytes(_) => {
            String::from_utf8_lossy(key.bytes()).chars().take(SHOWN_KEY_CHARS_MAX).collect()
        }
    }
}
