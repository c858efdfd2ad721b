// A preload library for glibc; clock.rs builds and drives it. STEPPED_CLOCK names a folder.
//
// The file `offset` there holds seconds that are added to the wall clock and the monotonic clocks, so
// all processes step together. The file `heap-PID` holds the bytes that the process has allocated and not freed.

#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/futex.h>
#include <malloc.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

// The loader and other constructors may run before `start`.
static _Atomic int64_t no_offset, early_heap;
static _Atomic int64_t *offset_s = &no_offset, *heap_bytes = &early_heap;

static _Atomic int64_t *map(const char *name) {
    char path[4096];
    snprintf(path, sizeof path, "%s/%s", getenv("STEPPED_CLOCK"), name);
    int file = open(path, O_RDWR | O_CREAT, 0600);
    if (file < 0 || ftruncate(file, 8) != 0) abort();
    void *number = mmap(NULL, 8, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
    if (number == MAP_FAILED) abort();
    close(file);
    return number;
}

__attribute__((constructor)) static void start(void) {
    char name[32];
    snprintf(name, sizeof name, "heap-%d", getpid());
    offset_s = map("offset");
    heap_bytes = map(name);
    *heap_bytes = early_heap;
}

static struct timespec shifted(struct timespec time, int64_t by_s) {
    time.tv_sec += by_s;
    return time.tv_sec < 0 ? (struct timespec){0} : time;
}

int clock_gettime(clockid_t clock, struct timespec *time) {
    static int (*_Atomic real)(clockid_t, struct timespec *);
    if (!real) real = dlsym(RTLD_NEXT, "clock_gettime");
    int result = real(clock, time);
    int is_cpu_time = clock < 0 || clock == CLOCK_PROCESS_CPUTIME_ID || clock == CLOCK_THREAD_CPUTIME_ID;
    if (result == 0 && !is_cpu_time) *time = shifted(*time, *offset_s);
    return result;
}

// Rust's standard library waits on futexes until an absolute time, which the kernel compares with the real clock.
long syscall(long number, ...) {
    static long (*_Atomic real)(long, ...);
    if (!real) real = dlsym(RTLD_NEXT, "syscall");
    long a[6];
    va_list list;
    va_start(list, number);
    for (int i = 0; i < 6; i++) a[i] = va_arg(list, long);
    va_end(list);
    struct timespec deadline;
    if (number == SYS_futex && ((int)a[1] & FUTEX_CMD_MASK) == FUTEX_WAIT_BITSET && a[3]) {
        deadline = shifted(*(struct timespec *)a[3], -*offset_s);
        a[3] = (long)&deadline;
    }
    return real(number, a[0], a[1], a[2], a[3], a[4], a[5]);
}

// mallinfo2 would also count the freed blocks in each thread's cache.
void *__libc_malloc(size_t), *__libc_calloc(size_t, size_t), *__libc_realloc(void *, size_t), *__libc_memalign(size_t, size_t);
void __libc_free(void *);

static void *counted(void *block) {
    *heap_bytes += malloc_usable_size(block);
    return block;
}

void *malloc(size_t size) { return counted(__libc_malloc(size)); }
void *calloc(size_t count, size_t size) { return counted(__libc_calloc(count, size)); }
void *memalign(size_t alignment, size_t size) { return counted(__libc_memalign(alignment, size)); }
void *aligned_alloc(size_t alignment, size_t size) { return memalign(alignment, size); }

int posix_memalign(void **block, size_t alignment, size_t size) {
    *block = memalign(alignment, size);
    return *block ? 0 : ENOMEM;
}

void *realloc(void *block, size_t size) {
    size_t before = malloc_usable_size(block);
    void *moved = __libc_realloc(block, size);
    if (moved || size == 0) *heap_bytes -= before;
    return counted(moved);
}

void free(void *block) {
    *heap_bytes -= malloc_usable_size(block);
    __libc_free(block);
}
