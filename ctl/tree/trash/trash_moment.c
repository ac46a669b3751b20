#include "ctl/tree/trash/trash_moment.h"

#include <stdlib.h>
#include <sys/param.h>
#include <sys/stat.h>

#include "cluster/meta/trash_key.h"
#include "cluster/meta/trash_series.h"
#include "common/database_name.h"
#include "common/sorted.h"
#include "common/text/path.h"

constexpr uint64_t SECOND_NS = 1000000000;

/* A longer pause between two series ends a removal. Without series, an election
 * in the middle of one command must fit into it. */
constexpr uint64_t PAUSE_NS = 2 * SECOND_NS;
constexpr uint64_t BLIND_PAUSE_NS = 10 * SECOND_NS;

/* A file that was written this recently may have been in use. */
constexpr uint64_t IN_USE_NS = 60 * SECOND_NS;

#define S3_RESERVED "/.gabion-s3"
#define S3_HISTORY  S3_RESERVED "/versions/"

/* Clients choose all times, so their differences may overflow. */
static bool is_within(int64_t from_ns, int64_t to_ns, uint64_t limit_ns)
{
    return to_ns <= from_ns || (uint64_t)to_ns - (uint64_t)from_ns <= limit_ns;
}

static bool is_directory(const struct trash_candidate *candidate)
{
    return S_ISDIR(candidate->entry->attr->mode);
}

int64_t trash_began_ns(const Gabion__TrashEntry *entry)
{
    return entry->series_ns != 0
               ? MIN(trash_series_began_ns(entry->series_ns), entry->removed_ns)
               : entry->removed_ns;
}

int64_t trash_earliest_ns(const Gabion__Attr *attr)
{
    return MIN(attr->atime_ns, MIN(attr->mtime_ns, attr->ctime_ns));
}

/* ------------------------------------------------------------------- paths */

static bool ends_with(const char *path, const char *suffix)
{
    size_t length = strlen(path);

    return length > strlen(suffix) &&
           strcmp(path + length - strlen(suffix), suffix) == 0;
}

const char *trash_database_path(struct arena *arena, const char *path)
{
    const char *name = path_last_name(path);
    const struct database_name file = database_name_parse(name);

    if (!database_name_is_sqlite(file.role)) {
        return nullptr;
    }
    return arena_copy(arena, path, (size_t)(name - path) + file.stem_length);
}

