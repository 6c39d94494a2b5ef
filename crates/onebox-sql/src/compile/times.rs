//! Translates SQLite's functions for times. SQLite applies the modifiers, and the translation inserts
//! the conversion to a zone between them.

use onebox_service::Outcome;

use super::comparisons::is_local;
use super::conversions::explain_literal;
use super::{Compiler, Typed};
use crate::types::Type;
use crate::values::times::{self, DATE_BYTES};

const WITH_FRACTION: &str = "%Y-%m-%d %H:%M:%f";

fn is_zone(modifier: &Typed) -> bool {
    matches!(&modifier.kind, Type::Literal(all) if all.iter().any(|it| times::zone(it).is_some()))
}

/// A text like `'-' || :count || ' days'` is none.
fn may_be_zone(modifier: &Typed) -> bool {
    let is_composed = modifier.sql.starts_with("printf(") || modifier.sql.contains(" || ' ");
    !matches!(modifier.kind, Type::Literal(_)) && !is_composed
}

impl Compiler<'_> {
    pub(super) fn time_function(
        &mut self,
        name: &str,
        mut arguments: Vec<Typed>,
    ) -> Outcome<Typed> {
        if name == "timediff" {
            let pair = Vec::from_iter(arguments.into_iter().map(|it| self.time_value(it, false)));
            return Ok(Typed::native(name, &pair, Type::TEXT));
        }
        let format = (name == "strftime").then(|| arguments.remove(0));
        let mut arguments = arguments.into_iter();
        let value = arguments.next().unwrap_or_else(|| Typed::of_text("now"));
        let mut modifiers = Vec::from_iter(arguments);
        let is_subsecond =
            |it: &Typed| it.literal().is_some_and(|it| it.to_lowercase().starts_with("subsec"));
        let has_fraction = is_subsecond(&value) || modifiers.iter().any(is_subsecond);
        let kind = match (name, format.as_ref().and_then(Typed::literal)) {
            ("date", _) => Type::Date,
            ("datetime", _) => Type::DateTime,
            ("unixepoch", _) if !has_fraction => Type::Integer,
            ("unixepoch" | "julianday", _) => Type::Real,
            (
                _,
                Some(
                    "%s" | "%Y" | "%m" | "%d" | "%H" | "%M" | "%S" | "%w" | "%u" | "%j" | "%W"
                    | "%V",
                ),
            ) => Type::Digits,
            _ => Type::TEXT,
        };
        if name == "date" && value.kind == Type::Time && modifiers.is_empty() {
            return Ok(Typed::derived(
                format!("substr({}, 1, {DATE_BYTES})", value.sql),
                kind,
                [&value],
            ));
        }
        let position =
            modifiers.iter().position(is_zone).or_else(|| modifiers.iter().position(may_be_zone));
        let mut later = position.map(|at| modifiers.split_off(at)).unwrap_or_default();
        let is_start =
            |it: &Typed| it.literal().is_some_and(|it| it.to_lowercase().starts_with("start of"));
        let is_named = later.first().is_some_and(is_zone);
        if is_named && !is_local(&value.kind) && modifiers.iter().any(is_start) {
            self.mistake("'start of' before the zone is that of UTC; name the zone first");
        }
        self.check_format(format.as_ref());
        // A date has no moment that a zone could shift.
        let is_day = match &value.kind {
            kind if is_local(kind) => "1".to_owned(),
            kind if kind.is_text() || kind.is_untyped() => {
                format!("{} GLOB '????-??-??'", value.sql)
            }
            _ => "0".to_owned(),
        };
        let is_instant = matches!(name, "datetime" | "unixepoch" | "julianday")
            || format.as_ref().and_then(Typed::literal).is_some_and(|it| matches!(it, "%s" | "%J"));
        let mut list = vec![self.time_value(value, !is_instant && position.is_none())];
        list.extend(modifiers.into_iter().map(|it| self.modifier(it)));
        if position.is_some() {
            let first = self.zone(later.remove(0));
            let mut zone = first.clone();
            for other in later.iter_mut().filter(|it| may_be_zone(it)) {
                let text = self.zone(other.clone());
                zone = self.apply(times::either_zone, &[&zone, &text], Type::TEXT);
                *other = self.apply(times::modifier_or_zone, &[&text], Type::TEXT);
            }
            let before;
            (list, before) = self.in_zone(list, (&first, &zone), later, &is_day)?;
            let fraction = Vec::from_iter(has_fraction.then(|| Typed::of_text("subsec")));
            list.extend(fraction.clone());
            if is_instant {
                let local = Typed::native("datetime", &list, Type::TEXT);
                let instant =
                    self.apply(times::with_offset, &[&local, &zone, &before], Type::DateTime);
                if name == "datetime" {
                    return Ok(instant);
                }
                list = [vec![self.time_value(instant, false)], fraction].concat();
            }
        }
        list.splice(..0, format.map(|it| self.text(it)));
        let result = Typed::native(name, &list, kind);
        if is_named && name == "date" {
            self.local_dates.insert(result.sql.clone());
        }
        Ok(result)
    }

    /// SQLite would return NULL for a letter that it lacks.
    fn check_format(&mut self, format: Option<&Typed>) {
        const LETTERS: &str = "deFfGgHIjJklmMpPRsSTuUVwWY";
        let format = format.and_then(Typed::literal).unwrap_or("").replace("%%", "");
        if format.split('%').skip(1).any(|it| !it.starts_with(|it| LETTERS.contains(it))) {
            self.mistake(format!("strftime has only these letters after %: {LETTERS}"));
        }
    }

    /// Continues a time and its modifiers on the clock of a zone. `first` is the modifier that may
    /// name it. Also returns the time in UTC before
    /// the last of these modifiers.
    fn in_zone(
        &mut self,
        earlier: Vec<Typed>,
        (first, zone): (&Typed, &Typed),
        later: Vec<Typed>,
        is_day: &str,
    ) -> Outcome<(Vec<Typed>, Typed)> {
        let evaluate = |list: Vec<Typed>| {
            Typed::native(
                "strftime",
                &[vec![Typed::of_text(WITH_FRACTION)], list].concat(),
                Type::TEXT,
            )
        };
        let mut before = evaluate(earlier);
        let mut local = self.apply(times::to_local, &[&before, zone], Type::TEXT);
        if is_day != "0" {
            local.sql = format!("iif({is_day}, {}, {})", before.sql, local.sql);
        }
        let mut list = vec![local, self.apply(times::modifier_or_zone, &[first], Type::TEXT)];
        let mut later = later.into_iter().peekable();
        while let Some(modifier) = later.next() {
            // A day follows the clock, and an hour has 60 minutes also while the clock is set.
            let is_of_clock = modifier.literal().is_some_and(|it| !times::is_exact_length(it));
            let modifier = self.modifier(modifier);
            if is_of_clock {
                list.push(modifier);
                continue;
            }
            let on_clock = self.apply(times::only_if_exact::<false>, &[&modifier], Type::TEXT);
            let rounding =
                later.next_if(|it| it.literal().is_some_and(|it| it.eq_ignore_ascii_case("floor")));
            list.extend([on_clock].into_iter().chain(rounding));
            let local = evaluate(list);
            let instant = self.apply(times::with_offset, &[&local, zone, &before], Type::DateTime);
            let exact = self.apply(times::only_if_exact::<true>, &[&modifier], Type::TEXT);
            before = evaluate(vec![self.time_value(instant, false), exact]);
            self.count(before.sql.len())?;
            list = vec![self.apply(times::to_local, &[&before, zone], Type::TEXT)];
        }
        Ok((list, before))
    }

    /// Returns the first argument as SQLite reads it. `keeps_clock` ignores the offset of `datetime`.
    fn time_value(&mut self, value: Typed, keeps_clock: bool) -> Typed {
        match &value.kind {
            Type::DateTime if keeps_clock => {
                self.apply(times::without_offset, &[&value], Type::TEXT)
            }
            Type::Time | Type::DateTime => {
                // SQLite would round the nanoseconds, also into the next day.
                let time = self.convert(value, &Type::Time);
                Typed::derived(format!("substr({}, 1, 23)", time.sql), Type::TEXT, [&time])
            }
            Type::Literal(texts) => {
                let is_valid = |text: &&String| {
                    ["now", "subsec", "subsecond"].contains(&&*text.to_lowercase())
                        || (text.len() >= DATE_BYTES && times::read(text).is_some())
                        || times::read(&format!("2000-01-01 {text}")).is_some()
                };
                if let Some(text) = texts.iter().find(|it| !is_valid(it)) {
                    self.mistake(explain_literal(text, &Type::Time));
                }
                value
            }
            Type::Null | Type::Date | Type::Text(_) | Type::Any | Type::Mixed | Type::Real => value,
            Type::Integer => self.narrow(value),
            _ => self.expect(value, &Type::Real),
        }
    }

    fn zone(&mut self, modifier: Typed) -> Typed {
        if let Type::Literal(texts) = &modifier.kind {
            texts
                .iter()
                .filter(|it| times::zone(it).is_none())
                .for_each(|it| self.check_modifier(it));
        }
        self.expect(modifier, &Type::TEXT)
    }

    fn modifier(&mut self, modifier: Typed) -> Typed {
        if let Type::Literal(texts) = &modifier.kind {
            texts.iter().for_each(|it| self.check_modifier(it));
            if texts.iter().all(|it| times::check_modifier(it).is_ok()) {
                return modifier;
            }
        }
        let text = self.expect(modifier, &Type::TEXT);
        self.apply(times::modifier, &[&text], Type::TEXT)
    }

    fn check_modifier(&mut self, text: &str) {
        if text.eq_ignore_ascii_case("localtime") {
            self.mistake(
                "'localtime' depends on the time zone of a node; name one like 'Europe/Berlin'",
            );
        } else if let Err(refusal) = times::check_modifier(text) {
            self.mistake(format!("'{text:.40}': {}", refusal.message));
        }
    }
}
