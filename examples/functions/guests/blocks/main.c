// A hash map from 48-bit ids to blocks of up to 64 KiB, in the canvas `blocks`.
//
// The map uses open addressing with linear probing. It has 2^40 slots of 128 KiB and never grows,
// because a canvas stores only the pages that were written. A slot holds a header and then the
// block. A sealed block cannot move, so a removal leaves a tombstone instead of shifting slots.
#include "schema.h"

#define SLOT_COUNT (1ull << 40)
#define SLOT_BYTES (128ull * 1024)
// The longest probe sequence. It keeps every request within the limit `pages` of its method.
#define PROBES_MAX 64
// The most slots that one removal frees.
#define FREED_MAX 16
#define NO_SLOT UINT64_MAX

enum { EMPTY, USED, SEALED, TOMBSTONE };

typedef struct {
    uint64_t id;
    uint32_t length;
    uint32_t state;
} Header;

typedef struct {
    bool exists;
    // The slot of the block. For a missing block, the first free slot, or NO_SLOT.
    uint64_t slot;
    Header header;
} Search;

static uint64_t address_of(uint64_t slot) { return slot % SLOT_COUNT * SLOT_BYTES; }

static Header read_header(uint64_t slot) {
    Header header;
    ob_canvas_read(CANVAS_BLOCKS, address_of(slot), &header, sizeof header);
    return header;
}

static void write_header(uint64_t slot, Header header) {
    ob_canvas_write(CANVAS_BLOCKS, address_of(slot), &header, sizeof header);
}

// Wipes a slot from `offset` to its end.
static void wipe(uint64_t slot, uint64_t offset) {
    ob_canvas_wipe(CANVAS_BLOCKS, address_of(slot) + offset, address_of(slot) + SLOT_BYTES - 1);
}

static Search search(uint64_t id) {
    // Fibonacci hashing: the upper 40 bits of the product with 2^64 divided by the golden ratio.
    uint64_t home = id * 0x9e3779b97f4a7c15 >> 24, free = NO_SLOT;
    for (uint64_t slot = home; slot < home + PROBES_MAX; slot++) {
        Header header = read_header(slot);
        bool is_free = header.state == EMPTY || header.state == TOMBSTONE;
        if (!is_free && header.id == id) return (Search){true, slot, header};
        if (is_free && free == NO_SLOT) free = slot;
        if (header.state == EMPTY) break;
    }
    return (Search){.slot = free};
}

static Search require(uint64_t id) {
    Search found = search(id);
    if (!found.exists) refuse_UnknownBlock((UnknownBlock){.id = id});
    return found;
}

static void remove_block(uint64_t slot) {
    wipe(slot, 0);
    if (read_header(slot + 1).state != EMPTY) {
        // The probe sequence of another block may pass through this slot.
        write_header(slot, (Header){.state = TOMBSTONE});
        return;
    }
    // No probe sequence passes through the tombstones directly before an empty slot.
    for (int i = 1; i < FREED_MAX && read_header(slot - i).state == TOMBSTONE; i++) {
        wipe(slot - i, 0);
    }
}

OB_METHOD(PutBlock, const PutBlockRequest *request, PutBlockResponse *response) {
    ob_bytes data = request->data;
    Search found = search(request->id);
    response->existed = found.exists;
    if (found.header.state == SEALED) {
        ob_reject(OB_FAILED_PRECONDITION, "block %llu is sealed", request->id);
    }
    if (data.length == 0) {
        if (found.exists) remove_block(found.slot);
        return;
    }
    if (found.slot == NO_SLOT) {
        ob_reject(OB_RESOURCE_EXHAUSTED, "too many ids collide with %llu", request->id);
    }
    write_header(found.slot, (Header){request->id, data.length, USED});
    ob_canvas_write(CANVAS_BLOCKS, address_of(found.slot) + sizeof(Header), data.data, data.length);
    if (data.length < found.header.length) wipe(found.slot, sizeof(Header) + data.length);
}

OB_METHOD(GetBlock, const GetBlockRequest *request, GetBlockResponse *response) {
    Search found = require(request->id);
    size_t length = found.header.length;
    char *data = ob_alloc(length);
    ob_canvas_read(CANVAS_BLOCKS, address_of(found.slot) + sizeof(Header), data, length);
    response->data = (ob_bytes){data, length};
}

// The seal of the canvas also holds against later versions of this module. A canvas has at most
// 256 protected regions, so onebox refuses further seals.
OB_METHOD(SealBlock, const SealBlockRequest *request, SealBlockResponse *response) {
    Search found = require(request->id);
    if (found.header.state == SEALED) return;
    found.header.state = SEALED;
    write_header(found.slot, found.header);
    uint64_t first = address_of(found.slot);
    ob_canvas_protect(CANVAS_BLOCKS, first, first + SLOT_BYTES - 1, OB_SEALED);
}
