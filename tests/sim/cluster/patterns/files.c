/* Patterns that use one file again and again. */
#include "tests/sim/cluster/patterns/job.h"

#include "client/api/fs.h"

constexpr unsigned N_STEPS = 200;

/* Steps during which write-back runs several times. */
constexpr unsigned N_LONG = 600;

constexpr unsigned N_SYNCS = 40;
constexpr unsigned FILE_SIZE = 40960;
constexpr unsigned LINE_SIZE = 80;
constexpr unsigned PAGE = 4096;

static void make_file(struct job *job)
{
    job_put(job, job_path(job, "file"), O_EXCL, FILE_SIZE);
}

/* echo line >>file */
static void append(struct job *job)
{
    (void)job_get(job, job_path(job, "file"));
    for (unsigned i = 0; i < N_STEPS; i++) {
        job_put(job, job_path(job, "file"), O_APPEND, LINE_SIZE);
    }
}

static void append_open(struct job *job)
{
    int fd = CALL(job, open, job_path(job, "file"), O_WRONLY | O_APPEND, 0);

    for (unsigned i = 0; i < N_STEPS; i++) {
        job_write(job, fd, LINE_SIZE, 0);
    }
    CALL(job, close, fd);
}

/* A script runs commands with its output redirected. Each closes its copy of
 * the descriptor. */
static void script_output(struct job *job)
{
    int fd = CALL(job, open, job_path(job, "file"), O_WRONLY | O_APPEND, 0);
    struct stat attr;

    for (unsigned i = 0; i < N_STEPS; i++) {
        job_write(job, fd, LINE_SIZE, 0);
        CALL(job, stat, job_path(job, "file"), &attr);
        CALL(job, close_copy, fd);
    }
    CALL(job, close, fd);
}

/* echo line >file */
static void overwrite(struct job *job)
{
    for (unsigned i = 0; i < N_STEPS; i++) {
        job_put(job, job_path(job, "file"), O_TRUNC, LINE_SIZE);
    }
}

static void update(struct job *job)
{
    for (uint64_t i = 0; i < N_STEPS; i++) {
        int fd = CALL(job, open, job_path(job, "file"), O_RDWR, 0);
        char record[LINE_SIZE];

        CALL(job, pread, fd, record, sizeof record, i * sizeof record);
        job_write(job, fd, sizeof record, i * sizeof record);
        CALL(job, close, fd);
    }
}

static void update_synced(struct job *job)
{
    int fd = CALL(job, open, job_path(job, "file"), O_RDWR, 0);

    for (uint64_t i = 0; i < N_SYNCS; i++) {
        job_write(job, fd, PAGE, i * PAGE % FILE_SIZE);
        CALL(job, fsync, fd);
    }
    CALL(job, close, fd);
}

static void replace(struct job *job)
{
    for (unsigned i = 0; i < N_STEPS; i++) {
        job_put(job, job_path(job, "new"), O_EXCL, LINE_SIZE);
        CALL(job, rename, job_path(job, "new"), job_path(job, "file"), 0);
    }
}

/* As in rsync, another process makes changes between a write and its rename. */
static void replace_long(struct job *job)
{
    for (unsigned i = 0; i < N_LONG; i++) {
        job_put(job, job_path(job, "new"), O_EXCL, LINE_SIZE);
        for (unsigned j = 0; j < 4 + i % 4; j++) {
            CALL(job, utimens, job->directory, nullptr);
        }
        CALL(job, utimens, job_path(job, "new"), nullptr);
        CALL(job, rename, job_path(job, "new"), job_path(job, "file"), 0);
    }
}

static void use_temporary(struct job *job)
{
    for (unsigned i = 0; i < N_STEPS; i++) {
        job_put(job, job_path(job, "temporary"), O_EXCL, LINE_SIZE);
        (void)job_get(job, job_path(job, "temporary"));
        CALL(job, unlink, job_path(job, "temporary"));
    }
}

