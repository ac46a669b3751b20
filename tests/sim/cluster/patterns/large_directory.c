/* Patterns in a directory that has more names than its first page. */
#include "tests/sim/cluster/patterns/job.h"

constexpr unsigned N_NAMES = 640;
constexpr unsigned N_STEPS = 100;

/* The order of the names is unrelated to that of the numbers. */
static const char *path_of(const struct job *job, unsigned number)
{
    return job_path(job, "%08x", number * 2654435761u);
}

static void create(struct job *job, unsigned first, unsigned n)
{
    for (unsigned i = first; i < first + n; i++) {
        CALL(job, close,
             CALL(job, open, path_of(job, i), O_CREAT | O_EXCL, 0644));
    }
}

static void fill(struct job *job)
{
    create(job, 0, N_NAMES);
}

/* Examine the newest files of a spool, and add others. */
static void use_spool(struct job *job)
{
    struct stat attr;

    for (unsigned i = 0; i < N_STEPS; i++) {
        CALL(job, stat, path_of(job, N_NAMES - N_STEPS + i), &attr);
    }
    create(job, N_NAMES, N_STEPS);
}

/* clang-format off */
const struct pattern large_directory_patterns[] = {
    /*  alone         cold          other-made    other-read */
    { "large-spool", fill, use_spool,
      { {   5,   5 }, {  25,  25 }, {  25,  25 }, {  25,  45 } } },
    { .name = nullptr },
};
/* clang-format on */
