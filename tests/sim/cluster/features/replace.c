/* Replace durable files as rsync does: write a new file, close it, and rename
 * it over the old one, without fsync. Whatever fails, each name keeps a whole
 * version, and a mount that survives loses no rename that it has accepted.
 *
 * The new files may be *staged* in another directory, which is often in another
 * shard. Some then also get a name in a new directory, their *shelf*. */
#include <assert.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "tests/sim/cluster/features/episode.h"
#include "tests/sim/cluster/run/report.h"
#include "tests/sim/cluster/workload/contact.h"

constexpr unsigned DOCUMENTS_MAX = 32;
constexpr unsigned PASSES_MAX = 3;
constexpr unsigned EDITIONS_MAX = 1 + 2 * PASSES_MAX;

/* As rsync writes. */
constexpr unsigned STEP_SIZE = 256u << 10;

constexpr mode_t SHELF_MODE = 0750;

/* One version of a document. */
struct edition {
    size_t size;    /* 0: the document is removed */
    struct rng rng; /* that generates its bytes */
    enum {
        SHELF_UNKNOWN,
        SHELF_KEPT,
        SHELF_REMOVED
    } shelf;
};

/* Its name is its index. The draft of its edition N is named "INDEX.N", and the
 * shelf "shelf-INDEX.N". */
struct document {
    struct edition editions[EDITIONS_MAX];
    unsigned n_editions;
    unsigned accepted; /* the last edition whose calls have succeeded */
    unsigned durable;  /* the last one that a sync has covered */
};

struct library {
    struct document documents[DOCUMENTS_MAX];
    unsigned n_documents;
    size_t size_max;
    bool is_stocked;    /* the first editions are durable */
    const char *drafts; /* their directory; lasts like the episode */
};

/* ----------------------------------------------------------------- editions */

/* The caller frees the result. */
static uint8_t *bytes_of(const struct edition *edition)
{
    uint8_t *bytes = sim_alloc(edition->size + 1);
    struct rng rng = edition->rng;

    rng_fill(&rng, bytes, edition->size);
    return bytes;
}

static bool begins_with(const struct edition *edition,
                        const uint8_t *bytes,
                        size_t size)
{
    uint8_t *expected = bytes_of(edition);
    bool does = size <= edition->size && memcmp(bytes, expected, size) == 0;

    free(expected);
    return does;
}

/* Whether the result of read_file() is the edition `first` or a later one. */
static bool is_edition(const struct document *document,
                       unsigned first,
                       const uint8_t *bytes,
                       int rc)
{
    for (unsigned i = first; i < document->n_editions; i++) {
        const struct edition *edition = &document->editions[i];

        if (edition->size == 0
                ? rc == -ENOENT
                : rc == (int)edition->size && begins_with(edition, bytes, rc)) {
            return true;
        }
    }
    return false;
}

/* Returns the size, or an error. `ret_bytes` has room for `size_max` + 1. */
static int read_file(struct program *program,
                     const char *path,
                     const struct library *library,
                     uint8_t *ret_bytes)
{
    int fd = sys_open(program, path, O_RDONLY, 0);
    int rc = fd;

    if (fd >= 0) {
        rc = sys_pread(program, fd, ret_bytes, library->size_max + 1, 0);
        (void)sys_close(program, fd);
    }
    return rc;
}

/* ------------------------------------------------------------------ writing */

/* Most documents are too large to be inline, and small enough to be promised.
 */
static size_t choose_size(struct episode *episode, size_t size_max)
{
    struct rng *rng = &episode->rng;

    if (rng_one_in(rng, 24)) {
        return (size_t)rng_scale(rng, (int64_t)size_max / 2, (int64_t)size_max);
    }
    return (size_t)rng_scale(rng, rng_one_in(rng, 6) ? 100 : 16 << 10,
                             128 << 10);
}

static const struct edition *add_edition(struct episode *episode,
                                         struct document *document,
                                         size_t size)
{
    struct edition *edition = &document->editions[document->n_editions++];

    assert(document->n_editions <= EDITIONS_MAX);
    edition->size = size;
    edition->rng.state = rng_next(&episode->rng);
    return edition;
}

static void write_draft(struct episode *episode,
                        const char *path,
                        const struct edition *edition)
{
    struct program *program = episode_writer(episode, 0);
    uint8_t *bytes = bytes_of(edition);
    int fd = MUST(episode,
                  sys_open(program, path, O_WRONLY | O_CREAT | O_EXCL, 0600));

    for (size_t at = 0; at < edition->size; at += STEP_SIZE) {
        MUST(episode, write_whole(program, fd, bytes + at,
                                  MIN(STEP_SIZE, edition->size - at), at));
    }
    MUST(episode, sys_close(program, fd));
    if (rng_one_in(&episode->rng, 2)) {
        MUST(episode, sys_utimens(program, path, nullptr));
        MUST(episode, sys_chmod(program, path, 0644));
    }
    free(bytes);
}

