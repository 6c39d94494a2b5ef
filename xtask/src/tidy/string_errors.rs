//! Keeps the number of results with a `String` as their error from growing.

/// The number in all Rust files that are not frozen. Lower it when such results go; never raise it.
const COUNT: usize = 1437;

/// Counts the results with a `String` as their error, also nested ones and those on several lines.
pub(super) fn count(source: &str) -> usize {
    let lines = source.lines().filter(|line| !line.trim_start().starts_with("//"));
    let code = String::from_iter(lines.flat_map(str::split_whitespace));
    let code = code.replace("->", "").replace("::<", "<").replace("std::string::", "");
    let starts = code.match_indices("Result<").map(|(at, name)| at + name.len());
    starts.filter(|start| arguments(&code[*start..]).ends_with(",String")).count()
}

/// Returns the arguments of a type. `code` follows their opening bracket.
fn arguments(code: &str) -> &str {
    let mut depth = 1;
    let end = code.find(|character| {
        depth += i32::from(character == '<') - i32::from(character == '>');
        depth == 0
    });
    code[..end.unwrap_or(0)].trim_end_matches(',')
}

/// Compares the number in the workspace with [`COUNT`]. A lower one must be recorded, because new
/// code could otherwise use up the difference.
pub(super) fn check(found: usize) -> Option<String> {
    let advice = if found > COUNT {
        "give the new code an error type (see \"Code\" in CONTRIBUTING.md)"
    } else {
        "lower COUNT to this number"
    };
    (found != COUNT).then(|| {
        format!("{}: {found} results have a String as their error, not {COUNT}; {advice}", file!())
    })
}

#[cfg(test)]
mod tests {
    use super::{COUNT, check, count};

    #[test]
    fn only_the_error_of_a_result_counts() {
        for (source, expected) in [
            ("fn a() -> R<(), String> {}", 1),
            ("R<\n    Box<dyn Fn() -> u8>,\n    String,\n>", 1),
            ("R<Vec<R<u8, String>>, std::string::String>", 2),
            ("R::<_, String>::Ok(1)", 1),
            ("R<String, Fault>; io::R<String>; R<(), OsString>", 0),
            ("io::R<Map<u8, String>>; R<(u8, String), Fault>", 0),
            ("/// Not R<(), String>.", 0),
        ] {
            assert_eq!(count(&source.replace('R', "Result")), expected, "{source}");
        }
    }

    #[test]
    fn a_higher_and_a_lower_number_are_reported() {
        assert_eq!(check(COUNT), None);
        assert!(check(COUNT + 1).unwrap().contains("an error type"));
        assert!(check(COUNT - 1).unwrap().contains("lower COUNT"));
    }
}
