// For LD_PRELOAD. While the file SLOW_SYNC_FILE exists, each sync takes SLOW_SYNC_MS longer.
// Each also appends a byte to the file, which proves that the program's syncs come through here.
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

static void delay(void) {
    const char *path = getenv("SLOW_SYNC_FILE");
    int file = path ? open(path, O_WRONLY | O_APPEND | O_CLOEXEC) : -1;
    if (file < 0) return;
    if (write(file, ".", 1) != 1) abort();
    close(file);
    struct timespec left = {SLOW_SYNC_MS / 1000, SLOW_SYNC_MS % 1000 * 1000000L};
    while (nanosleep(&left, &left) && errno == EINTR) {}
}

int fsync(int file) {
    delay();
    return syscall(SYS_fsync, file);
}

int fdatasync(int file) {
    delay();
    return syscall(SYS_fdatasync, file);
}
