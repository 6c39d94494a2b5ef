//! Finds the rows of a sheet that a filter or its author has hidden. calamine skips the attribute
//! `hidden` of a row (ECMA-376, part 1, section 18.3.1.73).

use std::error::Error;
use std::fs::File;
use std::io::BufReader;

use quick_xml::Reader;
use quick_xml::events::{BytesStart, Event};
use zip::ZipArchive;

use super::workbook::SHEET_ROWS_MAX;

type Archive<'f> = ZipArchive<BufReader<&'f File>>;

/// Returns true for each hidden row, by its number. The list ends with the last of them.
pub(super) fn of_sheet(raw: &File, sheet: &str) -> Result<Vec<bool>, Box<dyn Error>> {
    let mut archive = ZipArchive::new(BufReader::new(raw))?;
    let part = part_of_sheet(&mut archive, sheet)?;
    let mut hidden = Vec::new();
    let mut number = 0;
    for_each(&mut archive, &part, "row", &mut |row| {
        number = attribute(row, "r").and_then(|it| it.parse().ok()).unwrap_or(number + 1);
        number = number.min(SHEET_ROWS_MAX as usize + 1);
        if matches!(attribute(row, "hidden").as_deref(), Some("1" | "true")) {
            hidden.resize(hidden.len().max(number + 1), false);
            hidden[number] = true;
        }
    })?;
    Ok(hidden)
}

fn part_of_sheet(archive: &mut Archive<'_>, sheet: &str) -> Result<String, Box<dyn Error>> {
    let is_workbook = |link: &BytesStart<'_>| {
        attribute(link, "Type").is_some_and(|kind| kind.ends_with("/officeDocument"))
    };
    let workbook = linked_part(archive, "", &is_workbook)?;
    let mut id = None;
    for_each(archive, &workbook, "sheet", &mut |it| {
        if attribute(it, "name").as_deref() == Some(sheet) {
            id = attribute(it, "id");
        }
    })?;
    linked_part(archive, &workbook, &|link| attribute(link, "Id") == id)
}

/// Returns the target of a relationship of a part, or of the whole archive for the empty name.
fn linked_part(
    archive: &mut Archive<'_>,
    part: &str,
    is_wanted: &dyn Fn(&BytesStart<'_>) -> bool,
) -> Result<String, Box<dyn Error>> {
    let (folder, name) = part.split_at(part.rfind('/').map_or(0, |slash| slash + 1));
    let mut target = None;
    for_each(archive, &format!("{folder}_rels/{name}.rels"), "Relationship", &mut |link| {
        if is_wanted(link) {
            target = attribute(link, "Target");
        }
    })?;
    let target = target.ok_or("a link between its parts is missing")?;
    Ok(target.strip_prefix('/').map_or_else(|| format!("{folder}{target}"), str::to_owned))
}

/// Visits the elements with a name. Like calamine, accepts another spelling of the part's path.
fn for_each(
    archive: &mut Archive<'_>,
    part: &str,
    element: &str,
    each: &mut dyn FnMut(&BytesStart<'_>),
) -> Result<(), Box<dyn Error>> {
    let is_part = |name: &str| name.replace('\\', "/").eq_ignore_ascii_case(part);
    let index = archive.file_names().position(|name| name.is_ok_and(|name| is_part(&name)));
    let part = archive.by_index(index.ok_or_else(|| format!("it lacks {part}"))?)?;
    let mut reader = Reader::from_reader(BufReader::new(part));
    reader.config_mut().check_end_names = false;
    let mut buffer = Vec::new();
    loop {
        match reader.read_event_into(&mut buffer)? {
            Event::Start(it) | Event::Empty(it) if it.local_name().as_ref() == element => each(&it),
            Event::Eof => return Ok(()),
            _ => {}
        }
        buffer.clear();
    }
}

fn attribute(element: &BytesStart<'_>, name: &str) -> Option<String> {
    let found = element.attributes().flatten().find(|it| it.key.local_name().as_ref() == name)?;
    Some(quick_xml::escape::unescape(&found.value).ok()?.into_owned())
}
