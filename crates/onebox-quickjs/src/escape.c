// The part of escape.rs that Rust cannot express: setjmp, and the handler of a signal.

#define _GNU_SOURCE
#include <setjmp.h>
#include <signal.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <time.h>
#include <unistd.h>
#ifdef __linux__
#include <sys/syscall.h>
#endif

// The same layout as `Escape` in escape.rs.
struct escape {
    // The end of the innermost call while only code of QuickJS runs in it, and otherwise null.
    sigjmp_buf *volatile target;
    // The ticks in QuickJS that are left. 0 for no limit.
    volatile uint32_t ticks_left;
};

static _Thread_local struct escape *volatile current;

_Noreturn void onebox_escape_now(struct escape *escape) { siglongjmp(*escape->target, 1); }

// Returns false if the call was abandoned.
bool onebox_escape_call(struct escape *escape, void (*call)(void *), void *data) {
    struct escape *outer = current;
    sigjmp_buf target;
    volatile bool has_returned = false;
    if (sigsetjmp(target, 0) == 0) {
        current = escape;
        escape->target = &target;
        call(data);
        has_returned = true;
    }
    escape->target = NULL;
    current = outer;
    return has_returned;
}

#ifdef __linux__
#ifndef sigev_notify_thread_id
#define sigev_notify_thread_id _sigev_un._tid
#endif

static void tick(int signal) {
    (void)signal;
    struct escape *escape = current;
    if (escape && escape->target && escape->ticks_left > 0 && --escape->ticks_left == 0) {
        onebox_escape_now(escape);
    }
}

// SIGURG is ignored by default, so a pending one is harmless when the process executes itself again.
bool onebox_escape_start_ticks(void **timer, uint32_t nanoseconds) {
    struct sigaction action = {.sa_handler = tick, .sa_flags = SA_RESTART | SA_NODEFER};
    struct sigevent event = {.sigev_notify = SIGEV_THREAD_ID, .sigev_signo = SIGURG};
    struct itimerspec interval = {{0, nanoseconds}, {0, nanoseconds}};
    event.sigev_notify_thread_id = syscall(SYS_gettid);
    // A process inherits the blocked signals of its parent.
    sigset_t signals;
    sigemptyset(&signals);
    sigaddset(&signals, SIGURG);
    return sigaction(SIGURG, &action, NULL) == 0
        && pthread_sigmask(SIG_UNBLOCK, &signals, NULL) == 0
        && timer_create(CLOCK_THREAD_CPUTIME_ID, &event, timer) == 0
        && timer_settime(*timer, 0, &interval, NULL) == 0;
}

void onebox_escape_stop_ticks(void *timer) { timer_delete(timer); }
#else
bool onebox_escape_start_ticks(void **timer, uint32_t nanoseconds) {
    (void)timer, (void)nanoseconds;
    return false;
}

void onebox_escape_stop_ticks(void *timer) { (void)timer; }
#endif
