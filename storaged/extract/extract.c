#include "storaged/extract/extract.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cluster/snapshot/snapshot_client.h"
#include "common/fd_io.h"
#include "common/terminal/path_print.h"
#include "storaged/extract/extract_keys.h"
#include "storaged/extract/tree_copy.h"
#include "storaged/meta/db/meta_db_internal.h"
#include "storaged/meta/snapshot/rows/catalog_table.h"
#include "storaged/state/data_dir.h"
#include "storaged/state/superblock.h"

/* Effectively unlimited, because all reads are local. */
constexpr int READ_TIMEOUT_MS = 3600000;

struct extract {
    const struct extract_options *options; /* borrowed */
    FILE *report;                          /* borrowed */
    struct errmsg *msg;                    /* borrowed */
    char *scratch; /* owned: a directory for copies of databases */
    struct shard_copies shards;
    size_t n_damaged; /* of them */
    int *locks; /* owned, n_locks: they keep daemons out of the directories */
    size_t n_locks;
    struct block_source **sources; /* owned, each too */
    size_t n_sources;
    struct source_io io;
    struct extract_keys keys;
    struct placement *placement; /* counted */
    struct progress progress;
    struct tree_copy copy;
};

/* ---------------------------------------------------------------- the target
 */

/* Open the target directory, and create a scratch directory in it for the
 * database copies, which may be large. */
