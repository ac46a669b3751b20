/* Patterns with file locks. */
#include <stdlib.h>
#include <sys/file.h>

#include "tests/sim/cluster/patterns/job.h"

constexpr unsigned N_FILES = 50;
constexpr unsigned N_ROUNDS = 3;
constexpr unsigned FILE_SIZE = 3000;

static void make_files(struct job *job)
{
    for (unsigned i = 0; i < N_FILES; i++) {
        job_put(job, job_path(job, "old%u", i), O_EXCL, FILE_SIZE);
    }
}

/* rrdtool update */
static void update(struct job *job)
{
    for (unsigned i = 0; i < N_ROUNDS * N_FILES; i++) {
        int fd =
            CALL(job, open, job_path(job, "old%u", i % N_FILES), O_RDWR, 0);

        CALL(job, fcntl, fd, F_SETLK, &(struct flock){ .l_type = F_WRLCK });
        job_write(job, fd, 8, i);
        CALL(job, close, fd);
    }
}

/* HDF5 locks each file that it creates. */
static void create(struct job *job)
{
    for (unsigned i = 0; i < N_FILES; i++) {
        int fd =
            CALL(job, open, job_path(job, "new%u", i), O_RDWR | O_CREAT, 0644);

        CALL(job, flock, fd, LOCK_EX);
        job_write(job, fd, FILE_SIZE, 0);
        CALL(job, flock, fd, LOCK_UN);
        CALL(job, close, fd);
    }
}

/* Samba searches for each new name in other cases, and tests for locks before
 * each write. */
static void samba(struct job *job)
{
    for (unsigned i = 0; i < N_FILES; i++) {
        struct sys_entry *entries;
        int fd;

        CALL(job, list, job->directory, &entries);
        free(entries);
        fd = CALL(job, open, job_path(job, "new%u", i), O_RDWR | O_CREAT, 0644);
        CALL(job, fcntl, fd, F_GETLK, &(struct flock){ .l_type = F_WRLCK });
        job_write(job, fd, FILE_SIZE, 0);
        CALL(job, close, fd);
    }
}

/* clang-format off */
const struct pattern lock_patterns[] = {
    { "locked-update", make_files, update,
      { {   5,   5 }, {  25,  20 }, {  25,  30 }, {  25,  30 } } },
    { "locked-create", make_files, create,
      { {   5,   5 }, {  25,  25 }, {  25,  25 }, {  15,  45 } } },
    { "locked-samba", make_files, samba,
      { {   5,   5 }, {  25,  25 }, {  25,  25 }, {  15,  45 } } },
    { .name = nullptr },
};
/* clang-format on */
