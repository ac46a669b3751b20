#include "tests/sim/cluster/patterns/job.h"

#include <assert.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include "tests/sim/cluster/run/report.h"

constexpr unsigned N_PATHS = 4;

/* A program computes between its calls, while the mount's threads go on. */
constexpr int64_t COMPUTE_NS = 30 * MICROSECOND;

static char buffer[1 << 20];

int job_end_call(struct job *job, const char *name, int rc)
{
    unsigned n_waits =
        (unsigned)((now_ns() - job->resumed_ns + job->round_trip_ns / 2) /
                   job->round_trip_ns);

    if (n_waits > 0) {
        trace(TRACE_STEPS, "%s has waited for %u round trips", name, n_waits);
    }
    job->n_waits += n_waits;
    thread_sleep(COMPUTE_NS);
    job->resumed_ns = now_ns();
    return rc;
}

int job_require(const char *name, int rc)
{
    if (rc < 0) {
        sim_fail("call of a pattern fails", "%s: %s", name,
                 strerrorname_np(-rc));
    }
    return rc;
}

const char *job_path(const struct job *job, const char *format, ...)
{
    static char paths[N_PATHS][PATH_MAX];
    static unsigned n_calls;
    char *path = paths[n_calls++ % N_PATHS];
    int length = snprintf(path, PATH_MAX, "%s/", job->directory);
    va_list args;

    va_start(args, format);
    (void)vsnprintf(path + length, PATH_MAX - length, format, args);
    va_end(args);
    return path;
}

void job_write(struct job *job, int fd, size_t size, uint64_t offset)
{
    assert(size <= sizeof buffer);
    memset(buffer, 'x', size);
    if (CALL(job, pwrite, fd, buffer, size, offset) != (int)size) {
        sim_fail("call of a pattern fails", "a write is short");
    }
}

void job_put(struct job *job, const char *path, int flags, size_t size)
{
    int fd = CALL(job, open, path, O_WRONLY | O_CREAT | flags, 0644);

    job_write(job, fd, size, 0);
    CALL(job, close, fd);
}

size_t job_get(struct job *job, const char *path)
{
    int fd = CALL(job, open, path, O_RDONLY, 0);
    size_t size = 0;
    int n;

    while ((n = CALL(job, pread, fd, buffer, 128u << 10, size)) > 0) {
        size += n;
    }
    CALL(job, close, fd);
    return size;
}

/* NOLINTNEXTLINE(misc-no-recursion): the trees are shallow */
void job_walk(struct job *job, const char *path, job_visit *visit)
{
    struct sys_entry *entries;
    int n = CALL(job, list, path, &entries);

    for (int i = 0; i < n; i++) {
        char *below = sim_format("%s/%s", path, entries[i].name);

        if (S_ISDIR(entries[i].type)) {
            job_walk(job, below, visit);
        }
        visit(job, below, entries[i].type);
        free(below);
    }
    free(entries);
}

static void read_one(struct job *job, const char *path, mode_t type)
{
    if (S_ISREG(type)) {
        (void)job_get(job, path);
    }
}

void job_read_all(struct job *job)
{
    job_walk(job, job->directory, read_one);
}