static const char *shelf_of(const struct episode *episode,
                            unsigned index,
                            unsigned number,
                            const char *below)
{
    return episode_path(episode, "shelf-%u.%u%s", index, number, below);
}

/* Apart from the link, these calls concern only the library's shard. */
static void shelve(struct episode *episode,
                   const char *draft,
                   unsigned index,
                   unsigned number)
{
    struct library *library = episode->state;
    struct program *program = episode_writer(episode, 0);
    const char *shelf = shelf_of(episode, index, number, "");
    const char *first = shelf_of(episode, index, number, "/new");
    const char *copy = shelf_of(episode, index, number, "/copy");
    bool is_kept = !rng_one_in(&episode->rng, 3);

    MUST(episode, sys_mkdir(program, shelf, 0700));
    MUST(episode, sys_link(program, draft, first));
    MUST(episode, sys_chmod(program, shelf, SHELF_MODE));
    MUST(episode, sys_rename(program, first, copy, 0));
    if (!is_kept) {
        MUST(episode, sys_unlink(program, copy));
        MUST(episode, sys_rmdir(program, shelf));
    }
    if (!episode->is_abandoned) {
        library->documents[index].editions[number].shelf =
            is_kept ? SHELF_KEPT : SHELF_REMOVED;
    }
}

/* Replace a document, or remove it. */
static void publish(struct episode *episode,
                    struct library *library,
                    unsigned index,
                    bool removes)
{
    struct document *document = &library->documents[index];
    unsigned number = document->n_editions;
    const char *path = episode_path(episode, "%u", index);
    struct program *program = episode_writer(episode, 0);
    size_t size = removes ? 0 : choose_size(episode, library->size_max);

    if (episode->is_abandoned) {
        return;
    }
    if (removes) {
        (void)add_edition(episode, document, size);
        MUST(episode, sys_unlink(program, path));
    } else {
        char *draft = sim_format("%s/%u.%u", library->drafts, index, number);
        bool is_staged = library->drafts != episode->path;

        write_draft(episode, draft, add_edition(episode, document, size));
        if (is_staged && rng_one_in(&episode->rng, 4)) {
            shelve(episode, draft, index, number);
        }
        MUST(episode, sys_rename(program, draft, path, 0));
        if (is_staged && rng_one_in(&episode->rng, 4)) {
            MUST(episode, sys_chmod(program, path, 0640));
        }
        free(draft);
    }
    if (!episode->is_abandoned) {
        document->accepted = number;
    }
}

static void sync_all(struct episode *episode, struct library *library)
{
    episode_sync(episode);
    for (unsigned i = 0; i < library->n_documents && !episode->is_abandoned;
         i++) {
        library->documents[i].durable = library->documents[i].accepted;
        library->is_stocked = true;
    }
}

/* A file that takes a free name may be incomplete after a crash, so a document
 * that has been removed stays so. */
static void replace_all(struct episode *episode, struct library *library)
{
    int64_t pause_ns = rng_scale(&episode->rng, 100, 200000) * MICROSECOND;

    for (unsigned i = 0; i < library->n_documents; i++) {
        const struct document *document = &library->documents[i];

        if (episode->is_abandoned ||
            document->editions[document->accepted].size == 0) {
            continue;
        }
        publish(episode, library, i, false);
        if (rng_one_in(&episode->rng, 6)) {
            publish(episode, library, i, rng_one_in(&episode->rng, 3));
        }
        thread_sleep(rng_scale(&episode->rng, MICROSECOND, pause_ns));
    }
}

/* ------------------------------------------------------------------ reading */

static void read_one(struct episode *episode, const struct library *library)
{
    unsigned index = (unsigned)rng_below(&episode->rng, library->n_documents);
    const struct document *document = &library->documents[index];
    unsigned first = document->durable;
    uint8_t *bytes = sim_alloc(library->size_max + 1);
    /* As a writer, it is excused if it loses its session and its open file. */
    int rc = read_file(episode_writer(episode, 1),
                       episode_path(episode, "%u", index), library, bytes);

    if (rc == -ENOENT || episode_check(episode, rc, SUCCESS, "read()") >= 0) {
        episode_claim(episode, is_edition(document, first, bytes, rc),
                      "no whole version", "document %u gives %d", index, rc);
    }
    free(bytes);
}

/* The second user's reads recall the leases in the midst of the work. */
static void use_library(struct episode *episode, unsigned user, void *context)
{
    struct library *library = context;

    if (user == 0) {
        replace_all(episode, library);
        return;
    }
    for (unsigned i = 0; i < 4 && !episode->is_abandoned; i++) {
        thread_sleep(rng_scale(&episode->rng, MILLISECOND, SECOND / 2));
        read_one(episode, library);
    }
}

