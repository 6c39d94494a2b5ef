//! Returns what has moved on an account.

use onebox::PageTokens;
use onebox::Text;
use onebox::prelude::*;

use super::given;
use crate::{
    Line, ListTransfers, ListTransfersRequest, ListTransfersResponse, Tables, Transferred,
    UnknownAccount, lines, money,
};

/// Lines in a response.
const LINES_DEFAULT: usize = 100;
const LINES_MAX: usize = 1_000;

impl Query for ListTransfers {
    fn run(reader: &Reader<'_>, request: ListTransfersRequest) -> Outcome<ListTransfersResponse> {
        let ListTransfersRequest { account, from, to, after, page_size, page_token } = request;
        let account = money::account(reader, &account)?;
        let mut position = (from, 0);
        let mut regular = from.map_or(0, |_| lines::regular_through(reader, &account, position));
        let last = match &page_token[..] {
            "" => reader.lines().get((&account.id, after)),
            token => Some(line_of_token(reader, &account.id, token)?),
        };
        if let Some(last) = last {
            position = position.max(last.position());
            regular = regular.max(match last.booked_after {
                Some(_) => lines::regular_through(reader, &account, position),
                None => last.number,
            });
        }
        let rest = lines::after(reader, &account, regular, position);
        let mut rest =
            rest.take_while(|line| after <= account.lines && (to.is_none() || line.at < to));
        let size = if page_size == 0 { LINES_DEFAULT } else { LINES_MAX.min(page_size as usize) };
        let lines: Vec<Line> = rest.by_ref().take(size).collect();
        let has_more = rest.next().is_some();
        let token = lines.last().filter(|_| has_more).map(token_after).unwrap_or_default();
        let next_page_token = (page_size > 0 || !page_token.is_empty()).then_some(token);
        Ok(ListTransfersResponse { lines, has_more, next_page_token })
    }

    fn specs() -> Vec<Spec> {
        let now = given::now();
        let ask = ListTransfersRequest { account: "ann".into(), ..Default::default() };
        let line = |number, transfer: &str, change, balance| Line {
            account: "ann".into(),
            number,
            at: Some(now),
            transfer: transfer.into(),
            change,
            balance,
            ..Default::default()
        };
        let moved = given::transferred("order", "ann", "bob", 30);
        let days_ago = |days| Some(now - Duration::from_days(days));
        let imported = |id, days| Transferred {
            at: days_ago(days),
            ..given::transferred(id, "ann", "bob", 1)
        };
        let backdated = |number, id, days| Line {
            at: days_ago(days),
            booked_after: Some(1),
            ..line(number, id, -1, 101 - number as i64)
        };
        let with_imports = |name| {
            let later = [imported("b", 2), imported("a", 3), imported("c", 1), moved.clone()];
            spec(name).at(now).given(given::accounts()).given(later)
        };
        let token = token_after(&backdated(2, "b", 2));
        // The end of this token names another line that exists.
        let damaged = [&token[..11], &token_after(&backdated(4, "c", 1))[11..]].concat();
        vec![
            with_imports("imported lines are listed by their original times")
                .when(ListTransfersRequest { page_size: 2, ..ask.clone() })
                .returns(ListTransfersResponse {
                    lines: vec![backdated(3, "a", 3), backdated(2, "b", 2)],
                    has_more: true,
                    next_page_token: Some(token.clone()),
                }),
            with_imports("a page token continues the list")
                .when(ListTransfersRequest { page_token: token.clone(), ..ask.clone() })
                .returns(ListTransfersResponse {
                    lines: vec![
                        backdated(4, "c", 1),
                        line(1, "salary", 100, 100),
                        line(5, "order", -30, 67),
                    ],
                    has_more: false,
                    next_page_token: Some(Text::new()),
                }),
            with_imports("a damaged page token is refused")
                .when(ListTransfersRequest { page_token: damaged.into(), ..ask.clone() })
                .refused(Code::InvalidArgument),
            with_imports("a page token belongs to its account")
                .when(ListTransfersRequest {
                    account: "bob".into(),
                    page_token: token,
                    ..ask.clone()
                })
                .refused(Code::InvalidArgument),
            with_imports("a period has the imported lines of its time")
                .when(ListTransfersRequest { from: days_ago(2), to: days_ago(1), ..ask.clone() })
                .returns(ListTransfersResponse {
                    lines: vec![backdated(2, "b", 2)],
                    ..Default::default()
                }),
            spec("an account has a line for each transfer")
                .at(now)
                .given(given::accounts())
                .given([moved.clone()])
                .when(ask.clone())
                .returns(ListTransfersResponse {
                    lines: vec![line(1, "salary", 100, 100), line(2, "order", -30, 70)],
                    ..Default::default()
                }),
            spec("the next page begins after the last line")
                .at(now)
                .given(given::accounts())
                .given([moved.clone()])
                .when(ListTransfersRequest { after: 1, ..ask.clone() })
                .returns(ListTransfersResponse {
                    lines: vec![line(2, "order", -30, 70)],
                    ..Default::default()
                }),
            spec("a page has at most 100 lines")
                .at(now)
                .given(given::accounts())
                .given(
                    (0..100).map(|number| given::transferred(&number.to_string(), "ann", "bob", 1)),
                )
                .when(ListTransfersRequest { from: Some(now), ..ask.clone() })
                .returns(ListTransfersResponse {
                    lines: std::iter::once(line(1, "salary", 100, 100))
                        .chain((0..99).map(|number| {
                            line(number + 2, &number.to_string(), -1, 99 - number as i64)
                        }))
                        .collect(),
                    has_more: true,
                    next_page_token: None,
                }),
            spec("a period has the lines of its time")
                .at(now)
                .given(given::accounts())
                .when(ListTransfersRequest { to: Some(now), ..ask.clone() })
                .returns(ListTransfersResponse::default()),
            spec("a later period is empty")
                .at(now)
                .given(given::accounts())
                .when(ListTransfersRequest { from: Some(now + Duration::from_secs(1)), ..ask })
                .returns(ListTransfersResponse::default()),
            spec("an unknown account has no lines")
                .when(ListTransfersRequest { account: "eve".into(), ..Default::default() })
                .refused(UnknownAccount { account: "eve".into() }),
        ]
    }
}

/// A position is the number of a line. The list merges two tables, so `Scan::page` does not fit.
fn tokens(account: &str) -> PageTokens {
    PageTokens::new(format!("ListTransfers {account}"))
}

fn token_after(line: &Line) -> Text {
    tokens(&line.account).encode(&[line.number]).into()
}

fn line_of_token(reader: &Reader<'_>, account: &str, token: &str) -> Outcome<Line> {
    let number = tokens(account).decode(token)?.pop();
    number.and_then(|number| reader.lines().get((account, number))).ok_or_else(|| {
        let message = "page_token does not belong to this list; send the next_page_token of the \
                       previous page, with the same account";
        Refusal::platform(Code::InvalidArgument, message)
    })
}
