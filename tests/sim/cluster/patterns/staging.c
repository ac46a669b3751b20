/* Patterns that write files in a *staging* directory, and rename or link them
 * into the job's, or the reverse. The two are in different shards. */
#include <stdlib.h>
#include <string.h>

#include "tests/sim/cluster/patterns/job.h"
#include "tests/sim/cluster/run/report.h"

constexpr unsigned N_DIRECTORIES = 16;
constexpr unsigned N_FILES = 6; /* in each of those */
constexpr unsigned N_SAVES = 48;

constexpr unsigned SMALL_SIZE = 500;
constexpr unsigned MEDIUM_SIZE = 20000; /* too large to stay inline */
constexpr unsigned LARGE_SIZE = 300000;

struct staged {
    char path[PATH_MAX];
};

/* The counterpart of a path in the job's directory. */
static struct staged staged(const char *path)
{
    struct staged other;

    (void)snprintf(other.path, sizeof other.path, PATTERNS_STAGING "%s", path);
    return other;
}

static struct staged temporary(const struct job *job)
{
    return staged(job_path(job, "temporary"));
}

static void ensure_directory(struct job *job, const char *path)
{
    struct stat attr;

    if (TRY(job, stat, path, &attr) != 0) {
        CALL(job, mkdir, path, 0755);
    }
}

typedef void file_maker(struct job *job, const char *path, size_t size);

static void make_tree(struct job *job, file_maker *make, size_t size)
{
    for (unsigned i = 0; i < N_DIRECTORIES; i++) {
        ensure_directory(job, job_path(job, "%u", i));
        for (unsigned j = 0; j < N_FILES; j++) {
            char *path = sim_format("%s/%u/%u", job->directory, i, j);

            make(job, path, j == i ? MEDIUM_SIZE : size);
            free(path);
        }
        CALL(job, utimens, job_path(job, "%u", i), nullptr);
    }
}

static void make_staging(struct job *job)
{
    CALL(job, mkdir, staged(job->directory).path, 0755);
}

static void put(struct job *job, const char *path, size_t size)
{
    job_put(job, path, O_EXCL, size);
}

static void make_old_tree(struct job *job)
{
    make_staging(job);
    make_tree(job, put, SMALL_SIZE);
}

/* ----------------------------------------------------------------- renaming */

static void install_file(struct job *job, const char *path, size_t size)
{
    const struct staged new = temporary(job);
    struct stat attr;
    bool exists = TRY(job, stat, path, &attr) == 0;

    put(job, new.path, size);
    CALL(job, utimens, new.path, nullptr);
    CALL(job, rename, new.path, path, 0);
    CALL(job, stat, path, &attr);
    if (!exists) { /* after a replacement, this needs a flush in any shard */
        CALL(job, chmod, path, 0640);
    }
}

static void install(struct job *job)
{
    make_tree(job, install_file, SMALL_SIZE);
}

static void install_large(struct job *job)
{
    make_tree(job, install_file, LARGE_SIZE);
}

/* The files are then in another shard than their names. */
static void make_installed_tree(struct job *job)
{
    make_staging(job);
    install(job);
}

/* As dpkg does, keep the old file until the new one has its name. */
static void upgrade_file(struct job *job, const char *path, size_t size)
{
    const struct staged new = temporary(job);
    char *old = sim_format("%s.old", path);

    put(job, new.path, size);
    CALL(job, link, path, old);
    CALL(job, rename, new.path, path, 0);
    CALL(job, unlink, old);
    free(old);
}

static void upgrade(struct job *job)
{
    make_tree(job, upgrade_file, SMALL_SIZE);
}

/* ------------------------------------------------------------------ linking */

static void deliver_file(struct job *job, const char *path, size_t size)
{
    const struct staged new = temporary(job);

    put(job, new.path, size);
    CALL(job, link, new.path, path);
    CALL(job, unlink, new.path);
}

static void deliver(struct job *job)
{
    make_tree(job, deliver_file, SMALL_SIZE);
}

static void deliver_synced(struct job *job)
{
    const struct staged new = temporary(job);

    for (unsigned i = 0; i < N_SAVES; i++) {
        int fd = CALL(job, open, new.path, O_WRONLY | O_CREAT | O_EXCL, 0600);

        job_write(job, fd, SMALL_SIZE, 0);
        CALL(job, fsync, fd);
        CALL(job, close, fd);
        CALL(job, link, new.path, job_path(job, "%u", i));
        CALL(job, unlink, new.path);
    }
}

static void link_draft(struct job *job, const char *path, size_t size)
{
    int fd = CALL(job, open, staged(job->directory).path, O_TMPFILE | O_WRONLY,
                  0644);
    char *draft = sim_format("@%d", fd);

    job_write(job, fd, size, 0);
    CALL(job, link, draft, path);
    CALL(job, close, fd);
    free(draft);
}

static void link_drafts(struct job *job)
{
    make_tree(job, link_draft, SMALL_SIZE);
}

/* ------------------------------------------------------------------ backups */

static void back_up_file(struct job *job, const char *path, size_t size)
{
    const struct staged backup = staged(path);
    struct staged directory = backup;
    char *new = sim_format("%s.new", path);

    *strrchr(directory.path, '/') = '\0';
    put(job, new, size);
    ensure_directory(job, directory.path);
    CALL(job, rename, path, backup.path, 0);
    CALL(job, rename, new, path, 0);
    free(new);
}

static void back_up(struct job *job)
{
    make_tree(job, back_up_file, SMALL_SIZE);
}

static void edit(struct job *job)
{
    for (unsigned i = 0; i < N_SAVES; i++) {
        const char *path = job_path(job, "0/%u", i % 2);

        CALL(job, rename, path, temporary(job).path, 0);
        put(job, path, SMALL_SIZE);
    }
}

/* clang-format off */
const struct pattern staging_patterns[] = {
    /*  alone         cold */
    { "install-new", make_staging, install,
      { {  20,  10 }, {  45,  30 } } },
    { "install-over", make_old_tree, install,
      { {  15,  10 }, {  45,  30 } } },
    { "install-again", make_installed_tree, install,
      { {  15,  10 }, {  50,  35 } } },
    { "install-large-over", make_old_tree, install_large,
      { { 355,  45 } } },
    { "upgrade", make_old_tree, upgrade,
      { {  20,  10 }, {  50,  35 } } },
    { "deliver", make_staging, deliver,
      { {  20,  10 }, {  45,  30 } } },
    { "deliver-synced", make_staging, deliver_synced,
      { {  65,  60 } } },
    { "link-drafts", make_staging, link_drafts,
      { {  10,  10 } } },
    { "back-up", make_old_tree, back_up,
      { {  20,  10 }, {  60,  45 } } },
    { "edit", make_old_tree, edit,
      { {   5,   5 }, {  35,  25 } } },
    { .name = nullptr },
};
/* clang-format on */
