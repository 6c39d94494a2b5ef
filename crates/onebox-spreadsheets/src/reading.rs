//! States the choices with which a file is read, as flags of the verb `import`.

use jiff::Timestamp;
use jiff::tz::TimeZone;

use super::Options;
use super::cells::Conventions;
use super::cells::lists::List;
use super::dialect::Dialect;
use super::mapping::Mapping;
use super::options::Named;
use super::rows::Rows;
use super::source::Text;

pub(super) fn choices(
    options: &Options,
    text: &Text,
    rows: &Rows,
    mapping: &Mapping,
    conventions: &Conventions,
) -> Vec<(String, String)> {
    let mut all = Vec::from_iter(text.sheet.clone().map(|name| ("--sheet", name)));
    if text.sheet.is_none() {
        all.push(("--encoding", text.encoding.name().to_lowercase()));
        all.extend(rows.separator().map(|it| ("--separator", separator_name(it))));
    }
    if options.dialect.is_some() && rows.dialect() != Dialect::Xlsx {
        all.push(("--dialect", rows.dialect().name().to_owned()));
    }
    all.extend(options.null.iter().map(|text| ("--null", text.clone())));
    all.extend(options.totals.iter().map(|choice| ("--totals", choice.to_lowercase())));
    all.extend(options.headers.iter().map(|choice| ("--headers", choice.to_lowercase())));
    // The default is stated, too, because a reading without the flag is one of release 0.3.0.
    let default = conventions.reads_formats.then_some("read");
    all.extend(options.formats.as_deref().or(default).map(|it| ("--formats", it.to_lowercase())));
    all.extend(text.has_new_zeros.then(|| ("--zeros", "all".to_owned())));
    all.extend(options.hidden.iter().map(|choice| ("--hidden", choice.to_lowercase())));
    all.extend(conventions.first_year.map(|year| ("--first-year", year.to_string())));
    all.extend(options.footer.iter().map(|count| ("--footer", count.clone())));
    all.extend((!options.columns.is_empty()).then(|| ("--columns", options.columns.join(","))));
    // Names stay as written: without punctuation, `Tax %` and `1,2` would select other columns.
    all.extend(options.map.iter().map(|(it, field)| ("--map", format!("{it}={field}"))));
    all.extend(options.set.iter().map(|(field, value)| ("--set", format!("{field}={value}"))));
    all.extend(options.ignore.iter().map(|column| ("--ignore", column.clone())));
    for input in mapping.inputs.iter().filter(|input| input.column().is_some()) {
        let target = &input.target;
        // Other rows could prove another spelling of a list, so the default is a choice, too.
        let list = target.is_repeated.then_some(List::Single);
        for (flag, value) in [
            ("--scale", target.scale.map(|places| places.to_string())),
            ("--list", target.list.or(list).map(|list| list.to_string())),
            ("--read-as", target.form.map(|form| form.name().to_owned())),
            ("--currency", target.currency.clone()),
        ] {
            all.extend(value.map(|value| (flag, format!("{}={value}", input.name))));
        }
    }
    all.extend(conventions.mark.map(|it| ("--decimal", format!("{it:?}").to_lowercase())));
    all.extend(conventions.order.map(|it| ("--dates", format!("{it:?}").to_lowercase())));
    all.extend(conventions.zone.as_ref().map(|it| ("--time-zone", zone_name(it))));
    all.sort();
    all.dedup();
    all.into_iter().map(|(flag, value)| (flag.to_owned(), value)).collect()
}

fn separator_name(separator: u8) -> String {
    if separator == b'\t' { "tab".to_owned() } else { char::from(separator).to_string() }
}

fn zone_name(zone: &TimeZone) -> String {
    let offset = || zone.to_offset(Timestamp::UNIX_EPOCH).to_string();
    zone.iana_name().map_or_else(offset, str::to_owned)
}
