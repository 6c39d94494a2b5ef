//! Books: indexes, versions of `apply`, and messages to other tenants.

use onebox::prelude::*;

use super::*;

impl Feature for AddBook {
    fn run(tx: &mut Tx<'_>, request: AddBookRequest) -> Outcome<AddBookResponse> {
        let AddBookRequest { isbn, title, author, genre, details, pages, .. } = request;
        if tx.books().by_isbn(&isbn).is_some() {
            return refuse(IsbnTaken { isbn });
        }
        let book = tx.new_id();
        let pages = if tx.version() >= 2 { pages } else { 0 };
        tx.record(BookAdded { book, isbn, title, author, genre, details, pages });
        Ok(AddBookResponse { book })
    }

    fn specs() -> Vec<Spec> {
        Vec::new()
    }
}

impl Apply for BookAdded {
    fn apply(self, rows: &mut Rows<'_>) {
        let BookAdded { book: id, isbn, title, author, genre, details, pages } = self;
        rows.put(&Book { id, isbn, title, author, genre, details, pages });
    }
}

impl Feature for Rename {
    fn run(tx: &mut Tx<'_>, request: RenameRequest) -> Outcome<RenameResponse> {
        let RenameRequest { book, title } = request;
        tx.books().get(book).ok_or(UnknownBook { book })?;
        tx.record(Renamed { book, title });
        Ok(RenameResponse {})
    }

    fn specs() -> Vec<Spec> {
        Vec::new()
    }
}

impl Apply for Renamed {
    fn apply(self, rows: &mut Rows<'_>) {
        let book = rows.books().get(self.book).expect("the book exists");
        rows.put(&Book { title: self.title, ..book });
    }
}

impl Compact for Renamed {
    fn compact(self, stream: &mut Compactor<'_>) {
        stream.group(1, &self.book).keep_only(&self);
    }
}

impl Query for ListBooks {
    fn run(reader: &Reader<'_>, request: ListBooksRequest) -> Outcome<ListBooksResponse> {
        let author = request.author;
        if !author.is_empty() && reader.books().by_author_is_complete() {
            return Ok(ListBooksResponse { books: reader.books().by_author(&author).collect() });
        }
        let books = reader.books().all().filter(|book| author.is_empty() || book.author == author);
        Ok(ListBooksResponse { books: books.collect() })
    }

    fn specs() -> Vec<Spec> {
        Vec::new()
    }
}

impl Feature for Donate {
    fn run(tx: &mut Tx<'_>, request: DonateRequest) -> Outcome<DonateResponse> {
        if tx.version() >= 2 {
            tx.record(Donated { tenant: request.tenant.clone() });
        }
        tx.send(To::Tenant(&request.tenant), &request.book.unwrap_or_default());
        Ok(DonateResponse {})
    }

    fn specs() -> Vec<Spec> {
        Vec::new()
    }
}

impl Apply for Donated {
    fn apply(self, _: &mut Rows<'_>) {}
}
