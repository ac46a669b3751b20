/* Turns the records of an op into events, and leaves out the internal work of
 * commands. A temporary name counts as outside the tree, so an inode that a
 * command has built or parked there arrives as if it had been moved in. */
#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "cluster/meta/temporary_name.h"
#include "common/text/path.h"

#include "client/feed/feed_impl.h"

static int visit(struct feed_visitor *visitor, const struct feed_event *event)
{
    assert(visitor->rc == 0);
    assert((event->at.path == nullptr) == (event->kind == FEED_GAP));
    assert((event->from.path != nullptr) == (event->kind == FEED_MOVE));
    assert(!event->is_complete || event->kind == FEED_CREATE);
    assert(!event->is_moved || event->kind == FEED_CREATE ||
           event->kind == FEED_DELETE);
    if (event->kind != FEED_GAP || !visitor->has_gap) {
        visitor->rc = visitor->visit(visitor->context, event);
    }
    visitor->has_gap = event->kind == FEED_GAP;
    return visitor->rc;
}

static struct feed_name name_of(const Gabion__FeedRecord *record,
                                const char *path)
{
    return (struct feed_name){ .parent = path[0] != '\0' ? record->parent : 0,
                               .name = path_last_name(path),
                               .path = path };
}

static bool is_of_conversion(const Gabion__FeedRecord *record)
{
    return temporary_name_is_of(TEMPORARY_OF_CONVERT, record->name.data,
                                record->name.len);
}

/* As feed_paths_find(), but NULL also for a change that is no event. */
static int find_path(struct feed *feed,
                     struct feed_source source,
                     char **ret_path)
{
    const Gabion__FeedRecord *record = source.record;
    const bool is_entry = record->kind == GABION__RECORD_KIND__RECORD_ENTRY;
    const bool is_sealed = (record->flags & RECORD_IS_SEALED) != 0;
    int rc;

    *ret_path = nullptr;
    if (is_entry ? is_sealed || is_of_conversion(record)
                 : is_sealed && !feed->config.wants_internal) {
        return 0;
    }
    rc = feed_paths_find(feed, source, ret_path);
    if (*ret_path != nullptr && temporary_name_is_in(*ret_path)) {
        free(*ret_path);
        *ret_path = nullptr;
    }
    return rc;
}

static struct feed_event event_of(const struct feed *feed,
                                  struct feed_source source,
                                  const char *path)
{
    const Gabion__FeedRecord *record = source.record;

    return (struct feed_event){
        .type = record->type,
        .ino = record->ino,
        .at = name_of(record, path),
        .is_published = (record->flags & RECORD_IS_PUBLISHED) != 0,
        .is_of_command = record->is_of_command,
        .size = record->size,
        .annotation = record->annotation.data,
        .annotation_size = record->annotation.len,
        .time_ns = record->time_ns,
        .client = record->client,
        .host = feed_host(feed, record->client),
        .position = record->next,
        .shard = source.shard,
    };
}

static struct feed_event event_of_entry(const struct feed *feed,
                                        struct feed_source source,
                                        const char *path)
{
    const Gabion__FeedRecord *record = source.record;
    struct feed_event event = event_of(feed, source, path);

    assert(record->kind == GABION__RECORD_KIND__RECORD_ENTRY);
    event.is_moved = (record->flags & RECORD_IS_RENAMED) != 0;
    if (record->ino == 0) {
        event.kind = FEED_DELETE;
        event.ino = record->old_ino;
        event.type = record->old_type;
        event.is_internal = (record->flags & RECORD_IS_VACATED) != 0;
    } else {
        event.kind = FEED_CREATE;
        event.replaced = record->old_ino;
        event.replaced_type = record->old_type;
        event.is_complete = (record->flags & RECORD_IS_NEW) == 0;
        event.is_open = S_ISREG(record->type) && event.is_complete &&
                        ((record->flags & RECORD_IS_OPEN) != 0 ||
                         feed_is_open(feed, record->ino));
    }
    return event;
}

/* A directory that a command has put in the place of another has other entries,
 * and the removal of the old ones was no event. */
static bool refills_directory(const Gabion__FeedRecord *record)
{
    return record->ino != 0 && S_ISDIR(record->type) &&
           (record->flags & RECORD_IS_VACATED) != 0;
}

/* Of two entries, one that is removed comes first. */
static int visit_entries(const struct feed *feed,
                         const struct feed_source entries[2],
                         char *const paths[2],
                         size_t n,
                         struct feed_visitor *visitor)
{
    struct feed_event event;
    int rc = 0;

