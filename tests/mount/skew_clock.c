/* For LD_PRELOAD: shifts the wall clock of a program by the number of seconds
 * in the file that GABION_TEST_CLOCK_SKEW names, an int64_t that may change at
 * any time.
 *
 * Only calls from the executable are affected. Libraries keep the true time,
 * because they pass absolute deadlines to the kernel, whose clock does not
 * move: a shift would stretch their timers in a way that a real jump does
 * not. */
#include <dlfcn.h>
#include <fcntl.h>
#include <link.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

static const volatile int64_t *skew_s;
static int (*true_clock_gettime)(clockid_t, struct timespec *);
static uintptr_t program_start;
static uintptr_t program_end;

/* The first object that dl_iterate_phdr() visits is the executable. */
static int find_program(struct dl_phdr_info *info, size_t size, void *context)
{
    (void)size;
    (void)context;
    for (size_t i = 0; i < info->dlpi_phnum; i++) {
        const ElfW(Phdr) *header = &info->dlpi_phdr[i];

        if (header->p_type == PT_LOAD && (header->p_flags & PF_X) != 0) {
            program_start = info->dlpi_addr + header->p_vaddr;
            program_end = program_start + header->p_memsz;
        }
    }
    return 1;
}

static void map_skew(void)
{
    /* NOLINTNEXTLINE(concurrency-mt-unsafe): no other thread exists yet */
    const char *path = getenv("GABION_TEST_CLOCK_SKEW");
    int fd = path != NULL ? open(path, O_RDONLY | O_CLOEXEC) : -1;

    if (fd < 0) {
        abort();
    }
    skew_s = mmap(NULL, sizeof *skew_s, PROT_READ, MAP_SHARED, fd, 0);
    (void)close(fd);
}

__attribute__((constructor)) static void initialize(void)
{
    void *symbol = dlsym(RTLD_NEXT, "clock_gettime");

    map_skew();
    if (skew_s == MAP_FAILED || symbol == NULL) {
        abort();
    }
    memcpy(&true_clock_gettime, &symbol, sizeof symbol);
    (void)dl_iterate_phdr(find_program, NULL);
}

__attribute__((visibility("default"))) int clock_gettime(clockid_t id,
                                                         struct timespec *tp)
{
    uintptr_t caller = (uintptr_t)__builtin_return_address(0);
    int rc;

    if (true_clock_gettime == NULL) { /* in the constructor of a library */
        return (int)syscall(SYS_clock_gettime, id, tp);
    }
    rc = true_clock_gettime(id, tp);
    if (rc == 0 && id == CLOCK_REALTIME && caller >= program_start &&
        caller < program_end) {
        tp->tv_sec += *skew_s;
    }
    return rc;
}
