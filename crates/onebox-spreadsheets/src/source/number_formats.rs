//! Finds the signs that a number format displays: leading zeros, a currency, a percent sign, the
//! side of an account, or another word. ECMA-376, part 1, sections 18.8.30 and 18.8.31 define the
//! codes.

use super::locales;
use super::sheet_cells::EXACT_END;
use crate::cells::amounts::{code_of, is_currency};
use crate::cells::displayed::{LITERAL_PERCENT, LOCAL_MARK, LOCALE_MARK, SIGN_MARK, WORD_MARK};

/// The part of a code between semicolons.
#[derive(Default)]
struct Section {
    /// The result of a condition like `[>=100]`.
    applies: Option<bool>,
    /// The sign in `[$CHF-807]`.
    currency: Option<String>,
    /// The locale after that sign.
    locale: Option<String>,
    /// The text around the digits.
    literals: String,
    /// The characters outside of quotes, escapes and brackets.
    pattern: String,
    is_percent: bool,
    is_for_text: bool,
}

/// Returns the signs for a value as `cells::displayed` reads them, like ` [CHF]`.
pub(super) fn suffix(value: f64, code: &str, id: Option<u32>) -> Option<String> {
    if code == "General" {
        return None;
    }
    let mut sections = sections(&code.replace("General", "0"), value);
    sections.retain(|section| !section.is_for_text);
    let section = select(&sections, value)?;
    // The section for zero is often only a dash.
    let priced = if section.currency().is_some() { section } else { &sections[0] };
    let mut signs = Vec::from_iter(priced.currency().map(|sign| match (sign, id) {
        // These built-in formats depend on the locale.
        ("$", Some(5..=8 | 42 | 44)) => format!("{sign}{LOCAL_MARK}"),
        _ => sign.to_owned(),
    }));
    signs.extend(priced.locale_of_shared_sign().map(|it| format!("{LOCALE_MARK}{it}")));
    if section.is_percent {
        signs.push("%".to_owned());
    } else if section.literals.contains('%') {
        signs.push(LITERAL_PERCENT.to_owned());
    }
    signs.extend(side_of(value, section, &sections));
    // The section for zero can be a word like "free".
    let word = section.unknown_word().filter(|_| value != 0.0);
    signs.extend(word.map(|word| format!("{WORD_MARK}{word}")));
    (!signs.is_empty()).then(|| format!(" [{}]", signs.join(" ")))
}

/// Returns the digits to which a format pads a whole number: 9 for `00000\-0000`.
pub(super) fn digits_min(value: f64, code: &str) -> usize {
    if !code.contains('0') || value.fract() != 0.0 || !(0.0..EXACT_END).contains(&value) {
        return 0;
    }
    let mut sections = sections(code, value);
    sections.retain(|section| !section.is_for_text);
    let is_plain = |it: &&Section| !it.is_percent && !it.pattern.contains(['/', 'E', 'e']);
    let Some(section) = select(&sections, value).filter(is_plain) else { return 0 };
    let whole = section.pattern.chars().take_while(|it| *it != '.');
    whole.skip_while(|it| *it != '0').filter(|it| "0#?".contains(*it)).count()
}

fn side_of(value: f64, section: &Section, sections: &[Section]) -> Option<String> {
    let side = section.side();
    if sections.iter().take(2).all(|it| it.side() == side) {
        return side;
    }
    // In `0;0 "Cr"`, a positive number is a debit.
    let opposite = |other: String| if other == "DR" { "CR".to_owned() } else { "DR".to_owned() };
    let side = side.or_else(|| sections.iter().find_map(Section::side).map(opposite))?;
    (value != 0.0).then(|| format!("{SIGN_MARK}{side}"))
}

/// Without conditions, the sections are for positive numbers, negative numbers and zero.
fn select(sections: &[Section], value: f64) -> Option<&Section> {
    let defaults = match sections.len() {
        1 => [true; 3],
        2 => [value >= 0.0, true, true],
        _ => [value > 0.0, value < 0.0, true],
    };
    let mut all = sections.iter().zip(defaults);
    all.find(|(section, default)| section.applies.unwrap_or(*default)).map(|(section, _)| section)
}

fn sections(code: &str, value: f64) -> Vec<Section> {
    let mut all = Vec::new();
    let mut section = Section::default();
    let mut letters = code.chars();
    while let Some(letter) = letters.next() {
        match letter {
            ';' => all.push(std::mem::take(&mut section)),
            '"' => section.literals.extend(letters.by_ref().take_while(|it| *it != '"')),
            '\\' => section.literals.extend(letters.next()),
            // The next character only gives the width of a gap, or fills the cell.
            '_' | '*' => section.literals.extend(letters.next().map(|_| ' ')),
            '[' => {
                let inside = String::from_iter(letters.by_ref().take_while(|it| *it != ']'));
                section.add_brackets(&inside, value);
            }
            '%' => section.is_percent = true,
            '@' => section.is_for_text = true,
            _ => {
                section.literals.push(letter);
                section.pattern.push(letter);
            }
        }
    }
    all.push(section);
    all
}

