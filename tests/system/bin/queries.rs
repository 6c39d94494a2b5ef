//! The service of `typescript/queries` in Rust, so that one test covers both languages.

use std::process::ExitCode;

use onebox::prelude::*;
use onebox::{Login, SqlQuery};

#[allow(unreachable_pub)]
mod generated {
    onebox::schema!("queries.v1");
}
use generated::*;

pub(crate) fn main() -> ExitCode {
    onebox::Binary::new(Queries).run()
}

impl Feature for Save {
    fn run(tx: &mut Tx<'_>, SaveRequest { things, owners }: SaveRequest) -> Outcome<Found> {
        tx.record(Saved { things, owners });
        Find::select(tx, &FindRequest::default())
    }

    fn specs() -> Vec<Spec> {
        Vec::new()
    }
}

impl SqlQuery for Find {
    fn specs() -> Vec<Spec> {
        let tagged = Thing { id: 1, rank: Some(3), tags: vec!["a".into()], ..Thing::default() };
        let things = vec![tagged, Thing { id: 2, ..Thing::default() }];
        vec![
            spec("a tag selects")
                .given([Saved { things, owners: Vec::new() }])
                .when(FindRequest { tag: Some("a".into()), ..FindRequest::default() })
                .returns(Found { ids: vec![1], total: 1, ranks: 3, ..Found::default() }),
        ]
    }
}

impl SqlQuery for GetMine {
    fn specs() -> Vec<Spec> {
        Vec::new()
    }
}

impl Query for Add {
    fn run(reader: &Reader<'_>, request: AddRequest) -> Outcome<Found> {
        let scan = || match &request.tag {
            Some(tag) => reader.things().by_tags(tag),
            None => reader.things().by_shelf_range(0..),
        };
        let page = scan().page(request.page_size, &request.page_token)?;
        Ok(Found {
            ids: page.rows.iter().map(|thing| thing.id).collect(),
            next_page_token: page.next_page_token.into(),
            total: scan().count() as u32,
            ranks: scan().sum_rank(),
        })
    }

    fn specs() -> Vec<Spec> {
        Vec::new()
    }
}

impl Feature for LogIn {
    fn run(tx: &mut Tx<'_>, request: LogInRequest) -> Outcome<Credential> {
        if !request.token.is_empty() {
            return Ok(Credential { token: request.token });
        }
        let lifetime = Duration::from_secs(request.seconds.into());
        let login = Login { roles: &[&request.role], lifetime, ..Login::default() };
        Ok(Credential { token: tx.log_in(request.id, login).into() })
    }

    fn specs() -> Vec<Spec> {
        Vec::new()
    }
}

impl Apply for Saved {
    fn apply(self, rows: &mut Rows<'_>) {
        for thing in self.things {
            if thing.name == "gone" {
                rows.delete::<Thing>(&(thing.shelf, thing.id));
            } else {
                rows.put(&thing);
            }
        }
        self.owners.iter().for_each(|owner| rows.put(owner));
    }
}
