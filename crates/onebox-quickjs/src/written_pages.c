// The part of written_pages.rs that runs in the handler of a signal.

#define _GNU_SOURCE
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/mman.h>
#include <unistd.h>

// Each written page can split a mapping in three. Linux allows a process 65,530 mappings.
#define WATCHES_MAX 128
#define WRITTEN_MAX 512
#define ALL_WRITTEN_MAX 16384

// Only the thread that uses the pages changes the fields after `is_taken`.
struct watch {
    atomic_bool is_taken;
    // The number of the first page, and in the low 20 bits the number of pages. 0 for none.
    _Atomic uint64_t pages;
    // All pages count as written.
    volatile bool is_open;
    volatile size_t count;
    volatile uintptr_t written[WRITTEN_MAX];
};

static struct watch watches[WATCHES_MAX];
static atomic_long all_written;
static struct sigaction earlier;
static size_t page_bytes;

static uintptr_t start_of(uint64_t pages) { return (pages >> 20) * page_bytes; }
static size_t bytes_of(uint64_t pages) { return (pages & 0xfffff) * page_bytes; }

static bool open_all(struct watch *watch) {
    watch->is_open = true;
    uint64_t pages = watch->pages;
    return mprotect((void *)start_of(pages), bytes_of(pages), PROT_READ | PROT_WRITE) == 0;
}

// A page is noted before it becomes writable, because escape.c may jump out of this function.
static bool open_page(struct watch *watch, uintptr_t page) {
    if (watch->count < WRITTEN_MAX && all_written < ALL_WRITTEN_MAX) {
        watch->written[watch->count] = page;
        watch->count++;
        all_written++;
        if (mprotect((void *)page, page_bytes, PROT_READ | PROT_WRITE) == 0) return true;
    }
    return open_all(watch);
}

static void handle(int number, siginfo_t *info, void *context) {
    uintptr_t address = (uintptr_t)info->si_addr;
    for (size_t at = 0; info->si_code == SEGV_ACCERR && at < WATCHES_MAX; at++) {
        uint64_t pages = watches[at].pages;
        if (address - start_of(pages) < bytes_of(pages)
            && open_page(&watches[at], address - address % page_bytes)) {
            return;
        }
    }
    if (earlier.sa_flags & SA_SIGINFO) {
        earlier.sa_sigaction(number, info, context);
    } else {
        // The instruction runs again, and meets the earlier action.
        sigaction(number, &earlier, NULL);
    }
}

static void install(void) {
    struct sigaction action = {.sa_sigaction = handle};
    action.sa_flags = SA_SIGINFO | SA_ONSTACK | SA_NODEFER;
    // The stack for signals is small.
    sigaddset(&action.sa_mask, SIGURG);
    page_bytes = sysconf(_SC_PAGESIZE);
    if (sigaction(SIGSEGV, NULL, &earlier) != 0 || sigaction(SIGSEGV, &action, &earlier) != 0) {
        page_bytes = 0;
    }
}

// Returns 0 if pages cannot be watched.
size_t onebox_pages_size(void) {
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    sigset_t blocked;
    // A process inherits the blocked signals of its parent.
    if (pthread_sigmask(SIG_BLOCK, NULL, &blocked) != 0 || sigismember(&blocked, SIGSEGV)) return 0;
    pthread_once(&once, install);
    return page_bytes;
}

// Returns null if too many ranges are watched. The new watch is open.
struct watch *onebox_pages_watch(uintptr_t start, size_t bytes) {
    for (size_t at = 0; at < WATCHES_MAX; at++) {
        if (!atomic_exchange(&watches[at].is_taken, true)) {
            watches[at].is_open = true;
            watches[at].pages = (uint64_t)(start / page_bytes) << 20 | bytes / page_bytes;
            return &watches[at];
        }
    }
    return NULL;
}

static void forget(struct watch *watch) {
    all_written -= watch->count;
    watch->count = 0;
}

void onebox_pages_protect(struct watch *watch) {
    uint64_t pages = watch->pages;
    forget(watch);
    watch->is_open = mprotect((void *)start_of(pages), bytes_of(pages), PROT_READ) != 0;
}

bool onebox_pages_are_open(const struct watch *watch) { return watch->is_open; }

// Returns 0 after the last page.
uintptr_t onebox_pages_written(const struct watch *watch, size_t position) {
    return position < watch->count ? watch->written[position] : 0;
}

// Returns false if the pages stay protected.
bool onebox_pages_release(struct watch *watch) {
    if (!open_all(watch)) return false;
    forget(watch);
    watch->pages = 0;
    watch->is_taken = false;
    return true;
}
