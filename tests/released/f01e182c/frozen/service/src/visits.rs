//! A canvas, and a method that a function can replace.

use onebox::prelude::*;

use crate::*;

impl Feature for Visit {
    fn run(tx: &mut Tx<'_>, _: VisitRequest) -> Outcome<VisitResponse> {
        let mut bytes = [0; 8];
        tx.canvas::<Wall>().read(0, &mut bytes)?;
        let visits = u64::from_le_bytes(bytes) + 1;
        tx.canvas_mut::<Wall>().write(0, &visits.to_le_bytes())?;
        Ok(VisitResponse { visits })
    }

    fn specs() -> Vec<Spec> {
        vec![
            spec("a visit is counted")
                .when(VisitRequest { tool: 1 })
                .returns(VisitResponse { visits: 1 })
                .records([CanvasWritten::new::<Wall>(0, 1_u64.to_le_bytes())]),
        ]
    }
}

impl Apply for Visited {
    fn apply(self, _: &mut Rows<'_>) {}
}