impl Section {
    /// Brackets enclose a currency with a language, a condition, or a color.
    fn add_brackets(&mut self, inside: &str, value: f64) {
        if let Some(rest) = inside.strip_prefix('$') {
            // The sign becomes a part of a cell without quotes.
            let rest = rest.replace(|it: char| it.is_whitespace() || ".,\"".contains(it), "");
            let (sign, locale) = rest.split_once('-').unwrap_or((rest.as_str(), ""));
            if !sign.is_empty() {
                self.currency = Some(sign.to_owned());
                self.locale = (!locale.is_empty()).then(|| locale.to_owned());
            }
        } else if let Ok(bound) = inside.trim_start_matches(['<', '=', '>', ' ']).parse::<f64>() {
            let relations = [('<', value < bound), ('=', value == bound), ('>', value > bound)];
            self.applies = Some(relations.iter().any(|(it, holds)| *holds && inside.contains(*it)));
        }
    }

    /// In `$0.00 "CAD"`, the code is more specific than the sign.
    fn currency(&self) -> Option<&str> {
        let signs = self.words().filter(|word| is_currency(word)).chain(self.currency.as_deref());
        signs.max_by_key(|sign| code_of(sign).is_some())
    }

    fn locale_of_shared_sign(&self) -> Option<String> {
        let sign = self.currency().filter(|sign| is_currency(sign) && code_of(sign).is_none())?;
        Some(locales::currency_or_name(sign, self.locale.as_deref()?))
    }

    /// Returns a word that can be a currency or a factor, like `NT$` or `Mio`.
    fn unknown_word(&self) -> Option<&str> {
        let has_meaning = |it: char| {
            it.is_alphabetic() || matches!(it, '$' | '¢'..='¥' | '\u{20a0}'..='\u{20cf}')
        };
        // `E` begins an exponent.
        let is_known = |word: &str| {
            is_currency(word)
                || ["DR", "CR", "E", "General"].iter().any(|it| it.eq_ignore_ascii_case(word))
        };
        self.words().find(|word| word.contains(has_meaning) && !is_known(word))
    }

    fn side(&self) -> Option<String> {
        self.words().map(str::to_uppercase).find(|word| matches!(word.as_str(), "DR" | "CR"))
    }

    fn words(&self) -> impl Iterator<Item = &str> {
        let words =
            self.literals.split(|it: char| it.is_whitespace() || "0#?.,+-()/%\"".contains(it));
        words.filter(|word| !word.is_empty())
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_section_of_a_value_has_its_signs() {
        for (code, value, expected) in [
            (r"#,##0.00\ [$CHF]", 1.0, " [CHF]"),
            (r"[$Fr.-807]\ 0;[Red]\-0", -1.0, " [Fr]"),
            (r"0\ \C\H\F", 1.0, " [CHF]"),
            (r#"General"€""#, 1.0, " [€]"),
            (r#"[$$-409]0.00 "CAD""#, 1.0, " [CAD]"),
            (r#"_("£"* 0_);_("£"* \(0\);_(* "-"_);_(@_)"#, 0.0, " [£]"),
            (r#"0 "a;b EUR";0 "CHF""#, -1.0, " [CHF]"),
            (r#"[>=100]0 "EUR";0 "CHF""#, 100.0, " [EUR]"),
            (r#"[>=100]0 "EUR";0 "CHF""#, 99.0, " [CHF]"),
            ("0.0%;@", -1.0, " [%]"),
            (r#"0.00" Dr""#, 1.0, " [DR]"),
            (r#"0" Dr";0" Cr""#, -1.0, " [±CR]"),
            (r#"0;0" Cr""#, 1.0, " [±DR]"),
            (r#"0" Dr";0" Cr""#, 0.0, ""),
            (r#""NT$"0.00"#, 1.0, " [~NT$]"),
            (r#"0 "Mio. €""#, 1.0, " [€ ~Mio]"),
            ("0.00E+00", 1.0, ""),
            ("[$$-1009]0", 1.0, " [$ @CAD]"),
            ("[$¥-zh-CN]0", 1.0, " [¥ @CNY]"),
            ("0 [$kr.-406]", 1.0, " [kr @DKK]"),
            ("[$$-2009]0", 1.0, " [$ @2009]"),
            (r"#,##0.00\ _€", 1.0, ""),
            (r#"0"%";0\%"#, 1.0, " [~%]"),
            ("[$-409]00000", 1.0, ""),
            ("@", 1.0, ""),
            ("[", 1.0, ""),
        ] {
            assert_eq!(super::suffix(value, code, None).unwrap_or_default(), expected, "{code}");
        }
    }
}
