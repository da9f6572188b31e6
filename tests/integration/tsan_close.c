/*
 * Lets ThreadSanitizer see the descriptors that libuv closes with syscall(). It does not intercept
 * timerfd_create() either, so it would report a race between an old descriptor and a timer that reuses its number.
 */
#include <dlfcn.h>
#include <stdarg.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

__attribute__((visibility("default"))) long syscall(long sysno, ...)
{
    long args[6];
    va_list list;
    va_start(list, sysno);
    for (size_t i = 0; i < sizeof args / sizeof *args; i++) {
        args[i] = va_arg(list, long);
    }
    va_end(list);
    if (sysno == SYS_close) {
        return close((int)args[0]);
    }
    long (*next)(long, ...);
    void *symbol = dlsym(RTLD_NEXT, "syscall");
    memcpy((void *)&next, (const void *)&symbol, sizeof next);
    return next(sysno, args[0], args[1], args[2], args[3], args[4], args[5]);
}
