//! The service of `typescript/owners` in Rust, so that one test covers both languages.

use std::collections::HashSet;
use std::process::ExitCode;

use onebox::PersonErased;
use onebox::prelude::*;
use onebox::workflow::{Flow, FlowResult, Workflow};

#[allow(unreachable_pub)]
mod generated {
    onebox::schema!("office.v1");
}
use generated::*;

pub(crate) fn main() -> ExitCode {
    onebox::Binary::new(Office).run()
}

impl Feature for SignUp {
    fn run(tx: &mut Tx<'_>, SignUpRequest { name, profile }: SignUpRequest) -> Outcome<Customer> {
        if let Some(other) = tx.open_personal(&name).and_then(|it| tx.customers().by_name(&it)) {
            return refuse(NameTaken { id: other.id, name: other.name });
        }
        let photo = profile.as_ref().and_then(|it| tx.open_personal_bytes(&it.photo));
        assert!(photo.is_none_or(|bytes| bytes == b"Qux"));
        let id = tx.new_id();
        tx.record(SignedUp { id, name, profile });
        Ok(tx.customers().get(id).unwrap_or_default())
    }

    fn specs() -> Vec<Spec> {
        Vec::new()
    }
}

impl Feature for Act {
    fn run(tx: &mut Tx<'_>, ActRequest { id, action, run }: ActRequest) -> Outcome<Done> {
        let name = tx.customers().get(id).unwrap_or_default().name;
        match &action[..] {
            "erase" => tx.erase_person_of_kind("customer", id),
            "dismiss" => tx.erase_person_of_kind("employee", id),
            "release" => {
                tx.signal_workflow(run, Released { id, name });
            }
            "mail" => tx.call_endpoint(
                &SendMail { customer: id, text: name, ..SendMail::default() },
                &RepliedRequest { id, ..RepliedRequest::default() },
            ),
            _ => tx.record(Hired { id, name, copies_row: action == "copy" }),
        }
        Ok(Done {})
    }

    fn specs() -> Vec<Spec> {
        vec![
            spec("the erasure of an employee keeps the customer with the same id")
                .given([SignedUp { id: 1, name: "Ann".into(), profile: None }])
                .given([PersonErased::of_kind("employee", 1)])
                .when(ActRequest { id: 1, action: "erase".into(), run: 0 })
                .returns(Done {})
                .records([PersonErased::of_kind("customer", 1)]),
        ]
    }
}

impl Feature for Replied {
    fn run(tx: &mut Tx<'_>, request: RepliedRequest) -> Outcome<Done> {
        let RepliedRequest { id, response, refusal } = request;
        let name = tx.customers().get(id).unwrap_or_default().name;
        tx.record(Noted { id, name, note: response.map_or(refusal.into(), |it| it.text) });
        Ok(Done {})
    }

    fn specs() -> Vec<Spec> {
        Vec::new()
    }
}

impl Workflow for Invoice {
    async fn run(
        flow: &Flow<'_>,
        InvoiceRequest { plan }: InvoiceRequest,
    ) -> FlowResult<Customers> {
        let mail = |customer, text| flow.call(&SendMail { customer, text, kind: plan.clone() });
        if plan == "signalled" {
            let Released { id, name } = flow.signal().await;
            mail(id, name).await?;
            return Ok(Customers::default());
        }
        let Customers { mut all } = flow.transact("customers", |tx| {
            let mut all = Vec::from_iter(tx.customers().all());
            all.sort_by_key(|customer| tx.open_personal(&customer.name));
            Ok(Customers { all })
        })?;
        if plan == "first" {
            all.truncate(1);
            return Ok(Customers { all });
        }
        if plan.starts_with("distinct names") {
            if plan.ends_with("of one") {
                all = vec![all[0].clone(); 2];
            }
            let mut names = HashSet::new();
            all.retain(|customer| names.insert(customer.name.clone()));
            return Ok(Customers { all });
        }
        if plan == "another person" {
            mail(99, all[0].name.clone()).await?;
        }
        for Customer { id, name, .. } in &all {
            flow.signal::<Released>().await;
            match mail(*id, name.clone()).await {
                Ok(Letter { text }) => flow.transact("note", |tx| {
                    let note = tx.open_personal(&text).unwrap_or_default().to_uppercase().into();
                    tx.record(Noted { id: *id, name: name.clone(), note });
                    Ok(())
                })?,
                Err(error) if plan == "uncaught" => return Err(error),
                Err(_) => {}
            }
        }
        Ok(Customers { all })
    }

    fn specs() -> Vec<Spec> {
        Vec::new()
    }
}

impl Apply for SignedUp {
    fn apply(self, rows: &mut Rows<'_>) {
        let SignedUp { id, name, profile } = self;
        rows.put(&Customer { id, name, profile, ..Customer::default() });
    }
}

impl Apply for Noted {
    fn apply(self, rows: &mut Rows<'_>) {
        let Noted { id, name, note } = self;
        rows.update_row(&id, |row: &mut Customer| (row.name, row.note) = (name, note));
    }
}

impl Apply for Hired {
    fn apply(self, rows: &mut Rows<'_>) {
        let Hired { id, name, copies_row } = self;
        let copied = rows.customers().get(id).filter(|_| copies_row);
        if copied.as_ref().zip(rows.employees().get(id)).is_some_and(|(a, b)| a.name == b.name) {
            return;
        }
        rows.put(&Employee { id, name: copied.map_or(name, |customer| customer.name) });
    }
}

impl Apply for Released {
    fn apply(self, _: &mut Rows<'_>) {}
}
