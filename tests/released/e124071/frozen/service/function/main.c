// The source of wall.wasm, which uses every import of the ABI.
#include "schema.h"

#define SCRATCH 8192

OB_METHOD(Visit, const VisitRequest *request, VisitResponse *response) {
    Book book;
    if (request->book == 0) ob_reject(OB_INVALID_ARGUMENT, "the book is missing");
    if (!books_get(request->book, &book)) refuse_UnknownBook((UnknownBook){.book = request->book});
    uint64_t random = ob_random();
    ob_canvas_protect(CANVAS_WALL, SCRATCH, SCRATCH + 7, OB_WRITABLE);
    ob_canvas_write(CANVAS_WALL, SCRATCH, &random, sizeof random);
    ob_canvas_wipe(CANVAS_WALL, SCRATCH, SCRATCH + 7);
    ob_canvas_read(CANVAS_WALL, 0, &response->visits, 8);
    response->visits++;
    ob_canvas_write(CANVAS_WALL, 0, &response->visits, 8);
    if (ob_canvas_next_page(CANVAS_WALL, 0) != 0 || ob_now_micros() == 0) ob_fail("wrong import");
    ob_log("visited");
    record_Visited((Visited){.visit = ob_new_id()});
}

// The fee of a known book is the length of its title.
OB_METHOD(Quote, const QuoteRequest *request, QuoteResponse *response) {
    Book book;
    if (!books_by_isbn(request->isbn, &book)) ob_builtin();
    response->cents = book.title.length;
}

// Prints the ISBN of the first book.
OB_BATCH(ob_bytes input) {
    ob_cursor rows = books_scan();
    Book book;
    if (!books_next(&rows, &book)) return;
    ob_print("%.*s\n", OB_ARG(book.isbn));
    ob_close(&rows);
}
