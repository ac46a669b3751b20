/* Patterns that copy files out of a mount. Their order differs from the one in
 * which the files were written. */
#include <stdlib.h>

#include "common/sorted.h"
#include "tests/sim/cluster/patterns/job.h"
#include "tests/sim/cluster/run/report.h"

constexpr unsigned N_DOCUMENTS = 300;
constexpr unsigned DOCUMENT_SIZE = 40000;
constexpr unsigned N_PHOTOS = 12;
constexpr unsigned PHOTO_MIB = 3;
constexpr unsigned MIB = 1u << 20;

/* This has no divisor in common with the numbers of files. */
constexpr unsigned STRIDE = 101;

DEFINE_ORDER(by_name, struct sys_entry, entry, entry->name);
DEFINE_ORDER(by_inode, struct sys_entry, entry, entry->ino);

static const char *shuffled_path(struct job *job, unsigned i, unsigned n)
{
    return job_path(job, "%u", i * STRIDE % n);
}

static void make_documents(struct job *job)
{
    for (unsigned i = 0; i < N_DOCUMENTS; i++) {
        job_put(job, shuffled_path(job, i, N_DOCUMENTS), O_EXCL, DOCUMENT_SIZE);
    }
}

/* The listing then has another order than the inode numbers. */
static void make_renamed_documents(struct job *job)
{
    for (unsigned i = 0; i < N_DOCUMENTS; i++) {
        job_put(job, job_path(job, "new%u", i), O_EXCL, DOCUMENT_SIZE);
    }
    for (unsigned i = 0; i < N_DOCUMENTS; i++) {
        CALL(job, rename, job_path(job, "new%u", i * STRIDE % N_DOCUMENTS),
             job_path(job, "%u", i), 0);
    }
}

static void make_photos(struct job *job)
{
    for (unsigned i = 0; i < N_PHOTOS; i++) {
        int fd = CALL(job, open, shuffled_path(job, i, N_PHOTOS),
                      O_WRONLY | O_CREAT | O_EXCL, 0644);

        for (uint64_t j = 0; j < PHOTO_MIB; j++) {
            job_write(job, fd, MIB, j * MIB);
        }
        CALL(job, close, fd);
    }
}

static void read_sorted(struct job *job, sorted_order *order)
{
    struct sys_entry *entries;
    int n = CALL(job, list, job->directory, &entries);

    sorted_sort(entries, n, sizeof *entries, order);
    for (int i = 0; i < n; i++) {
        (void)job_get(job, job_path(job, "%s", entries[i].name));
    }
    free(entries);
}

static void rsync(struct job *job)
{
    read_sorted(job, by_name);
}

static void cp(struct job *job)
{
    read_sorted(job, by_inode);
}

/* clang-format off */
const struct pattern copy_out_patterns[] = {
    /*  alone         cold */
    { "rsync-out", make_documents, rsync,
      { {   0,   0 }, { 195,  25 } } },
    { "cp-out", make_renamed_documents, cp,
      { {   0,   0 }, { 180,  20 } } },
    { "tar-out-photos", make_photos, job_read_all,
      { {   0,   0 }, { 185,  20 } } },
    { .name = nullptr },
};
/* clang-format on */
