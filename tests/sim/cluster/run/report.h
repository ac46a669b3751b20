/* What a run tells its user: the trace, counts, the hash and the result. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#define PRINTF_LIKE(n) __attribute__((format(printf, n, (n) + 1)))

enum trace_topic {
    TRACE_STEPS = 1 << 0,    /* choices, operations, faults and checks */
    TRACE_LOGS = 1 << 1,     /* standard error of the processes */
    TRACE_MESSAGES = 1 << 2, /* RPCs and connections */
    TRACE_FILES = 1 << 3,    /* file calls */
    TRACE_THREADS = 1 << 4,  /* each turn of a thread, with the hash so far */
    TRACE_STACKS = 1 << 5,   /* the stacks of all threads at a failure */
};

/* Tracing must not change a run. */
void report_init(unsigned topics);
bool is_traced(enum trace_topic topic);

/* Print a line, after the time and the current process and thread. */
PRINTF_LIKE(2) void trace(enum trace_topic topic, const char *format, ...);

/* Print the calling thread's stack, or one return address. */
void report_stack(void);
void report_frame(const void *address);

/* Add to the hash by which two runs are compared. */
void report_hash(uint64_t value);
void report_hash_bytes(const void *bytes, size_t size);
uint64_t report_hash_value(void);

/* Add 1 to a count. Injected faults are named "fault.KIND". */
PRINTF_LIKE(1) void report_count(const char *format, ...);

/* End the run. `check` is a few fixed words that name the broken rule: failures
 * are grouped by it, and a reduced run must fail with the same. */
[[noreturn]] void sim_fail(const char *check, const char *format, ...)
    PRINTF_LIKE(2);
[[noreturn]] void sim_pass(void);

/* Zeroed memory, and a new string. Neither returns NULL. */
__attribute__((returns_nonnull)) void *sim_alloc(size_t size);
PRINTF_LIKE(1)
__attribute__((returns_nonnull)) char *sim_format(const char *format, ...);