/* The newest candidate whose path is the first `length` bytes, or NULL. */
static struct trash_candidate *find(const struct trash_tree *tree,
                                    const char *path,
                                    size_t length)
{
    struct trash_candidate *found = nullptr;

    for (size_t low = 0, high = tree->n; low < high;) {
        size_t middle = low + (high - low) / 2;
        struct trash_candidate *candidate = &tree->candidates[middle];
        int order = strncmp(candidate->path, path, length);

        if (order == 0 && candidate->path[length] == '\0') {
            found = candidate;
        }
        if (order < 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return found;
}

/* The next candidate of the same path, or NULL. */
static struct trash_candidate *older(const struct trash_tree *tree,
                                     struct trash_candidate *candidate)
{
    return candidate + 1 < tree->candidates + tree->n &&
                   strcmp(candidate[1].path, candidate->path) == 0
               ? candidate + 1
               : nullptr;
}

static bool is_newest(const struct trash_tree *tree,
                      const struct trash_candidate *candidate)
{
    return candidate == tree->candidates ||
           strcmp(candidate[-1].path, candidate->path) != 0;
}

/* The removed directory that contained the candidate, or NULL. */
static struct trash_candidate *find_parent(const struct trash_tree *tree,
                                           const struct trash_candidate *child)
{
    struct trash_candidate *parent = find(
        tree, child->path, (size_t)(strrchr(child->path, '/') - child->path));

    while (parent != nullptr &&
           parent->entry->ino != trash_key_parent(&child->entry->key)) {
        parent = older(tree, parent);
    }
    return parent;
}

static struct trash_candidate *find_database(const struct trash_tree *tree,
                                             const char *journal)
{
    const char *path = trash_database_path(tree->arena, journal);
    struct trash_candidate *found =
        path != nullptr ? find(tree, path, strlen(path)) : nullptr;

    return found != nullptr && !is_directory(found) ? found : nullptr;
}

/* ------------------------------------------------------------------- roles */

static int compare_times(const struct trash_candidate *a,
                         const struct trash_candidate *b)
{
    return (a->entry->removed_ns < b->entry->removed_ns) -
           (a->entry->removed_ns > b->entry->removed_ns);
}

DEFINE_ORDER(by_path,
             struct trash_candidate,
             c,
             c->path,
             DESCENDING(c->entry->removed_ns));

static enum trash_role role_of(const struct trash_tree *tree,
                               const struct trash_candidate *candidate)
{
    const Gabion__Attr *attr = candidate->entry->attr;

    if (is_directory(candidate)) {
        return strstr(candidate->path, S3_RESERVED) != nullptr
                   ? TRASH_PARENT
                   : candidate->role;
    }
    if (attr->has_annotation || strcmp(candidate->path, tree->top) == 0) {
        return TRASH_PLAIN;
    }
    if (candidate->has_live_database ||
        find_database(tree, candidate->path) != nullptr) {
        return TRASH_JOURNAL;
    }
    return ends_with(candidate->path, ".lock") &&
                   is_within(attr->mtime_ns, candidate->entry->removed_ns,
                             IN_USE_NS)
               ? TRASH_LOCK
               : TRASH_PLAIN;
}

void trash_moment_prepare(struct trash_tree *tree)
{
    SORT(tree->candidates, tree->n, by_path);
    for (size_t i = 0; i < tree->n; i++) {
        tree->candidates[i].role = role_of(tree, &tree->candidates[i]);
    }
}

/* ---------------------------------------------------------------- removals */

/* Besides the hashes in series, there are these two programs. */
constexpr int PROGRAM_UNKNOWN = -1;
constexpr int PROGRAM_GATEWAY = -2;

/* It grows from its last entry into the past. */
struct removal {
    struct trash_period period;
    int64_t written_ns;    /* the latest write to one of its files */
    int64_t top_series_ns; /* the series that removed the top; 0: none */
    int64_t program;       /* that has removed its files */
    bool is_recursive;     /* that series has also removed a file */
    bool has_series;
    bool has_vacancy;
    bool has_files;
};

/* Deleting the latest version of an S3 key puts the one before at its path. */
static bool uncovers(const Gabion__TrashEntry *entry,
                     const Gabion__TrashEntry *next)
{
    return entry->series_ns == 0 && next->series_ns == 0 &&
           next->attr->has_annotation &&
           next->attr->mtime_ns < entry->attr->mtime_ns &&
           is_within(entry->removed_ns, next->removed_ns, BLIND_PAUSE_NS);
}

/* Whether the removal has a later file of the same path. */
static bool is_superseded(const struct trash_tree *tree,
                          const struct removal *removal,
                          const struct trash_candidate *candidate)
{
    return !is_newest(tree, candidate) &&
           candidate[-1].entry->removed_ns <= removal->period.last_ns &&
           !(is_directory(candidate) && is_directory(candidate - 1)) &&
           !uncovers(candidate->entry, candidate[-1].entry);
}

/* A rename over a file has no series either, but leaves the name taken. */
static int64_t program_of(const struct trash_candidate *candidate)
{
    int64_t series = candidate->entry->series_ns;

    if (trash_series_has_program(series)) {
        return series & TRASH_SERIES_PROGRAM;
    }
    return series == 0 && !candidate->is_taken ? PROGRAM_GATEWAY
                                               : PROGRAM_UNKNOWN;
}

/* Removing only directories completes the work of the program that has emptied
 * them, as when `rmdir` follows `rm`. */
static bool is_of_other_program(const struct trash_tree *tree,
                                const struct removal *removal,
                                const struct trash_candidate *candidate)
{
    int64_t program = program_of(candidate);
    const struct trash_candidate *parent;

    if (program == removal->program || program == PROGRAM_UNKNOWN ||
        removal->program == PROGRAM_UNKNOWN) {
        return false;
    }
    parent = find_parent(tree, candidate);
    return removal->has_files || parent == nullptr ||
           parent->entry->removed_ns > removal->period.last_ns;
}

static bool belongs(const struct trash_tree *tree,
                    const struct removal *removal,
                    const struct trash_candidate *candidate)
{
    const Gabion__TrashEntry *entry = candidate->entry;
    bool has_series = removal->has_series || entry->series_ns != 0;

    if (entry->removed_ns >= removal->period.first_ns) {
        return true;
    }
    return !removal->is_recursive && entry->removed_ns > removal->written_ns &&
           !is_superseded(tree, removal, candidate) &&
           !is_of_other_program(tree, removal, candidate) &&
           is_within(entry->removed_ns, removal->period.first_ns,
                     has_series ? PAUSE_NS : BLIND_PAUSE_NS);
}

static void extend(const struct trash_tree *tree,
                   struct removal *removal,
                   const struct trash_candidate *candidate)
{
    const Gabion__TrashEntry *entry = candidate->entry;

    removal->has_vacancy |= !candidate->is_taken;
    /* What another program has removed meanwhile existed before the removal,
     * and returns. Its earlier work does not. */
    if (is_of_other_program(tree, removal, candidate)) {
        return;
    }
    if (program_of(candidate) != PROGRAM_UNKNOWN) {
        removal->program = program_of(candidate);
    }
    removal->period.first_ns =
        MIN(removal->period.first_ns, trash_began_ns(entry));
    removal->period.last_ns = MAX(removal->period.last_ns, entry->removed_ns);
    removal->has_series |= entry->series_ns != 0;
    if (is_directory(candidate)) {
        if (strcmp(candidate->path, tree->top) == 0) {
            removal->top_series_ns = entry->series_ns;
        }
        return;
    }
    removal->has_files = true;
    removal->is_recursive |=
        entry->series_ns != 0 && entry->series_ns == removal->top_series_ns;
    if (entry->attr->mtime_ns <= entry->removed_ns) {
        removal->written_ns = MAX(removal->written_ns, entry->attr->mtime_ns);
    }
}

static int compare_indexes(const void *a, const void *b, void *context)
{
    const struct trash_candidate *candidates = context;

    return compare_times(&candidates[*(const size_t *)a],
                         &candidates[*(const size_t *)b]);
}

bool trash_moment_find(const struct trash_tree *tree,
                       struct trash_period *ret_period)
{
    static const struct removal empty = { .period = { INT64_MAX, INT64_MIN },
                                          .written_ns = INT64_MIN,
                                          .program = PROGRAM_UNKNOWN };
    size_t *order = ARENA_NEW(tree->arena, size_t, tree->n + 1);
    struct removal removal = empty;
    size_t n = 0;

    for (size_t i = 0; i < tree->n; i++) {
        if (tree->candidates[i].role == TRASH_PLAIN) {
            order[n++] = i;
        }
    }
    qsort_r(order, n, sizeof *order, compare_indexes, tree->candidates);
    *ret_period = empty.period;
    for (size_t i = 0; i < n && !removal.has_vacancy;) {
        bool is_latest = i == 0;

        removal = empty;
        do {
            extend(tree, &removal, &tree->candidates[order[i++]]);
        } while (i < n && belongs(tree, &removal, &tree->candidates[order[i]]));
        if (is_latest || removal.has_vacancy) {
            *ret_period = removal.period;
        }
    }
    return removal.has_vacancy;
}

/* ---------------------------------------------------------------- choosing */

/* SQLite commits by removing its rollback journal, so one that went before a
 * database in use would undo that commit. A log can safely be replayed twice,
 * unless the database has changed since. */
static bool is_journal_of(const struct trash_candidate *journal,
                          const Gabion__TrashEntry *database,
                          struct trash_period period)
{
    const Gabion__TrashEntry *entry = journal->entry;
    int64_t written_ns = MAX(entry->attr->mtime_ns, database->attr->mtime_ns);

    if (entry->removed_ns >= database->removed_ns) {
        return trash_earliest_ns(entry->attr) <= database->removed_ns;
    }
    if (!is_within(written_ns, entry->removed_ns, IN_USE_NS)) {
        return is_within(entry->removed_ns, period.first_ns, PAUSE_NS);
    }
    return database_name_parse(path_last_name(journal->path)).role !=
               DATABASE_SQLITE_JOURNAL &&
           entry->removed_ns >= MAX(period.first_ns, database->attr->mtime_ns);
}

static bool has_existed(const struct trash_candidate *candidate,
                        const struct trash_candidate *database,
                        struct trash_period period)
{
    const Gabion__TrashEntry *entry = candidate->entry;

    switch (candidate->role) {
    case TRASH_PLAIN:
        return entry->removed_ns >= period.first_ns &&
               entry->removed_ns <= period.last_ns;
    case TRASH_LOCK:
        return entry->removed_ns >= period.first_ns &&
               trash_began_ns(entry) <= period.last_ns &&
               trash_earliest_ns(entry->attr) <= period.first_ns;
    case TRASH_JOURNAL:
        return database != nullptr &&
               is_journal_of(candidate, database->entry, period);
    default:
        return false;
    }
}

/* A database sorts before its journal, and so has its verdict. */
static void choose_for_path(const struct trash_tree *tree,
                            struct trash_candidate *newest,
                            struct trash_period period)
{
    struct trash_candidate *database = find_database(tree, newest->path);
    struct trash_candidate *chosen = nullptr;

    while (database != nullptr && database->verdict != TRASH_RETURNS) {
        database = older(tree, database);
    }
    for (struct trash_candidate *next = newest; next != nullptr;
         next = older(tree, next)) {
        if (!has_existed(next, database, period)) {
            continue;
        }
        if (chosen != nullptr && !uncovers(next->entry, chosen->entry)) {
            break;
        }
        chosen = next;
    }
    if (chosen != nullptr) {
        chosen->verdict = TRASH_RETURNS;
        chosen->database = database != nullptr ? database->entry->ino : 0;
    }
}

/* A version that a delete marker covered is at its key's path for a moment
 * while the key is purged. The names in the history have the key, a space and a
 * position, and sort the newest first (client/annotation/history_name.h). */
static void drop_noncurrent(const struct trash_tree *tree)
{
    uint64_t *covered = ARENA_NEW(tree->arena, uint64_t, tree->n + 1);
    const char *previous = "";
    size_t n = 0;

    for (size_t i = 0; i < tree->n; i++) {
        const struct trash_candidate *version = &tree->candidates[i];
        const char *history = strstr(version->path, S3_HISTORY);
        const char *space = history != nullptr ? strchr(history, ' ') : nullptr;

        if (space != nullptr && version->verdict == TRASH_RETURNS) {
            if (strncmp(previous, version->path,
                        (size_t)(space - version->path) + 1) == 0) {
                covered[n++] = version->entry->ino;
            }
            previous = version->path;
        }
    }
    SORT(covered, n, by_u64);
    for (size_t i = 0; i < tree->n; i++) {
        struct trash_candidate *file = &tree->candidates[i];

        if (file->entry->series_ns == 0 &&
            strstr(file->path, S3_HISTORY) == nullptr &&
            SEARCH(covered, n, by_u64, file->entry->ino) != nullptr) {
            file->verdict = TRASH_OBSOLETE;
        }
    }
}

static void choose_parent(const struct trash_tree *tree,
                          const struct trash_candidate *child)
{
    struct trash_candidate *parent = find_parent(tree, child);

    if (parent != nullptr) {
        assert(parent < child);
        parent->verdict = TRASH_RETURNS;
    }
}

void trash_moment_choose(struct trash_tree *tree, struct trash_period period)
{
    for (size_t i = 0; i < tree->n; i++) {
        if (is_newest(tree, &tree->candidates[i])) {
            choose_for_path(tree, &tree->candidates[i], period);
        }
    }
    drop_noncurrent(tree);
    for (size_t i = tree->n; i-- > 0;) {
        if (tree->candidates[i].verdict == TRASH_RETURNS) {
            choose_parent(tree, &tree->candidates[i]);
        }
    }
}
