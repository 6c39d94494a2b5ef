//! The code in Rust beside the stored module: a canvas, and a method that the module replaces.

use onebox::prelude::*;

use super::*;

const MOTTO: u64 = 1 << 40;
const MOTTO_LAST: u64 = MOTTO + 127;

/// Returns the visits and the motto.
pub(super) fn read(reader: &Reader<'_>) -> Outcome<(u64, String)> {
    let (wall, mut visits, mut motto) = (reader.canvas::<Wall>(), [0; 8], [0; 128]);
    wall.read(0, &mut visits)?;
    if wall.next_page(MOTTO / 4096).is_some() {
        wall.read(MOTTO, &mut motto)?;
    }
    let motto = String::from_utf8_lossy(&motto).trim_end_matches('\0').to_owned();
    Ok((u64::from_le_bytes(visits), motto))
}

impl Feature for Engrave {
    fn run(tx: &mut Tx<'_>, request: EngraveRequest) -> Outcome<EngraveResponse> {
        let mut wall = tx.canvas_mut::<Wall>();
        wall.protect(MOTTO..=MOTTO_LAST, Protection::Writable)?;
        wall.wipe(MOTTO..=MOTTO_LAST)?;
        wall.write(MOTTO, request.motto.as_bytes())?;
        wall.protect(MOTTO..=MOTTO_LAST, Protection::ReadOnly)?;
        Ok(EngraveResponse {})
    }

    fn specs() -> Vec<Spec> {
        Vec::new()
    }
}

impl Query for Quote {
    fn run(_: &Reader<'_>, _: QuoteRequest) -> Outcome<QuoteResponse> {
        Ok(QuoteResponse { cents: 100 })
    }

    fn specs() -> Vec<Spec> {
        Vec::new()
    }
}

impl Apply for Visited {
    fn apply(self, rows: &mut Rows<'_>) {
        rows.put(&Counter { name: "last_visit".into(), value: self.visit });
    }
}
