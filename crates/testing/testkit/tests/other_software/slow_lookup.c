// Every host name is 127.0.0.1, after a second and a half. No name server is asked.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <netdb.h>
#include <time.h>

int getaddrinfo(const char *host, const char *service, const struct addrinfo *hints, struct addrinfo **found) {
    (void)host;
    __typeof__(getaddrinfo) *real = dlsym(RTLD_NEXT, "getaddrinfo");
    nanosleep(&(struct timespec){.tv_sec = 1, .tv_nsec = 500000000}, NULL);
    return real("127.0.0.1", service, hints, found);
}
