#include "client/bulk/changes.h"

#include <assert.h>
#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <sys/param.h>

#include "cluster/map/slot_set.h"
#include "common/array.h"
#include "common/bounds.h"
#include "common/thread/lock_guard.h"
#include "common/thread/parallel.h"
#include "proto/stubs.pb-c.h"
#include "proto/wire.h"

#include "client/meta/meta_client.h"

constexpr unsigned PAGE_ROWS = 1024;

struct fetch {
    struct meta_client *meta; /* borrowed */
    uint64_t older;
    uint64_t newer;
    Gabion__ChangeScope scope;
    struct slot_set slots[SHARDS_MAX];
    pthread_mutex_t lock;    /* guards `changes` */
    struct changes *changes; /* borrowed */
};

/* Takes over the page, even after an error. */
static int add_page(struct fetch *fetch, Gabion__ChangesReply *page)
{
    struct changes *changes = fetch->changes;
    int rc = 0;

    for (size_t i = 0; rc == 0 && i < page->n_entry; i++) {
        rc = validate_name(&page->entry[i]->name, nullptr) == 0 ? 0 : -EPROTO;
    }
    LOCK_GUARD(&fetch->lock);
    if (rc == 0) {
        rc = ARRAY_GROW(&changes->pages, changes->n_pages);
    }
    if (rc == 0) {
        changes->pages[changes->n_pages++] = page;
    } else {
        gabion__changes_reply__free_unpacked(page, nullptr);
    }
    return rc;
}

static int fetch_shard(void *context, size_t shard)
{
    struct fetch *fetch = context;
    Gabion__ChangesRequest request =
        CHANGES_REQUEST(.older = fetch->older, .newer = fetch->newer,
                        .scope = fetch->scope,
                        .slots = wire_bytes(&fetch->slots[shard],
                                            sizeof(struct slot_set)),
                        .limit = PAGE_ROWS);

    if (slot_set_next(&fetch->slots[shard], 0) == METADATA_SLOTS) {
        return 0;
    }
    do {
        Gabion__ChangesReply *page;
        int rc = call_changes(meta_to_shard(fetch->meta, (uint32_t)shard),
                              &request, &page);

        if (rc == 0) {
            rc = add_page(fetch, page);
        }
        if (rc != 0) {
            return rc;
        }
        request.cursor = page->next;
    } while (request.cursor != nullptr);
    return 0;
}

int changes_fetch(struct meta_client *meta,
                  uint64_t older,
                  uint64_t newer,
                  Gabion__ChangeScope scope,
                  struct changes *changes)
{
    int64_t deadline_ms = meta_client_deadline_ms(meta);
    int rc;

    assert(older < newer ||
           (older == newer && scope == GABION__CHANGE_SCOPE__SCOPE_ALL_LOCKS));
    do {
        uint64_t version = meta_client_slots_version(meta);
        struct fetch fetch = { .meta = meta,
                               .older = older,
                               .newer = newer,
                               .scope = scope,
                               .lock = PTHREAD_MUTEX_INITIALIZER,
                               .changes = changes };

        for (unsigned slot = 0; slot < METADATA_SLOTS; slot++) {
            slot_set_add(&fetch.slots[meta_client_slot_shard(meta, slot)],
                         slot);
        }
        rc = parallel_for(meta_client_n_shards(meta), fetch_shard, &fetch);
        if (rc != -ERR_SLOT_MOVED) {
            return rc;
        }
        changes_clear(changes);
        rc = meta_client_await_slots(meta, version, deadline_ms);
    } while (rc == 0);
    return rc;
}

void changes_clear(struct changes *changes)
{
    for (size_t i = 0; i < changes->n_pages; i++) {
        gabion__changes_reply__free_unpacked(changes->pages[i], nullptr);
    }
    free(changes->pages);
    *changes = (struct changes){ 0 };
}

/* The page begins at `offset`. */
static int visit_page(const Gabion__ChangedRangesReply *page,
                      uint64_t offset,
                      changes_range_cb *visit,
                      void *context)
{
    uint64_t end = page->next != 0 ? MIN(page->next, INT64_MAX) : INT64_MAX;
    int rc = end > offset ? 0 : -EPROTO;

    for (size_t i = 0; rc == 0 && i < page->n_range; i++) {
        const Gabion__ChangedRange *range = page->range[i];

        if (range->offset < offset || range->length == 0 ||
            !bounds_contain(end, range->offset, range->length)) {
            return -EPROTO;
        }
        offset = range->offset + range->length;
        rc = visit(context, range);
    }
    return rc;
}

int changes_visit_ranges(struct meta_client *meta,
                         struct changes_file file,
                         changes_range_cb *visit,
                         void *context)
{
    Gabion__ChangedRangesRequest request =
        CHANGED_RANGES_REQUEST(.older = file.older, .newer = file.newer,
                               .ino = file.ino, .limit = INSPECT_EXTENTS_MAX);
    int rc;

    do {
        Gabion__ChangedRangesReply *page;

        rc = call_changed_ranges(meta_to_inode(meta, request.ino), &request,
                                 &page);
        if (rc == 0) {
            rc = visit_page(page, request.offset, visit, context);
            request.offset = page->next;
            gabion__changed_ranges_reply__free_unpacked(page, nullptr);
        }
    } while (rc == 0 && request.offset != 0);
    return rc;
}
