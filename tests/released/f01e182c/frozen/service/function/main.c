// The source of visit.wasm.
#include "schema.h"

#define SCRATCH 8192

OB_METHOD(Visit, const VisitRequest *request, VisitResponse *response) {
    Tool tool;
    if (request->tool == 0) ob_reject(OB_INVALID_ARGUMENT, "the tool is missing");
    if (!tools_get(request->tool, &tool)) ob_builtin();
    if (tool.cents == 0) refuse_NameTaken((NameTaken){.id = tool.id});
    uint64_t random = ob_random();
    ob_canvas_protect(CANVAS_WALL, SCRATCH, SCRATCH + 7, OB_WRITABLE);
    ob_canvas_write(CANVAS_WALL, SCRATCH, &random, sizeof random);
    ob_canvas_wipe(CANVAS_WALL, SCRATCH, SCRATCH + 7);
    ob_canvas_read(CANVAS_WALL, 0, &response->visits, 8);
    response->visits += tool.cents;
    ob_canvas_write(CANVAS_WALL, 0, &response->visits, 8);
    if (ob_canvas_next_page(CANVAS_WALL, 0) != 0 || ob_now_micros() == 0) ob_fail("wrong import");
    ob_log("visited");
    record_Visited((Visited){.visit = ob_new_id()});
}

// Prints the name of the first tool.
OB_BATCH(ob_bytes input) {
    ob_cursor rows = tools_scan();
    Tool tool;
    if (!tools_next(&rows, &tool)) return;
    ob_print("%.*s\n", OB_ARG(tool.name));
    ob_close(&rows);
}
