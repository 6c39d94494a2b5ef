//! Imports without notes: those of release 0.2.0, and all in a cluster of format 4.

use onebox_spreadsheets::Options;

use super::comparison::compare;
use crate::develop::import::conversion::Conversion;
use crate::develop::import::reading::Reading;
use crate::develop::import::source::Source;

/// Values that a flag may have had in an earlier run.
const ALTERNATIVES: [(&str, &[&str]); 5] = [
    ("--scale", &[]),
    ("--encoding", &["windows-1252"]),
    ("--decimal", &["point", "comma"]),
    ("--dates", &["dmy", "mdy"]),
    ("--time-zone", &["UTC"]),
];

/// Opens the file as release 0.2.0 does with the options of this run.
pub(super) fn open<'s>(source: &Source<'s>, current: &Reading) -> Option<Conversion<'s>> {
    source.reopen(&Options { as_format_4: true, ..source.options.in_format_4() }, current)
}

/// Returns true if no script for release 0.2.0 can have these options.
pub(super) fn has_later_options(options: &Options) -> bool {
    *options != options.in_format_4()
}

/// Returns the readings from which a user has most likely changed to the current one. Only the marks
/// can confirm such a guess.
pub(super) fn guesses(source: &Source<'_>, current: &Reading) -> Vec<Reading> {
    let old = open(source, current).map(|it| it.reading);
    let old = old.unwrap_or_else(|| Reading { as_format_4: true, ..current.clone() });
    let plain = source.reopen(&source.options.in_format_4(), current).map(|it| it.reading);
    let mut guesses = Vec::from_iter(plain);
    // This build advises these two flags for files that 0.2.0 has accepted without them.
    guesses.push(old.without("--scale").without("--encoding"));
    for scale in old.flags.iter().filter(|(flag, _)| flag == "--scale") {
        let flags = old.flags.iter().filter(|flag| *flag != scale).cloned().collect();
        guesses.push(Reading { flags, ..old.clone() });
    }
    for base in [&old, current] {
        for (flag, values) in ALTERNATIVES {
            if base.value(flag).is_none_or(|value| value == "utf-8") {
                continue;
            }
            guesses.push(base.without(flag));
            for value in values.iter().filter(|value| base.value(flag) != Some(**value)) {
                let mut guess = base.without(flag);
                guess.flags.push((flag.to_owned(), (*value).to_owned()));
                guesses.push(guess);
            }
        }
    }
    guesses
}

/// Without a lookup, any row can have a mark. All rows must then keep their identities.
pub(super) fn check_without_lookup<'s>(
    source: &Source<'s>,
    current: &mut Conversion<'s>,
    refusal: &str,
) -> Result<(), String> {
    let Some(old) = open(source, &current.reading) else { return Ok(()) };
    let all = |rows: &[String]| Ok(Vec::from_iter(0..rows.len() as u32));
    match compare(&mut [old], current, u64::MAX, &all)?.example {
        None => Ok(()),
        Some((line, _)) => Err(format!(
            "release 0.2.0 reads line {line} differently, and the cluster does not report whether it \
             took effect ({refusal}); if nodes run that release, upgrade them first"
        )),
    }
}
