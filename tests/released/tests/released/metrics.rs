//! Finds a metric in the response of `/metrics`.

/// Returns true if a page has a sample like `gauge NAME label other=value`.
pub(crate) fn has(page: &str, metric: &str) -> bool {
    let words: Vec<&str> = metric.split_whitespace().collect();
    let mut kind = "";
    page.lines().any(|line| {
        if line.starts_with("# TYPE ") {
            kind = line.rsplit(' ').next().unwrap_or_default();
        }
        let sample = line.replace('"', "");
        let parts: Vec<&str> = sample.split(['{', ',', '}', ' ']).collect();
        let has_label = |label: &&str| {
            parts.iter().any(|part| part == label || part.split('=').next() == Some(label))
        };
        kind == words[0] && parts[0] == words[1] && words[2..].iter().all(has_label)
    })
}
