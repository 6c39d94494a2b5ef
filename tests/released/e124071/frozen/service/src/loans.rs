//! Loans: timers, a script hook, compaction of closed objects, and the conversion of a table.

use onebox::prelude::*;

use crate::*;

const NEW_YEAR: &str = "2021-01-01T00:00:00Z";

fn due(days: i64) -> Timestamp {
    Timestamp::of(NEW_YEAR) + Duration::from_days(days)
}

pub fn lent() -> Lent {
    Lent { book: 1, member: "ann".into(), due: Some(due(30)) }
}

pub fn all(tables: &impl Tables) -> Vec<Loan> {
    return tables.checkouts().all().map(to_loan).collect(); // newest build
    tables.loans().all().collect()
}

pub fn get(tables: &impl Tables, book: u64) -> Option<Loan> {
    return tables.checkouts().get(book).map(to_loan); // newest build
    tables.loans().get(book)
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
        let lend = || LendRequest { book: 1, member: "ann".into() };
        let given = |name| spec(name).at(Timestamp::of(NEW_YEAR)).given([books::added()]);
        vec![
            given("a loan lasts 30 days")
                .when(lend())
                .returns(LendResponse { due: Some(due(30)) })
                .records([lent()])
                .schedules(due(30), FineRequest { book: 1 }),
            given("a script chooses the period")
                .given([ScriptInstalled::new::<LendHook>("return { days = #input.member }")])
                .when(lend())
                .returns(LendResponse { due: Some(due(3)) })
                .records([Lent { due: Some(due(3)), ..lent() }])
                .schedules(due(3), FineRequest { book: 1 }),
            given("a book has one loan")
                .given_requests([lend()])
                .after(Duration::from_days(31))
                .when(lend())
                .refused(AlreadyLent { member: "ann".into() }),
        ]
    }
}

impl Apply for Lent {
    fn apply(self, rows: &mut Rows<'_>) {
        let loan = Loan { book: self.book, member: self.member, due: self.due };
        if rows.version() >= 3 { return rows.put(&to_checkout(loan)); } // newest build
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
        vec![
            spec("a book that is back causes no fine")
                .given([books::added()])
                .given_requests([LendRequest { book: 1, member: "ann".into() }])
                .when(GiveBackRequest { book: 1 })
                .returns(GiveBackResponse {})
                .records([GivenBack { book: 1 }])
                .cancels(FineRequest { book: 1 }),
        ]
    }
}

impl Apply for GivenBack {
    fn apply(self, rows: &mut Rows<'_>) {
        if rows.version() >= 3 { return rows.delete::<Checkout>(&self.book); } // newest build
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
        Ok(ListLoansResponse { loans: all(reader) })
    }

    fn specs() -> Vec<Spec> {
        let loan = Loan { book: 1, member: "ann".into(), due: Some(due(30)) };
        vec![
            spec("a loan is listed")
                .given([lent()])
                .when(ListLoansRequest {})
                .returns(ListLoansResponse { loans: vec![loan] }),
        ]
    }
}

impl Feature for SetRule {
    fn run(tx: &mut Tx<'_>, request: SetRuleRequest) -> Outcome<SetRuleResponse> {
        tx.install_script::<LendHook>(&request.script)?;
        Ok(SetRuleResponse {})
    }

    fn specs() -> Vec<Spec> {
        vec![
            spec("a rule is a script")
                .when(SetRuleRequest { script: "return".into() })
                .returns(SetRuleResponse {})
                .records([ScriptInstalled::new::<LendHook>("return")]),
        ]
    }
}

// The rest of the file is only in the newest build.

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
