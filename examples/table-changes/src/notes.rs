//! The code of the first build. build.rs edits it for the others.

impl Feature for Write {
    fn run(tx: &mut Tx<'_>, request: WriteRequest) -> Outcome<WriteResponse> {
        let WriteRequest { id, more, ref title, .. } = request;
        let total = tx.totals().get(id).unwrap_or_default();
        let note = tx.notes().get(id);
        assert_eq!(note.as_ref().map_or("", |it| &it.title), &total.title[..], "the row differs");
        if let Some(note) = note {
            assert_eq!(u64::from(note.stars), total.points, "the number differs");
        }
        for id in id..=id + more {
            let title = if more > 0 { format!("{title}{id}").into() } else { title.clone() };
            tx.record(Written { id, title });
        }
        Ok(WriteResponse { writes: total.writes + 1 })
    }

    fn specs() -> Vec<Spec> {
        Vec::new()
    }
}

impl Query for Look {
    fn run(reader: &Reader<'_>, request: LookRequest) -> Outcome<WriteResponse> {
        Ok(WriteResponse { writes: reader.totals().get(request.note).map_or(0, |it| it.writes) })
    }

    fn specs() -> Vec<Spec> {
        Vec::new()
    }
}

fn shelf(id: u32) -> i32 {
    (id % 7) as i32 - 3
}

impl Apply for Written {
    fn apply(self, rows: &mut Rows<'_>) {
        let Written { id, title, .. } = self;
        let old = rows.totals().get(id).unwrap_or_default();
        let (points, writes) = (title.len() as u64, old.writes + 1);
        let is_translated = old.is_translated && !title.is_empty();
        rows.put(&Total { id, writes, title: title.clone(), points, is_translated });
        rows.put(&Tag { id });
        if title.is_empty() {
            return rows.delete::<Note>(&id);
        }
        rows.put(&Note {
            id,
            shelf: shelf(id),
            stars: points as u32,
            due: (writes % 3 > 0).then(|| rows.now().into()),
            is_short: (writes % 4 > 0).then_some(title.len() < 4),
            rank: 5 - i64::from(id),
            title,
        });
    }
}
