// A priority queue: a binary heap in the canvas `queue`.
//
// The first 8 bytes are the number of jobs, and the jobs follow. A request writes at most one job
// for each level of the heap, which has 20 levels for a million jobs.
#include "schema.h"

#ifndef CAPACITY
#define CAPACITY 1000000
#endif

// The struct has no padding, so that the canvas receives no uninitialized bytes.
typedef struct {
    uint64_t id;
    uint64_t priority;
    uint64_t payload;
} Job;

static bool precedes(Job a, Job b) {
    return a.priority != b.priority ? a.priority > b.priority : a.id < b.id;
}

static uint64_t address_of(uint64_t position) { return 8 + position * sizeof(Job); }

static uint64_t read_length(void) {
    uint64_t length;
    ob_canvas_read(CANVAS_QUEUE, 0, &length, sizeof length);
    return length;
}

static void write_length(uint64_t length) {
    ob_canvas_write(CANVAS_QUEUE, 0, &length, sizeof length);
}

static Job read_job(uint64_t position) {
    Job job;
    ob_canvas_read(CANVAS_QUEUE, address_of(position), &job, sizeof job);
    return job;
}

static void write_job(uint64_t position, Job job) {
    ob_canvas_write(CANVAS_QUEUE, address_of(position), &job, sizeof job);
}

// Fills the hole at the end of the heap with `job`, or with an ancestor that `job` precedes.
static void sift_up(uint64_t hole, Job job) {
    for (; hole > 0; hole = (hole - 1) / 2) {
        Job parent = read_job((hole - 1) / 2);
        if (!precedes(job, parent)) break;
        write_job(hole, parent);
    }
    write_job(hole, job);
}

// Fills the hole at the root with `job`, or with a descendant that precedes `job`.
static void sift_down(uint64_t length, Job job) {
    uint64_t hole = 0;
    for (uint64_t left = 1; left < length; left = 2 * hole + 1) {
        Job children[2];
        ob_canvas_read(CANVAS_QUEUE, address_of(left), children, sizeof children);
        int first = left + 1 < length && precedes(children[1], children[0]);
        if (!precedes(children[first], job)) break;
        write_job(hole, children[first]);
        hole = left + first;
    }
    write_job(hole, job);
}

OB_METHOD(Enqueue, const EnqueueRequest *request, EnqueueResponse *response) {
    uint64_t length = read_length();
    if (length >= CAPACITY) refuse_QueueIsFull((QueueIsFull){.capacity = CAPACITY});
    Job job = {ob_new_id(), request->priority, request->payload};
    record_JobQueued((JobQueued){.job = job.id, .priority = request->priority});
    sift_up(length, job);
    write_length(length + 1);
    *response = (EnqueueResponse){.job = job.id, .length = length + 1, .capacity = CAPACITY};
}

OB_METHOD(Dequeue, const DequeueRequest *request, DequeueResponse *response) {
    uint64_t length = read_length();
    if (length == 0) refuse_QueueIsEmpty((QueueIsEmpty){});
    Job job = read_job(0);
    length--;
    if (length > 0) sift_down(length, read_job(length));
    ob_canvas_wipe(CANVAS_QUEUE, address_of(length), address_of(length + 1) - 1);
    write_length(length);
    *response = (DequeueResponse){.job = job.id, .priority = job.priority, .payload = job.payload};
}