static int open_target(struct extract *extract)
{
    const char *to = extract->options->to;
    int rc;

    if (mkdir(to, 0700) != 0 && errno != EEXIST) {
        rc = -errno;
        errmsg_set(extract->msg, "cannot create %s: %s", to, err_text(rc));
        return rc;
    }
    extract->copy.to = open(to, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (extract->copy.to < 0) {
        rc = -errno;
        errmsg_set(extract->msg, "%s: %s", to, err_text(rc));
        return rc;
    }
    if (!data_dir_is_empty(to)) {
        errmsg_set(extract->msg, "%s is not empty: specify a new directory",
                   to);
        return -ENOTEMPTY;
    }
    if (asprintf(&extract->scratch, "%s/.gabion-extract-XXXXXX", to) < 0) {
        extract->scratch = nullptr;
        return -ENOMEM;
    }
    if (mkdtemp(extract->scratch) == nullptr) {
        rc = -errno;
        errmsg_set(extract->msg, "%s: %s", to, err_text(rc));
        free(extract->scratch);
        extract->scratch = nullptr;
        return rc;
    }
    return 0;
}

/* --------------------------------------------------------------- the sources
 */

/* One data directory may have only metadata, or only blocks. */
static int add_blocks(struct extract *extract, const char *dir, size_t number)
{
    struct errmsg why = { "" };
    char *index;
    int rc;

    if (asprintf(&index, "%s/index-%zu.db", extract->scratch, number) < 0) {
        return -ENOMEM;
    }
    rc = block_source_open(dir, index, &extract->sources[extract->n_sources],
                           &why);
    free(index);
    if (rc == -ENOSPC || rc == -ENOMEM) {
        *extract->msg = why;
        return rc;
    }
    if (rc != 0) {
        (void)fprintf(extract->report, "%s\n", why.text);
        return 0;
    }
    (void)fprintf(extract->report, "%s: %" PRIu64 " blocks\n", dir,
                  block_source_count(extract->sources[extract->n_sources]));
    extract->n_sources++;
    return 0;
}

/* Keep daemons out, because concurrent changes would corrupt the result. */
static int lock_sources(struct extract *extract)
{
    const struct extract_options *options = extract->options;

    extract->locks = calloc(options->n_dirs, sizeof(int));
    if (extract->locks == nullptr) {
        return -ENOMEM;
    }
    for (size_t i = 0; i < options->n_dirs; i++) {
        int rc = superblock_lock_shared(options->dirs[i], &extract->locks[i],
                                        extract->msg);

        if (rc != 0) {
            return rc;
        }
        extract->n_locks++;
    }
    return 0;
}

static int open_sources(struct extract *extract)
{
    const struct extract_options *options = extract->options;
    int rc = 0;

    extract->sources = calloc(options->n_dirs, sizeof(void *));
    if (extract->sources == nullptr) {
        return -ENOMEM;
    }
    for (size_t i = 0; i < options->n_dirs && rc == 0; i++) {
        rc = shard_copies_add(&extract->shards, options->dirs[i],
                              extract->scratch, extract->msg);
        if (rc == 0) {
            rc = add_blocks(extract, options->dirs[i], i);
        }
    }
    if (rc == 0 && extract->shards.cluster == 0) {
        errmsg_set(extract->msg, "no metadata (DIR/meta/shard-*.db) found in "
                                 "any of the directories");
        return -ENOENT;
    }
    if (rc == 0) {
        rc = shard_copies_finish(&extract->shards);
    }
    return rc == 0 ? shard_copies_thaw(&extract->shards) : rc;
}

/* Report where a shard's metadata comes from, and count its inodes. */
static void describe_shard(struct extract *extract,
                           const struct shard_copy *shard)
{
    uint64_t n_inodes = shard->db->counters.n_inodes;

    (void)fprintf(extract->report,
                  "shard %" PRIu32 ": %" PRIu64
                  " inodes, from %s, term %" PRIu64 ", index %" PRIu64 "%s\n",
                  shard->id.shard, n_inodes, shard->dir, shard->term,
                  shard->index,
                  shard->is_damaged ? "; damaged: files may be missing" : "");
    extract->copy.n_inodes += n_inodes;
    extract->n_damaged += shard->is_damaged;
}

/* Whether `text` is the snapshot's DIR@NAME. */
static bool is_called(const Gabion__Snapshot *snapshot, const char *text)
{
    size_t length = strlen(snapshot->path);

    return strncmp(text, snapshot->path, length) == 0 && text[length] == '@' &&
           strcmp(&text[length + 1], snapshot->name) == 0;
}

/* Choose the newest snapshot of that name. Errors: -ENOENT, and all are listed
 */
static int choose_snapshot(struct extract *extract,
                           const Gabion__ListSnapshotsReply *list)
{
    for (size_t i = list->n_snapshot; i-- > 0;) {
        if (is_called(list->snapshot[i], extract->options->snapshot)) {
            extract->copy.data.snapshot = list->snapshot[i]->number;
            extract->copy.top = list->snapshot[i]->directory;
            return 0;
        }
    }
    for (size_t i = 0; i < list->n_snapshot; i++) {
        (void)fputs("snapshot ", extract->report);
        path_print(list->snapshot[i]->path, extract->report);
        (void)fputc('@', extract->report);
        path_print(list->snapshot[i]->name, extract->report);
        (void)fputc('\n', extract->report);
    }
    errmsg_set(extract->msg, "there is no snapshot %s",
               extract->options->snapshot);
    return -ENOENT;
}

static int find_snapshot(struct extract *extract)
{
    struct meta_db *db = extract->shards.shards[0].db;
    Gabion__ListSnapshotsReply *list = malloc(sizeof *list);
    int rc = db != nullptr ? 0 : -ENOENT;

    if (list == nullptr) {
        return -ENOMEM;
    }
    gabion__list_snapshots_reply__init(list);
    if (rc == 0 && meta_db_has_history(db)) {
        rc = catalog_table_read(&db->writer, false, 0, INT32_MAX, list);
    }
    if (rc == 0) {
        rc = choose_snapshot(extract, list);
    } else {
        errmsg_set(extract->msg,
                   "cannot read the list of snapshots from shard 0: %s",
                   err_text(rc));
    }
    snapshot_list_free(list);
    return rc;
}

static void describe_shards(struct extract *extract)
{
    for (size_t i = 0; i < SHARDS_MAX; i++) {
        if (extract->shards.shards[i].db != nullptr) {
            describe_shard(extract, &extract->shards.shards[i]);
        }
    }
}

/* ------------------------------------------------------------------- copying
 */

static int copy_tree(struct extract *extract)
{
    struct tree_copy *copy = &extract->copy;
    struct objio_config config = { .io = &extract->io.io,
                                   .timeout_ms = READ_TIMEOUT_MS,
                                   .keys = extract->keys.ring };
    int rc = source_io_placement(&extract->placement);

    source_io_init(&extract->io, extract->sources, extract->n_sources);
    config.placement = extract->placement;
    if (rc == 0) {
        rc = objio_new(&config, &copy->data.objio);
    }
    if (rc != 0) {
        return rc;
    }
    copy->data.io = &extract->io;
    copy->data.keys = extract->keys.ring;
    copy->data.buf = malloc(FILE_DATA_STEP);
    copy->shards = &extract->shards;
    copy->only = extract->options->only;
    copy->n_only = extract->options->n_only;
    copy->report = extract->report;
    copy->progress = &extract->progress;
    rc = copy->data.buf != nullptr ? tree_copy_run(copy) : -ENOMEM;
    progress_clear(&extract->progress);
    return rc;
}

static int run(struct extract *extract)
{
    int rc = lock_sources(extract);

    if (rc == 0) {
        rc = open_target(extract);
    }
    if (rc == 0) {
        rc = open_sources(extract);
    }
    if (rc == 0 && extract->options->keys != nullptr) {
        rc = extract_keys_open(&extract->keys, extract->options->keys,
                               &extract->shards, extract->msg);
    }
    if (rc != 0) {
        return rc;
    }
    describe_shards(extract);
    if (extract->options->snapshot != nullptr) {
        rc = find_snapshot(extract);
    }
    return rc == 0 ? copy_tree(extract) : rc;
}

/* Whether there are blocks but no files, which indicates that the metadata
 * predates the blocks. */
static bool is_older_than_blocks(const struct extract *extract)
{
    uint64_t n_blocks = 0;

    for (size_t i = 0; i < extract->n_sources; i++) {
        n_blocks += block_source_count(extract->sources[i]);
    }
    return n_blocks > 0 && extract->copy.n_files == 0 &&
           extract->options->n_only == 0 &&
           extract->options->snapshot == nullptr;
}

static void print_summary(const struct extract *extract)
{
    const struct tree_copy *copy = &extract->copy;

    (void)fprintf(extract->report,
                  "copied %" PRIu64 " files, %" PRIu64 " directories, %" PRIu64
                  " MiB\n",
                  copy->n_files, copy->n_directories, copy->bytes >> 20);
    if (is_older_than_blocks(extract)) {
        (void)fputs("found blocks but no files: the metadata is too old. Check "
                    "that all files\nof DIR/meta were copied, including those "
                    "that end in -wal and -redo.\n",
                    extract->report);
    }
    if (copy->n_incomplete + copy->n_missing > 0) {
        (void)fprintf(extract->report,
                      "%" PRIu64 " files are incomplete, %" PRIu64
                      " names are missing\n",
                      copy->n_incomplete, copy->n_missing);
    }
    if (copy->n_without_attrs > 0) {
        (void)fprintf(extract->report,
                      "%" PRIu64
                      " files lack their owner, mode, times, flags or extended "
                      "attributes:\nthe filesystem of %s rejected them\n",
                      copy->n_without_attrs, extract->options->to);
    }
    if (extract->shards.n_undecided > 0) {
        (void)fprintf(extract->report,
                      "%" PRIu64
                      " unfinished cross-shard operations were skipped\n",
                      extract->shards.n_undecided);
    }
}

static bool is_incomplete(const struct extract *extract)
{
    return extract->copy.n_incomplete > 0 || extract->copy.n_missing > 0 ||
           extract->copy.n_without_attrs > 0 || extract->n_damaged > 0 ||
           is_older_than_blocks(extract);
}

static void clean_up(struct extract *extract)
{
    tree_copy_close(&extract->copy);
    if (extract->copy.data.objio != nullptr) {
        objio_free(extract->copy.data.objio);
    }
    free(extract->copy.data.buf);
    extract_keys_close(&extract->keys);
    placement_unref(extract->placement);
    for (size_t i = 0; i < extract->n_sources; i++) {
        block_source_close(extract->sources[i]);
    }
    free(extract->sources);
    for (size_t i = 0; i < extract->n_locks; i++) {
        if (extract->locks[i] >= 0) {
            (void)close(extract->locks[i]);
        }
    }
    free(extract->locks);
    shard_copies_close(&extract->shards);
    if (extract->scratch != nullptr) {
        (void)rmdir(extract->scratch);
    }
    free(extract->scratch);
    if (extract->copy.to >= 0) {
        if (extract->copy.times[1].tv_sec != 0) {
            (void)futimens(extract->copy.to, extract->copy.times);
        }
        (void)local_inode_add_flags(extract->copy.to, extract->copy.root_flags);
        (void)close(extract->copy.to);
    }
}

enum extract_result extract_run(const struct extract_options *options,
                                FILE *report,
                                FILE *progress,
                                struct errmsg *msg)
{
    struct extract *extract = calloc(1, sizeof *extract);
    enum extract_result result;
    int rc;

    if (extract == nullptr) {
        errmsg_set(msg, "%s", err_text(-ENOMEM));
        return EXTRACT_FAILED;
    }
    extract->options = options;
    extract->report = report;
    extract->msg = msg;
    extract->copy.to = -1;
    progress_init(&extract->progress, progress);
    fd_raise_limit(UINT64_MAX); /* the copy has one for each directory level */
    rc = run(extract);
    if (rc == 0) {
        print_summary(extract);
    } else if (msg->text[0] == '\0') {
        errmsg_set(msg, "%s: %s", options->to, err_text(rc));
    }
    result = rc != 0                  ? EXTRACT_FAILED
             : is_incomplete(extract) ? EXTRACT_INCOMPLETE
                                      : EXTRACT_ALL;
    clean_up(extract);
    free(extract);
    return result;
}