/* Drafts and conflict files must be readable too. */
static void verify_others(const struct episode *episode,
                          struct program *program,
                          const char *directory,
                          uint8_t *bytes)
{
    const struct library *library = episode->state;
    struct sys_entry *entries;
    int n = sys_list(program, directory, &entries);

    for (int i = 0; i < n; i++) {
        char path[PATH_MAX];
        char *end;
        const struct document *document =
            &library->documents[strtoul(entries[i].name, &end, 10)];
        unsigned long number = *end == '.' ? strtoul(end + 1, &end, 10) : 0;
        int rc;

        if (S_ISDIR(entries[i].type) ||
            (library->is_stocked && strchr(entries[i].name, '.') == nullptr)) {
            continue;
        }
        (void)snprintf(path, sizeof path, "%s/%s", directory, entries[i].name);
        rc = read_file(program, path, library, bytes);
        if (rc < 0 || (*end == '\0' &&
                       !begins_with(&document->editions[number], bytes, rc))) {
            sim_fail("replace: damaged draft", "%s gives %d", path, rc);
        }
    }
    free(entries);
}

/* The mount has survived, so the shelves are as it has left them. */
static void verify_shelves(const struct episode *episode,
                           struct program *program,
                           unsigned index,
                           uint8_t *bytes)
{
    const struct library *library = episode->state;
    const struct document *document = &library->documents[index];

    for (unsigned i = 0; i < document->n_editions; i++) {
        const struct edition *edition = &document->editions[i];
        const char *shelf = shelf_of(episode, index, i, "");
        struct stat attr = { .st_mode = 0 };
        bool is_right = true;

        if (edition->shelf == SHELF_REMOVED) {
            is_right = sys_stat(program, shelf, &attr) == -ENOENT;
        } else if (edition->shelf == SHELF_KEPT) {
            is_right = sys_stat(program, shelf, &attr) == 0 &&
                       attr.st_mode == (S_IFDIR | SHELF_MODE) &&
                       read_file(program, shelf_of(episode, index, i, "/copy"),
                                 library, bytes) == (int)edition->size &&
                       begins_with(edition, bytes, edition->size);
        }
        if (!is_right) {
            sim_fail("replace: wrong shelf", "%s has mode %o", shelf,
                     attr.st_mode);
        }
    }
}

/* episode.verify */
static void verify(const struct episode *episode, struct program *program)
{
    const struct library *library = episode->state;
    const struct mount *writer = episode->users[0].mount;
    bool has_survived = writer->lost_ns < episode->began_ns &&
                        !contact_may_have_expired(writer, episode->began_ns);
    uint8_t *bytes = sim_alloc(library->size_max + 1);

    for (unsigned i = 0; i < library->n_documents && library->is_stocked; i++) {
        const struct document *document = &library->documents[i];
        const char *path = episode_path(episode, "%u", i);
        unsigned first = has_survived ? document->accepted : document->durable;
        int rc = read_file(program, path, library, bytes);

        if (!is_edition(document, first, bytes, rc)) {
            sim_fail(is_edition(document, 0, bytes, rc)
                         ? "replace: lost version"
                         : "replace: no whole version",
                     "%s gives %d, but needs edition %u or a later one", path,
                     rc, first);
        }
        if (has_survived) {
            verify_shelves(episode, program, i, bytes);
        }
    }
    verify_others(episode, program, episode->path, bytes);
    if (library->drafts != episode->path) {
        verify_others(episode, program, library->drafts, bytes);
    }
    free(bytes);
}

/* With the least cache_size, a file above 4 MiB makes its mount sync and free
 * its stripes while it is open. */
static void run_replace(struct episode *episode)
{
    struct library *library = sim_alloc(sizeof *library);
    struct rng *rng = &episode->rng;

    library->n_documents = (unsigned)rng_scale(rng, 6, DOCUMENTS_MAX);
    library->size_max = (size_t)choose_scale("features.replace_mib", 1, 6)
                        << 20;
    episode->state = library;
    episode->verify = verify;
    library->drafts = episode->path;
    if (choose_flag("features.replace_staged", 60)) {
        /* A subdirectory would stay in the shard of its leased parent. */
        library->drafts = sim_format("%s-staging", episode->path);
        MUST(episode,
             sys_mkdir(episode_writer(episode, 0), library->drafts, 0755));
    }
    for (unsigned i = 0; i < library->n_documents; i++) {
        publish(episode, library, i, false);
    }
    sync_all(episode, library);
    for (uint64_t n = 1 + rng_below(rng, PASSES_MAX); n > 0; n--) {
        if (rng_one_in(rng, 4)) {
            episode_share(episode, use_library, library);
        } else {
            replace_all(episode, library);
        }
        thread_sleep(rng_scale(rng, MILLISECOND, 2 * SECOND));
    }
    sync_all(episode, library);
}

const struct feature feature_replace = { "replace", 30, run_replace, nullptr };
