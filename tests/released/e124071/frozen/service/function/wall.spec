SPEC a visit is counted
GIVEN
  BookAdded { book: 1 isbn: "11" }
  onebox.CanvasWritten { canvas: 5 address: 0 data: "\x02" }
WHEN
  VisitRequest { book: 1 }
THEN
  VisitResponse { visits: 3 }
EVENTS
  Visited { visit: 2 }
---
SPEC a visit needs a known book
WHEN
  VisitRequest { book: 1 }
REFUSED
  UnknownBook { book: 1 }
---
SPEC a visit names a book
WHEN
  VisitRequest {}
REFUSED
  INVALID_ARGUMENT
---
SPEC the fee is the length of the title
GIVEN
  BookAdded { book: 1 isbn: "11" title: "Emma" }
WHEN
  QuoteRequest { isbn: "11" }
THEN
  QuoteResponse { cents: 4 }
---
SPEC an unknown book has the usual fee
WHEN
  QuoteRequest { isbn: "11" }
THEN
  QuoteResponse { cents: 100 }
