//! Books: indexes, rules of fields, roles, versions of `apply`, and messages to other tenants.

use onebox::prelude::*;

use crate::*;

pub fn request(isbn: &str) -> AddBookRequest {
    let (title, author) = ("Emma".into(), "Austen".into());
    AddBookRequest { isbn: isbn.into(), title, author, pages: 400, ..Default::default() }
}

pub fn added() -> BookAdded {
    let (title, author) = ("Emma".into(), "Austen".into());
    BookAdded { book: 1, isbn: "11".into(), title, author, ..Default::default() }
}

impl Feature for AddBook {
    fn run(tx: &mut Tx<'_>, request: AddBookRequest) -> Outcome<AddBookResponse> {
        let AddBookRequest { isbn, title, author, genre, details, pages, .. } = request;
        if tx.books().by_isbn(&isbn).is_some() {
            return refuse(IsbnTaken { isbn });
        }
        let book = tx.new_id();
        let mut event = BookAdded { book, isbn, title, author, genre, details, ..Default::default() };
        event.pages = if tx.version() >= 2 { pages } else { 0 }; // newest build
        tx.record(event);
        Ok(AddBookResponse { book })
    }

    fn specs() -> Vec<Spec> {
        let event = BookAdded { book: 7, ..added() };
        let event = BookAdded { pages: 400, ..event }; // newest build
        vec![
            spec("a new book gets an id")
                .about("The id is unique in its tenant.")
                .tenant("acme")
                .as_caller("librarian")
                .next_id(7)
                .when(request("11"))
                .returns(AddBookResponse { book: 7 })
                .records([event]),
            spec("an ISBN belongs to one book")
                .given([added()])
                .when(request("11"))
                .refused(IsbnTaken { isbn: "11".into() }),
            spec("an ISBN has only digits").when(request("x")).refused(Code::InvalidArgument),
            spec("a guest adds no book")
                .as_caller("guest")
                .when(request("11"))
                .refused(Code::PermissionDenied),
        ]
    }
}

impl Apply for BookAdded {
    fn apply(self, rows: &mut Rows<'_>) {
        let BookAdded { book: id, isbn, title, author, genre, details, .. } = self;
        let row = Book { id, isbn, title, author, genre, details, pages: 0 };
        let row = Book { pages: self.pages, ..row }; // newest build
        rows.put(&row);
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
        let rename = || RenameRequest { book: 1, title: "C".into() };
        vec![
            spec("the last title holds")
                .given(events![added(), Renamed { book: 1, title: "B".into() }])
                .when(rename())
                .returns(RenameResponse {})
                .records([Renamed { book: 1, title: "C".into() }]),
            spec("only a book has a title").when(rename()).refused(UnknownBook { book: 1 }),
        ]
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
        if !author.is_empty() && reader.books().by_author_is_complete() { // newest build
            return Ok(ListBooksResponse { books: reader.books().by_author(&author).collect() }); // newest build
        } // newest build
        let books = reader.books().all().filter(|book| author.is_empty() || book.author == author);
        Ok(ListBooksResponse { books: books.collect() })
    }

    fn specs() -> Vec<Spec> {
        vec![
            spec("another author has no books")
                .given([added()])
                .when(ListBooksRequest { author: "Eco".into() })
                .returns(ListBooksResponse { books: Vec::new() }),
        ]
    }
}

/// Calls each remaining kind of generated lookup.
pub fn count_lookups(tables: &impl Tables) -> usize {
    let books = tables.books();
    books.range(1..).count()
        + books.by_genre(Genre::Novel as i32).count()
        + books.on_shelf(Genre::Novel as i32, "Emma").count()
        + books.on_shelf_range(Genre::Novel as i32, "A".."F").count()
}

/// Names each remaining kind of generated type.
pub fn describe(book: &Book) -> (Genre, String) {
    let details = Details {
        size: Some(details::Size { width: 1f32, height: 2f64 }),
        ratings: [("ann".to_owned(), -1i64)].into_iter().collect(),
        cover: vec![0u8],
        is_signed: Some(true),
        shelf_mark: 1u64,
        origin: Some(details::Origin::Donor(String::new())),
    };
    (book.genre(), format!("{details:?} {}", book.details == Some(details.clone())))
}

impl Feature for Donate {
    fn run(tx: &mut Tx<'_>, request: DonateRequest) -> Outcome<DonateResponse> {
        if tx.version() >= 2 { tx.record(Donated { tenant: request.tenant.clone() }) } // newest build
        tx.send(To::Tenant(&request.tenant), &request.book.unwrap_or_default());
        Ok(DonateResponse {})
    }

    fn specs() -> Vec<Spec> {
        vec![
            spec("a donation is a message")
                .when(DonateRequest { tenant: "other".into(), book: Some(request("11")) })
                .returns(DonateResponse {})
                .records([Donated { tenant: "other".into() }]) // newest build
                .sends(To::Tenant("other"), request("11")),
        ]
    }
}

impl Apply for Donated { // newest build
    fn apply(self, _: &mut Rows<'_>) {} // newest build
} // newest build
