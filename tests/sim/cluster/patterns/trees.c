/* Patterns that work through a tree of source files. */
#include <stdlib.h>

#include "tests/sim/cluster/patterns/job.h"
#include "tests/sim/cluster/run/report.h"

constexpr unsigned N_BRANCHES = 4;
constexpr unsigned N_LEAVES = 6; /* directories in each branch */
constexpr unsigned N_FILES = 8;  /* in each of those */

constexpr unsigned SMALL_SIZE = 500;
constexpr unsigned MEDIUM_SIZE = 20000; /* too large to stay inline */

constexpr unsigned N_DOCUMENTS = 200;
constexpr unsigned DOCUMENT_SIZE = 100000;

typedef void file_maker(struct job *job, const char *path, size_t size);

static void ensure_directory(struct job *job, const char *path)
{
    struct stat attr;

    if (TRY(job, stat, path, &attr) != 0) {
        CALL(job, mkdir, path, 0755);
    }
}

/* Like rsync, this lists nothing, and sets the times of directories last. */
static void copy_tree(struct job *job, file_maker *make)
{
    for (unsigned i = 0; i < N_BRANCHES; i++) {
        ensure_directory(job, job_path(job, "%u", i));
        for (unsigned j = 0; j < N_LEAVES; j++) {
            ensure_directory(job, job_path(job, "%u/%u", i, j));
            for (unsigned k = 0; k < N_FILES; k++) {
                make(job, job_path(job, "%u/%u/%u", i, j, k),
                     k == j ? MEDIUM_SIZE : SMALL_SIZE);
            }
            CALL(job, utimens, job_path(job, "%u/%u", i, j), nullptr);
        }
        CALL(job, utimens, job_path(job, "%u", i), nullptr);
    }
}

static void cp_file(struct job *job, const char *path, size_t size)
{
    job_put(job, path, O_TRUNC, size);
}

static void cp(struct job *job)
{
    copy_tree(job, cp_file);
}

static void rsync_file(struct job *job, const char *path, size_t size)
{
    char *temporary = sim_format("%s.new", path);
    struct stat attr;

    if (TRY(job, stat, path, &attr) == 0) {
        CALL(job, close, CALL(job, open, path, O_RDONLY, 0));
    }
    job_put(job, temporary, O_EXCL, size);
    CALL(job, utimens, temporary, nullptr);
    CALL(job, chmod, temporary, 0640);
    CALL(job, rename, temporary, path, 0);
    free(temporary);
}

static void rsync(struct job *job)
{
    copy_tree(job, rsync_file);
}

static void rsync_documents(struct job *job)
{
    for (unsigned i = 0; i < N_DOCUMENTS; i++) {
        rsync_file(job, job_path(job, "%u", i), DOCUMENT_SIZE);
    }
}

static void checkout_file(struct job *job, const char *path, size_t size)
{
    struct stat attr;

    CALL(job, unlink, path);
    job_put(job, path, O_EXCL, size);
    CALL(job, stat, path, &attr);
}

static void checkout(struct job *job)
{
    copy_tree(job, checkout_file);
}

static void make_one(struct job *job)
{
    job_put(job, job_path(job, "file"), O_EXCL, SMALL_SIZE);
}

static void stat_entry(struct job *job, const char *path, mode_t)
{
    struct stat attr;

    CALL(job, stat, path, &attr);
}

static void find(struct job *job)
{
    job_walk(job, job->directory, stat_entry);
}

static void chmod_entry(struct job *job, const char *path, mode_t type)
{
    CALL(job, chmod, path, S_ISDIR(type) ? 0700 : 0600);
}

static void chmod_all(struct job *job)
{
    job_walk(job, job->directory, chmod_entry);
}

static void remove_entry(struct job *job, const char *path, mode_t type)
{
    if (S_ISDIR(type)) {
        CALL(job, rmdir, path);
    } else {
        CALL(job, unlink, path);
    }
}

static void remove_all(struct job *job)
{
    job_walk(job, job->directory, remove_entry);
}

/* clang-format off */
const struct pattern tree_patterns[] = {
    /*  alone         cold          other-made    other-read */
    { "rsync-new", make_one, rsync,
      { {  25,  15 }, {  40,  25 }, {  40,  25 } } },
    { "rsync-over", cp, rsync,
      { {  25,  10 }, {  55,  30 }, {  60,  60 }, {  65,  80 } } },
    { "rsync-documents-new", make_one, rsync_documents,
      { { 300,  25 } } },
    { "rsync-documents-over", rsync_documents, rsync_documents,
      { { 170,  15 }, { 190,  35 } } },
    { "cp-over", cp, cp,
      { {  15,  10 }, {  80,  65 }, { 105, 195 } } },
    { "git-checkout", cp, checkout,
      { {  20,  10 }, {  40,  30 }, {  90, 160 } } },
    { "find", cp, find,
      { {  10,  10 }, {  10,  10 }, {  40, 105 } } },
    { "tar", cp, job_read_all,
      { {  20,  15 }, {  15,  10 }, {  75, 130 } } },
    { "chmod", cp, chmod_all,
      { {  15,  15 }, {  55,  55 }, {  85, 185 } } },
    { "rm", cp, remove_all,
      { {  15,  15 }, {  15,  15 }, {  70, 155 } } },
    { .name = nullptr },
};
/* clang-format on */
