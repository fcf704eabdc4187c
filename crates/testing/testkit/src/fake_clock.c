// Replaces the clocks of a process that loads this library through LD_PRELOAD. The file that the variable
// ISOTHERM_FAKE_CLOCK names tells how they differ from the real ones, and can change at any time.
//
// The usual library for this, libfaketime, does not work with an allocator that reads the clock when it starts,
// such as jemalloc. So nothing here allocates memory.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <linux/futex.h>
#include <pthread.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <time.h>
#include <unistd.h>

#define SECOND 1000000000LL

// The function of the C library that the one in this file replaces.
#define REAL(function) ((__typeof__(&function))real(&function##_next, #function))

// Valid from the real monotonic time `since` on, in nanoseconds. Unused entries are zero, as the first one.
struct setting {
    int64_t since;
    int64_t gained;   // time that both clocks gained until then
    int64_t rate_ppm; // how much faster both clocks run
    int64_t wall;     // additional difference of the wall clock
};

static void *clock_gettime_next, *clock_nanosleep_next, *epoll_wait_next, *pthread_cond_timedwait_next, *syscall_next;

static void *real(void **next, const char *name) {
    if (!*next) *next = dlsym(RTLD_NEXT, name);
    return *next;
}

static const struct setting *settings(void) {
    static const struct setting *mapped;
    if (!mapped) {
        const char *path = getenv("ISOTHERM_FAKE_CLOCK");
        int file = path ? open(path, O_RDONLY | O_CLOEXEC) : -1;
        void *memory = file < 0 ? MAP_FAILED : mmap(NULL, SETTINGS_BYTES, PROT_READ, MAP_SHARED, file, 0);
        // A test with the real clock would pass without having tested anything.
        if (memory == MAP_FAILED) abort();
        close(file);
        mapped = memory;
    }
    return mapped;
}

static int is_wall(clockid_t clock) { return clock == CLOCK_REALTIME || clock == CLOCK_REALTIME_COARSE; }

static int is_monotonic(clockid_t clock) {
    return clock == CLOCK_MONOTONIC || clock == CLOCK_MONOTONIC_COARSE || clock == CLOCK_MONOTONIC_RAW ||
           clock == CLOCK_BOOTTIME;
}

static const volatile struct setting *current(int64_t *now) {
    const volatile struct setting *s = settings(), *last = s + SETTINGS_BYTES / sizeof *s - 1;
    struct timespec time;
    REAL(clock_gettime)(CLOCK_MONOTONIC, &time);
    *now = time.tv_sec * SECOND + time.tv_nsec;
    while (s < last && s[1].since && s[1].since <= *now) s++;
    return s;
}

// Current difference between the fake and the real clock.
static int64_t difference(clockid_t clock) {
    int64_t now;
    const volatile struct setting *s = current(&now);
    int64_t drift = s->gained + (now - s->since) / 1000 * s->rate_ppm / 1000;
    return is_wall(clock) ? drift + s->wall : drift;
}

static void shift(struct timespec *time, int64_t by) {
    int64_t shifted = time->tv_sec * SECOND + time->tv_nsec + by;
    if (shifted < 0) shifted = 0;
    time->tv_sec = shifted / SECOND;
    time->tv_nsec = shifted % SECOND;
}

int clock_gettime(clockid_t clock, struct timespec *time) {
    int result = REAL(clock_gettime)(clock, time);
    if (result == 0 && (is_wall(clock) || is_monotonic(clock))) shift(time, difference(clock));
    return result;
}

int gettimeofday(struct timeval *restrict time, void *restrict zone) {
    (void)zone;
    struct timespec now;
    clock_gettime(CLOCK_REALTIME, &now);
    time->tv_sec = now.tv_sec;
    time->tv_usec = now.tv_nsec / 1000;
    return 0;
}

time_t time(time_t *result) {
    struct timespec now;
    clock_gettime(CLOCK_REALTIME, &now);
    if (result) *result = now.tv_sec;
    return now.tv_sec;
}

// A process with a fast clock wakes earlier than it would otherwise.
int epoll_wait(int epoll, struct epoll_event *events, int limit, int timeout) {
    int64_t now;
    if (timeout > 0) timeout = (timeout * 1000000LL + 999999) / (1000000 + current(&now)->rate_ppm);
    return REAL(epoll_wait)(epoll, events, limit, timeout);
}

// The functions below wait until a point in time. The kernel compares it with the real clock.

int clock_nanosleep(clockid_t clock, int flags, const struct timespec *until, struct timespec *left) {
    struct timespec shifted = *until;
    if (flags & TIMER_ABSTIME) shift(&shifted, -difference(clock));
    return REAL(clock_nanosleep)(clock, flags, &shifted, left);
}

int pthread_cond_timedwait(pthread_cond_t *restrict condition, pthread_mutex_t *restrict mutex,
                           const struct timespec *restrict until) {
    // The clock is an attribute of the condition that cannot be read. Only wall clocks are above 30 years.
    clockid_t clock = until->tv_sec > 1000000000 ? CLOCK_REALTIME : CLOCK_MONOTONIC;
    struct timespec shifted = *until;
    shift(&shifted, -difference(clock));
    return REAL(pthread_cond_timedwait)(condition, mutex, &shifted);
}

// Rust's standard library waits through this function.
long syscall(long number, ...) {
    long a[6];
    va_list arguments;
    va_start(arguments, number);
    for (int i = 0; i < 6; i++) a[i] = va_arg(arguments, long);
    va_end(arguments);
    struct timespec shifted;
    if (number == SYS_futex && (a[1] & FUTEX_CMD_MASK) == FUTEX_WAIT_BITSET && a[3]) {
        shifted = *(const struct timespec *)a[3];
        shift(&shifted, -difference(a[1] & FUTEX_CLOCK_REALTIME ? CLOCK_REALTIME : CLOCK_MONOTONIC));
        a[3] = (long)&shifted;
    }
    return REAL(syscall)(number, a[0], a[1], a[2], a[3], a[4], a[5]);
}
