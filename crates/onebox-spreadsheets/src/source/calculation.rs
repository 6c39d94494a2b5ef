//! Finds out whether a workbook states that its formulas still need a calculation. calamine skips
//! the elements `calcPr` (ECMA-376, part 1, section 18.2.2) and `sheetCalcPr`.

use memchr::{memchr, memmem, memrchr};

/// These elements are shorter, also with all their attributes.
const TAG_BYTES: usize = 1024;

#[derive(Default)]
pub(super) struct Calculation {
    pub(super) is_pending: bool,
    /// The last bytes, because a tag can span two chunks.
    window: Vec<u8>,
}

impl Calculation {
    /// Examines the next bytes of the unpacked workbook.
    pub(super) fn add(&mut self, chunk: &[u8]) {
        self.window.extend_from_slice(chunk);
        let window = &self.window[..];
        for position in memmem::find_iter(window, "alcPr") {
            self.is_pending |= tag_around(window, position).is_some_and(needs_calculation);
        }
        self.window = window[window.len().saturating_sub(TAG_BYTES)..].to_vec();
    }
}

fn tag_around(xml: &[u8], position: usize) -> Option<&str> {
    let first = position.saturating_sub(TAG_BYTES);
    let start = first + memrchr(b'<', &xml[first..position])? + 1;
    let tag = &xml[start..xml.len().min(start + TAG_BYTES)];
    str::from_utf8(&tag[..memchr(b'>', tag)?]).ok()
}

fn needs_calculation(tag: &str) -> bool {
    let words = tag.split(|it: char| it.is_whitespace() || "=\"'".contains(it));
    let words = Vec::from_iter(words.filter(|word| !word.is_empty()));
    let value = |name: &str| words.windows(2).find(|pair| pair[0] == name).map(|pair| pair[1]);
    let is_off = |name: &str| matches!(value(name), Some("0" | "false" | "off"));
    let element = words.first().and_then(|name| name.rsplit(':').next());
    matches!(element, Some("calcPr" | "sheetCalcPr"))
        && (matches!(value("fullCalcOnLoad"), Some("1" | "true" | "on"))
            || is_off("calcCompleted")
            || (value("calcMode") == Some("manual") && is_off("calcOnSave")))
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_pending_calculation_is_found_across_chunks() {
        for (xml, expected) in [
            (r#"<calcPr calcId="124519" fullCalcOnLoad="1"/>"#, true),
            ("<x:calcPr\nfullCalcOnLoad = 'true'></x:calcPr>", true),
            (r#"<sheetCalcPr fullCalcOnLoad="true"/>"#, true),
            (r#"<calcPr calcCompleted="0"/>"#, true),
            (r#"<calcPr calcMode="manual" calcOnSave="0"/>"#, true),
            (r#"<calcPr calcMode="manual"/>"#, false),
            (r#"<calcPr calcOnSave="0" fullCalcOnLoad="0" forceFullCalc="1"/>"#, false),
            (r#"<t>calcPr fullCalcOnLoad="1"</t>"#, false),
        ] {
            let mut calculation = super::Calculation::default();
            let part = "<a/>".repeat(super::TAG_BYTES) + xml;
            part.as_bytes().chunks(7).for_each(|chunk| calculation.add(chunk));
            assert_eq!(calculation.is_pending, expected, "{xml}");
        }
    }
}
