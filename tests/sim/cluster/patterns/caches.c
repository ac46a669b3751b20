/* Patterns that live on a cache, or on reading and writing ahead. */
#include <stdlib.h>

#include "tests/sim/cluster/patterns/job.h"

constexpr unsigned N_FILES = 10;
constexpr unsigned N_ROUNDS = 10;
constexpr unsigned FILE_SIZE = 40000;
constexpr unsigned LARGE = 16u << 20;
constexpr unsigned CHUNK = 128u << 10;

static void make_files(struct job *job)
{
    for (unsigned i = 0; i < N_FILES; i++) {
        job_put(job, job_path(job, "%u", i), O_EXCL, FILE_SIZE);
        CALL(job, setxattr, job_path(job, "%u", i), "user.tag", "x", 1, 0);
    }
}

/* ls -l, getfattr and df, again and again */
static void inspect(struct job *job)
{
    char text[64];
    struct stat info;

    for (unsigned i = 0; i < N_ROUNDS * N_FILES; i++) {
        const char *path = job_path(job, "%u", i % N_FILES);
        struct sys_entry *entries;

        CALL(job, list, job->directory, &entries);
        free(entries);
        CALL(job, stat, path, &info);
        CALL(job, listxattr, path, text, sizeof text);
        CALL(job, getxattr, path, "user.tag", text, sizeof text);
        (void)TRY(job, getxattr, path, "user.other", text, sizeof text);
        CALL(job, statfs, job->directory, &(struct statvfs){ 0 });
    }
}

static void reread(struct job *job)
{
    for (unsigned i = 0; i < N_ROUNDS; i++) {
        for (unsigned j = 0; j < N_FILES; j++) {
            (void)job_get(job, job_path(job, "%u", j));
        }
    }
}

static void write_large(struct job *job)
{
    int fd = CALL(job, open, job_path(job, "large"), O_WRONLY | O_CREAT, 0644);

    for (uint64_t offset = 0; offset < LARGE; offset += CHUNK) {
        job_write(job, fd, CHUNK, offset);
    }
    CALL(job, close, fd);
}

static void read_large(struct job *job)
{
    (void)job_get(job, job_path(job, "large"));
}

/* clang-format off */
const struct pattern cache_patterns[] = {
    { "inspect", make_files, inspect,
      { {  15,  10 }, {  20,  10 }, {  25,  25 } } },
    { "reread", make_files, reread,
      { {  10,  10 }, {  15,  10 }, {  12,  12 } } },
    { "stream-in", make_files, write_large,
      { { 130,  10 } } },
    { "stream-out", write_large, read_large,
      { [COLD] = {  85,  10 } } },
    { .name = nullptr },
};
/* clang-format on */
