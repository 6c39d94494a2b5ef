//! Loans: timers, a script hook, compaction of closed objects, and the conversion of a table.

use onebox::prelude::*;

use super::*;

pub(super) fn get(tables: &impl Tables, book: u64) -> Option<Loan> {
    tables.checkouts().get(book).map(to_loan)
}

impl Feature for Lend {
    fn run(tx: &mut Tx<'_>, request: LendRequest) -> Outcome<LendResponse> {
        let LendRequest { book, member } = request;
        let row = tx.books().get(book).ok_or(UnknownBook { book })?;
        if let Some(loan) = get(tx, book) {
            return refuse(AlreadyLent { member: loan.member });
        }
        let choice = tx.hook(|_| LendHook { book: Some(row), member: member.clone() })?;
        let due = tx.now() + Duration::from_days(choice.map_or(30, |choice| choice.days));
        tx.record(Lent { book, member, due: Some(due) });
        tx.schedule(due, &FineRequest { book });
        Ok(LendResponse { due: Some(due) })
    }

    fn specs() -> Vec<Spec> {
        Vec::new()
    }
}

impl Apply for Lent {
    fn apply(self, rows: &mut Rows<'_>) {
        let loan = Loan { book: self.book, member: self.member, due: self.due };
        if rows.version() >= 3 {
            return rows.put(&to_checkout(loan));
        }
        rows.put(&loan);
    }
}

impl Compact for Lent {
    fn compact(self, stream: &mut Compactor<'_>) {
        stream.group(2, &self.book).push(&self);
    }
}

impl Feature for GiveBack {
    fn run(tx: &mut Tx<'_>, request: GiveBackRequest) -> Outcome<GiveBackResponse> {
        let book = request.book;
        get(tx, book).ok_or(UnknownBook { book })?;
        tx.record(GivenBack { book });
        tx.cancel(&FineRequest { book });
        Ok(GiveBackResponse {})
    }

    fn specs() -> Vec<Spec> {
        Vec::new()
    }
}

impl Apply for GivenBack {
    fn apply(self, rows: &mut Rows<'_>) {
        if rows.version() >= 3 {
            return rows.delete::<Checkout>(&self.book);
        }
        rows.delete::<Loan>(&self.book);
    }
}

impl Compact for GivenBack {
    fn compact(self, stream: &mut Compactor<'_>) {
        stream.group(2, &self.book).clear();
    }
}

impl Query for ListLoans {
    fn run(reader: &Reader<'_>, _: ListLoansRequest) -> Outcome<ListLoansResponse> {
        Ok(ListLoansResponse { loans: reader.checkouts().all().map(to_loan).collect() })
    }

    fn specs() -> Vec<Spec> {
        Vec::new()
    }
}

impl Feature for SetRule {
    fn run(tx: &mut Tx<'_>, request: SetRuleRequest) -> Outcome<SetRuleResponse> {
        tx.install_script::<LendHook>(&request.script)?;
        Ok(SetRuleResponse {})
    }

    fn specs() -> Vec<Spec> {
        Vec::new()
    }
}

impl Convert for Loan {
    fn convert(self, new: &mut NewRows) {
        new.put(&to_checkout(self));
    }

    fn restore(new: &NewRows) -> Loan {
        to_loan(new.get().expect("each loan has a checkout"))
    }
}

fn to_checkout(Loan { book, member, due }: Loan) -> Checkout {
    Checkout { book, initial: member.chars().take(1).collect(), member, due }
}

fn to_loan(Checkout { book, member, due, .. }: Checkout) -> Loan {
    Loan { book, member, due }
}