    assert(n < 2 || entries[0].record->ino == 0 || entries[1].record->ino != 0);
    if (n == 2 && paths[0] != nullptr && paths[1] != nullptr &&
        entries[0].record->ino == 0) {
        event = event_of_entry(feed, entries[1], paths[1]);
        event.kind = FEED_MOVE;
        event.from = name_of(entries[0].record, paths[0]);
        event.is_moved = false;
        event.is_complete = false;
        return visit(visitor, &event);
    }
    for (size_t i = 0; rc == 0 && i < n; i++) {
        if (paths[i] == nullptr) {
            continue;
        }
        event = event_of_entry(feed, entries[i], paths[i]);
        event.is_copy = n == 2 && event.replaced != 0 &&
                        is_of_conversion(entries[1 - i].record);
        if (!event.is_internal || feed->config.wants_internal) {
            rc = visit(visitor, &event);
        }
    }
    return rc;
}

/* A rename over the root removes it. */
static int visit_replaced_root(const struct feed *feed,
                               struct feed_source source,
                               struct feed_visitor *visitor)
{
    struct feed_event event = event_of(feed, source, "");

    event.kind = FEED_DELETE;
    event.ino = feed->config.root;
    return visit(visitor, &event);
}

static int emit_entries(struct feed *feed,
                        const struct feed_source *sources,
                        size_t n,
                        struct feed_visitor *visitor)
{
    struct feed_source entries[2];
    char *paths[2] = { nullptr, nullptr };
    bool is_wanted = false;
    size_t n_entries = 0;
    int rc = 0;

    for (size_t i = 0; i < n; i++) {
        feed_open_files_link(feed, sources[i].record);
    }
    for (size_t i = 0; i < n && n_entries < 2; i++) {
        if (sources[i].record->kind != GABION__RECORD_KIND__RECORD_ENTRY) {
            continue;
        }
        is_wanted = is_wanted || feed_wants(feed, sources[i].record);
        entries[n_entries++] = sources[i];
        if (sources[i].record->ino == 0) {
            entries[n_entries - 1] = entries[0];
            entries[0] = sources[i];
        }
    }
    if (is_wanted && n_entries == 2 && entries[0].record->ino == 0 &&
        entries[1].record->old_ino == feed->config.root) {
        return visit_replaced_root(feed, entries[1], visitor);
    }
    for (size_t i = 0; is_wanted && rc == 0 && i < n_entries; i++) {
        rc = find_path(feed, entries[i], &paths[i]);
    }
    if (is_wanted && rc == 0) {
        rc = visit_entries(feed, entries, paths, n_entries, visitor);
    }
    for (size_t i = 0; rc == 0 && i < n_entries; i++) {
        rc = paths[i] != nullptr && refills_directory(entries[i].record)
                 ? -ERANGE
                 : 0;
    }
    free(paths[0]);
    free(paths[1]);
    return rc;
}

static int emit_inode(struct feed *feed,
                      struct feed_source source,
                      struct feed_visitor *visitor)
{
    static const struct {
        uint32_t flag;
        enum feed_kind kind;
    } kinds[] = { { RECORD_HAS_DATA, FEED_MODIFY },
                  { RECORD_HAS_ATTR | RECORD_IS_SEALED, FEED_ATTRIB },
                  { RECORD_IS_CLOSED, FEED_CLOSE_WRITE } };
    char *path = nullptr;
    int rc =
        feed_wants(feed, source.record) ? find_path(feed, source, &path) : 0;

    for (size_t i = 0;
         rc == 0 && path != nullptr && i < sizeof kinds / sizeof *kinds; i++) {
        if ((source.record->flags & kinds[i].flag) != 0) {
            struct feed_event event = event_of(feed, source, path);

            event.kind = kinds[i].kind;
            event.is_internal = (source.record->flags & RECORD_IS_SEALED) != 0;
            rc = visit(visitor, &event);
        }
    }
    free(path);
    return rc;
}

int feed_emit(struct feed *feed,
              const struct feed_source *sources,
              size_t n,
              struct feed_visitor *visitor)
{
    static const struct feed_event gap = { .kind = FEED_GAP };
    int rc = -ERANGE;

    if (n > 0) {
        rc = sources->record->kind == GABION__RECORD_KIND__RECORD_INODE
                 ? emit_inode(feed, *sources, visitor)
                 : emit_entries(feed, sources, n, visitor);
    }
    return rc == -ERANGE && visitor->rc == 0 ? visit(visitor, &gap) : rc;
}
