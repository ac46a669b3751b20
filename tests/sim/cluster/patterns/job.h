/* The rows of the tables of patterns, and what their functions can call. */
#pragma once

#include "tests/sim/cluster/mount/syscall.h"

/* A program that works in a directory of its own. */
struct job {
    struct program *program; /* owned */
    const char *directory;   /* borrowed */
    int64_t round_trip_ns;
    int64_t resumed_ns; /* when its current call began */
    unsigned n_waits;   /* round trips that its calls have taken */
};

/* What has happened to the files when a pattern begins. */
enum situation {
    ALONE,      /* the same mount has just made them */
    COLD,       /* the mount is new, and no other one is in use */
    OTHER_MADE, /* another mount has just made them */
    OTHER_READ, /* as ALONE, and then another mount has read them all */
    N_SITUATIONS,
};

/* Both include a final syncfs(2). */
struct cost {
    unsigned n_rpcs; /* without the periodic ones */
    unsigned n_waits;
};

struct pattern {
    const char *name; /* NULL ends a table */
    void (*prepare)(struct job *job);
    void (*run)(struct job *job);
    struct cost max[N_SITUATIONS]; /* one without bounds is left out */
};

extern const struct pattern cache_patterns[];
extern const struct pattern copy_out_patterns[];
extern const struct pattern file_patterns[];
extern const struct pattern large_directory_patterns[];
extern const struct pattern lock_patterns[];
extern const struct pattern staging_patterns[];
extern const struct pattern tree_patterns[];

/* For staging_patterns: a directory outside the shard of the jobs. */
#define PATTERNS_STAGING "/staging"

/* Make the call sys_NAME(), count the round trips that it takes, and return its
 * result. CALL() fails the run after an error. */
#define TRY(job, name, ...) \
    job_end_call(job, #name, sys_##name((job)->program, __VA_ARGS__))
#define CALL(job, name, ...) job_require(#name, TRY(job, name, __VA_ARGS__))

int job_end_call(struct job *job, const char *name, int rc);
int job_require(const char *name, int rc);

/* A path in the job's directory. The last four results are valid. */
__attribute__((format(printf, 2, 3))) const char *job_path(
    const struct job *job,
    const char *format,
    ...);

/* Write up to 1 MiB. */
void job_write(struct job *job, int fd, size_t size, uint64_t offset);

/* Open or create a file with these further flags, write, and close it. */
void job_put(struct job *job, const char *path, int flags, size_t size);

/* Read a whole file. Returns its size. */
size_t job_get(struct job *job, const char *path);

/* Visit all that is below `path`, each directory after its entries. */
typedef void job_visit(struct job *job, const char *path, mode_t type);
void job_walk(struct job *job, const char *path, job_visit *visit);

/* Read all the job's files. */
void job_read_all(struct job *job);