/* tmpfile(3) */
static void use_nameless(struct job *job)
{
    for (unsigned i = 0; i < N_STEPS; i++) {
        int fd = CALL(job, open, job->directory, O_TMPFILE | O_RDWR, 0600);
        char line[LINE_SIZE];

        job_write(job, fd, sizeof line, 0);
        CALL(job, pread, fd, line, sizeof line, 0);
        CALL(job, close, fd);
    }
}

/* As systemd replaces a file. */
static void replace_by_link(struct job *job)
{
    for (unsigned i = 0; i < N_STEPS; i++) {
        int fd = CALL(job, open, job->directory, O_TMPFILE | O_WRONLY, 0600);
        char path[16];

        (void)snprintf(path, sizeof path, "@%d", fd);
        job_write(job, fd, LINE_SIZE, 0);
        CALL(job, link, path, job_path(job, "new"));
        CALL(job, rename, job_path(job, "new"), job_path(job, "file"), 0);
        CALL(job, close, fd);
    }
}

static void make_program(struct job *job)
{
    make_file(job);
    CALL(job, chmod, job_path(job, "file"), 0755);
}

static void overwrite_and_run(struct job *job)
{
    for (unsigned i = 0; i < N_STEPS; i++) {
        int fd;

        job_put(job, job_path(job, "file"), O_TRUNC, LINE_SIZE);
        fd = CALL(job, open, job_path(job, "file"), FS_OPEN_EXEC, 0);
        CALL(job, close, fd);
    }
}

static void touch(struct job *job)
{
    for (unsigned i = 0; i < N_STEPS; i++) {
        CALL(job, utimens, job_path(job, "file"), nullptr);
    }
}

/* A program searches a path for its configuration. */
static void search(struct job *job)
{
    struct stat attr;

    for (unsigned i = 0; i < N_STEPS; i++) {
        (void)TRY(job, stat, job_path(job, "missing%u", i), &attr);
        (void)job_get(job, job_path(job, "file"));
    }
}

/* clang-format off */
const struct pattern file_patterns[] = {
    /*  alone         cold          other-made    other-read */
    { "append", make_file, append,
      { {  15,  10 }, {  45,  30 }, {  45,  30 }, {  40,  30 } } },
    { "append-open", make_file, append_open,
      { {  15,  10 }, {  25,  20 }, {  25,  20 } } },
    { "script-output", make_file, script_output,
      { {  15,  10 }, {  35,  25 }, {  35,  25 }, {  35,  25 } } },
    { "overwrite", make_file, overwrite,
      { {   5,   5 }, {  20,  20 }, {  20,  20 } } },
    { "update", make_file, update,
      { {  20,  15 }, {  60,  30 }, {  60,  30 } } },
    { "update-synced", make_file, update_synced,
      { {  55,  55 }, {  60,  60 }, {  60,  60 } } },
    { "replace", make_file, replace,
      { {  10,  10 }, {  20,  20 }, {  20,  20 }, {  20,  45 } } },
    { "replace-long", make_file, replace_long,
      { [COLD] = {  40,  16 } } },
    { "temporary", make_file, use_temporary,
      { {  10,  10 }, {  20,  20 }, {  20,  20 } } },
    { "tmpfile", make_file, use_nameless,
      { {  10,  10 }, {  20,  20 }, {  20,  20 } } },
    { "tmpfile-link", make_file, replace_by_link,
      { {  10,  10 }, {  25,  20 }, {  25,  20 } } },
    { "overwrite-run", make_program, overwrite_and_run,
      { {   5,   5 }, {  25,  25 }, {  25,  25 } } },
    { "touch", make_file, touch,
      { {   5,   5 }, {  15,  15 }, {  10,  15 } } },
    { "search", make_file, search,
      { {  10,   5 }, {  10,  10 }, {  10,  10 } } },
    { .name = nullptr },
};
/* clang-format on */
