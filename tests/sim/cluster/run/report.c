/* scripts/simulate reads the lines that begin with "=". */
#include "tests/sim/cluster/run/report.h"

#include <dlfcn.h>
#include <errno.h>
#include <execinfo.h>
#include <inttypes.h>
#include <isa-l/crc.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/mix64.h"
#include "tests/sim/cluster/os/image.h"
#include "tests/sim/cluster/os/process.h"
#include "tests/sim/cluster/run/lane.h"

constexpr int FRAMES_MAX = 32;

struct count {
    char name[96];
    uint64_t n;
    struct count *next; /* owned */
};

static FILE *out; /* `stdout` itself is that of the current process */
static unsigned traced;
static uint64_t hash;
static struct count *counts;

/* NOLINTBEGIN(bugprone-signal-handler): the run ends here */
static void on_signal(int signo)
{
    report_stack();
    sim_fail(signo == SIGXCPU ? "out of CPU time" : "crash", "%s",
             strsignal(signo));
}
/* NOLINTEND(bugprone-signal-handler) */

void report_init(unsigned topics)
{
    static const int fatal[] = { SIGSEGV, SIGBUS,  SIGFPE,
                                 SIGILL,  SIGABRT, SIGXCPU };
    static char memory[1 << 18];
    const stack_t stack = { .ss_sp = memory, .ss_size = sizeof memory };
    const struct sigaction action = { .sa_handler = on_signal,
                                      .sa_flags = SA_ONSTACK | SA_RESETHAND };
    void *frame;

    out = stdout;
    traced = topics;
    (void)backtrace(&frame, 1); /* loads the unwinder while the heap is sound */
    (void)sigaltstack(&stack, nullptr);
    for (size_t i = 0; i < sizeof fatal / sizeof *fatal; i++) {
        (void)sigaction(fatal[i], &action, nullptr);
    }
}

bool is_traced(enum trace_topic topic)
{
    return (traced & topic) != 0;
}

static void print_line(const char *format, va_list args)
    __attribute__((format(printf, 1, 0)));

static void print_line(const char *format, va_list args)
{
    const struct process *process = process_self();

    (void)fprintf(out, "%11.6f %-8s %-15s ", (double)now_ns() / SECOND,
                  process != nullptr ? process->name : "-", thread_name());
    (void)vfprintf(out, format, args);
    (void)fputc('\n', out);
}

void trace(enum trace_topic topic, const char *format, ...)
{
    if (is_traced(topic)) {
        int error = errno;
        va_list args;

        va_start(args, format);
        print_line(format, args);
        va_end(args);
        errno = error;
    }
}

void report_frame(const void *address)
{
    Dl_info info;

    if (dladdr(address, &info) != 0) {
        (void)fprintf(out, "= frame %#tx %s\n",
                      (const char *)address - (char *)info.dli_fbase - 1,
                      image_original(info.dli_fname));
    }
}

void report_stack(void)
{
    void *frames[FRAMES_MAX];
    int n = backtrace(frames, FRAMES_MAX);

    for (int i = 1; i < n; i++) {
        report_frame(frames[i]);
    }
}

void report_hash(uint64_t value)
{
    hash = mix64(hash + value + 1);
}

void report_hash_bytes(const void *bytes, size_t size)
{
    report_hash(crc32_iscsi((unsigned char *)(uintptr_t)bytes, (int)size, 0));
}

uint64_t report_hash_value(void)
{
    return hash;
}

void report_count(const char *format, ...)
{
    struct count fresh = { .n = 0 };
    struct count **link = &counts;
    va_list args;

    va_start(args, format);
    (void)vsnprintf(fresh.name, sizeof fresh.name, format, args);
    va_end(args);
    while (*link != nullptr && strcmp((*link)->name, fresh.name) != 0) {
        link = &(*link)->next;
    }
    if (*link == nullptr) {
        *link = sim_alloc(sizeof fresh);
        **link = fresh;
    }
    (*link)->n++;
}

/* exit(3) would flush the streams of simulated processes. */
[[noreturn]] static void finish(int status)
{
    for (const struct count *c = counts; c != nullptr; c = c->next) {
        (void)fprintf(out, "= count %" PRIu64 " %s\n", c->n, c->name);
    }
    lanes_print(out);
    choices_print_unused(out);
    (void)fprintf(out, "= seconds %.3f\n= hash %016" PRIx64 "\n",
                  (double)now_ns() / SECOND, hash);
    (void)fflush(out);
    process_leave();
    image_unload_all();
    _Exit(status);
}

void sim_fail(const char *check, const char *format, ...)
{
    va_list args;

    (void)fprintf(out, "= failed %s\n= detail ", check);
    va_start(args, format);
    print_line(format, args);
    va_end(args);
    (void)fflush(out);
    if (is_traced(TRACE_STACKS)) {
        threads_report_stacks();
    }
    finish(EXIT_FAILURE);
}

void sim_pass(void)
{
    finish(EXIT_SUCCESS);
}

void *sim_alloc(size_t size)
{
    void *memory = calloc(1, size > 0 ? size : 1);

    if (memory == nullptr) {
        abort();
    }
    return memory;
}

char *sim_format(const char *format, ...)
{
    va_list args;
    char *text;
    int n;

    va_start(args, format);
    n = vasprintf(&text, format, args);
    va_end(args);
    if (n < 0) {
        abort();
    }
    return text;
}
