//! Adds a note. The code uses the names of the schema, and clients use the public names.

use onebox::prelude::*;

use crate::{AddMemo, AddMemoRequest, Memo, MemoAdded, Tables};

impl Feature for AddMemo {
    fn run(tx: &mut Tx<'_>, request: AddMemoRequest) -> Outcome<Memo> {
        let id = tx.new_id();
        let author = tx.caller().name.to_string();
        tx.record(MemoAdded { id, author, body: request.body });
        Ok(tx.memos().get(id).expect("the event has written the row"))
    }

    fn specs() -> Vec<Spec> {
        vec![
            spec("a note has its author")
                .as_user("ann")
                .when(AddMemoRequest { body: "a".into() })
                .returns(Memo { id: 1, author: "ann".into(), body: "a".into(), ..Default::default() })
                .records([MemoAdded { id: 1, author: "ann".into(), body: "a".into() }]),
        ]
    }
}

impl Apply for MemoAdded {
    fn apply(self, rows: &mut Rows<'_>) {
        rows.put(&Memo { id: self.id, author: self.author, body: self.body, ..Default::default() });
    }
}
