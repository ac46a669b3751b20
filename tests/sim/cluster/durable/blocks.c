/* The promises about blocks, from a put to the erasure of the last copy.
 *
 * Each check asks whether a record *was* kept. A disk may be destroyed right
 * after a sync, and the writer cannot know. That is a loss for repair and the
 * audit, but no broken promise, so faults need no excuses here. */
#include <inttypes.h>
#include <stdlib.h>

#include "tests/sim/cluster/durable/kept_db.h"
#include "tests/sim/cluster/durable/records.h"
#include "tests/sim/cluster/durable/rules.h"
#include "tests/sim/cluster/run/report.h"

/* A deletion that found the disk full has ended within this time. */
constexpr int64_t FULL_NS = 60 * SECOND;

[[noreturn]] static void fail(const char *check,
                              struct block_name name,
                              const char *problem)
{
    char *places = sim_format("%s", "");

    for (struct stored_record *r = records_block(name)->copies; r != nullptr;
         r = r->next_copy) {
        char *longer = sim_format("%s; %s at %u is %s%s", places,
                                  vnode_path(r->segment->file), r->offset,
                                  record_was_kept(r) ? "kept" : "not kept",
                                  r->is_erased ? " and erased" : "");

        free(places);
        places = longer;
    }
    sim_fail(
        check, "block %u of stripe %u of %016" PRIx64 "-%016" PRIx64 " %s%s",
        name.index, name.stripe, name.session, name.serial, problem, places);
}

/* ------------------------------------------------------- the replies of nodes
 */

static struct vnode *find(const char *path)
{
    struct place place;

    return vnode_resolve(files_root(process_self()->machine), path, true,
                         &place) == 0
               ? place.vnode
               : nullptr;
}

/* A writer trusts a sync for the blocks that a restarted node still has. */
struct store *promise_open_store(const char *dir, const char *index_path)
{
    char *segments = sim_format("%s/segments", dir);
    struct store *store = records_store(find(segments));

    store->index = find(index_path);
    store->opened = promise_mark();
    for (struct stored_record *r = records_unkept(store); r != nullptr;
         r = r->next_unkept) {
        r->is_erased = !record_is_readable(r) && !record_has_kept_bytes(r);
        r->acknowledged = r->type == STORED_BLOCK ? r->written : 0;
        r->writer = nullptr;
    }
    free(segments);
    return store;
}

void promise_note_put(struct store *store, struct block_name name)
{
    struct stored_record *record = records_block(name)->copies;

    while (record != nullptr && record->segment->store != store) {
        record = record->next_copy;
    }
    if (record != nullptr && record->acknowledged == 0) {
        record->acknowledged = promise_mark();
    }
}

/* The store may have deleted the block since, or be moving it. */
void promise_held(struct store *store,
                  struct block_name name,
                  const char *check)
{
    bool is_at_risk = false;

    for (struct stored_record *r = records_block(name)->copies; r != nullptr;
         r = r->next_copy) {
        if (r->segment->store == store && !r->is_erased) {
            if (record_was_kept(r)) {
                return;
            }
            is_at_risk |= record_deletion(r) == DELETION_NONE;
        }
    }
    if (is_at_risk) {
        fail(check, name,
             sim_format("is not kept on %s", process_self()->name));
    }
}

void promise_synced(struct store *store, uint64_t mark)
{
    report_count("durable.syncs");
    for (const struct stored_record *r = records_unkept(store); r != nullptr;
         r = r->next_unkept) {
        if (r->acknowledged != 0 && r->acknowledged < mark) {
            promise_held(store, r->name, "not durable: synced block");
        }
    }
}

void promise_deleted(struct store *store)
{
    for (const struct stored_record *r = records_unkept(store); r != nullptr;
         r = r->next_unkept) {
        if (r->type != STORED_BLOCK && r->writer == thread_self() &&
            record_is_readable(r)) {
            sim_fail("not durable: deletion", "the record at %u of %s",
                     r->offset, vnode_path(r->segment->file));
        }
    }
}

/* ------------------------------------------------------ the records of shards
 */

/* `store` may be NULL. */
static bool was_kept_outside(const struct store *store, struct block_name name)
{
    for (struct stored_record *r = records_block(name)->copies; r != nullptr;
         r = r->next_copy) {
        if (r->segment->store != store && record_was_kept(r)) {
            return true;
        }
    }
    return false;
}

static void check_stripes(const struct stored_block *object,
                          uint32_t k,
                          uint32_t missing,
                          const char *check)
{
    struct block_name name = object->name;

    for (name.stripe = 0; name.stripe < object->n_stripes; name.stripe++) {
        uint32_t n_left = object->width;

        for (name.index = 0; name.index < object->width; name.index++) {
            if (!was_kept_outside(nullptr, name) &&
                (--n_left < k || (missing >> name.index & 1) == 0)) {
                fail(check, name, "has never been kept");
            }
        }
    }
}

void promise_committed(struct block_name object,
                       uint32_t n_stripes,
                       uint32_t k,
                       uint32_t m,
                       uint32_t missing)
{
    struct stored_block *known = records_block(object);

    if (known->width == 0) {
        report_count("durable.commits");
        known->n_stripes = n_stripes;
        known->width = k + m;
        check_stripes(known, k, missing, "not durable: committed object");
    }
}

void promise_repaired(struct block_name object)
{
    report_count("durable.repairs");
    check_stripes(records_block(object), 0, 0, "not durable: repaired object");
}

/* --------------------------------------------------------- giving up a copy */

void promise_surplus(const struct store *store, struct block_name name)
{
    report_count("durable.surplus");
    if (!was_kept_outside(store, name)) {
        fail("not durable: moved block", name, "is deleted as surplus");
    }
}

/* Whether its store has other copies of the block, of which none is kept. */
static bool awaits_successor(const struct stored_record *old)
{
    bool has_unkept = false;

    for (struct stored_record *r = records_block(old->name)->copies;
         r != nullptr; r = r->next_copy) {
        if (r != old && r->segment->store == old->segment->store &&
            (r->written > old->written || !r->is_erased)) {
            if (record_was_kept(r)) {
                return false;
            }
            has_unkept |= record_is_readable(r);
        }
    }
    return has_unkept;
}

/* On a full disk, a node deletes blocks without a record. */
static bool was_full(const struct stored_segment *segment)
{
    int64_t refused_ns = segment->file->volume->disk->refused_ns;

    return refused_ns != 0 && now_ns() < refused_ns + FULL_NS;
}

static bool is_kept_block(struct stored_record *record,
                          uint64_t from,
                          uint64_t end)
{
    return record->type == STORED_BLOCK && record_overlaps(record, from, end) &&
           record_was_kept(record);
}

/* A damaged copy may be given up at any time. */
void promise_superseded(const struct store *store,
                        uint64_t segment,
                        uint32_t from,
                        uint32_t end)
{
    const struct stored_segment *found = records_segment(store, segment);

    if (found == nullptr) {
        return;
    }
    for (struct stored_record *r = found->records; r != nullptr;
         r = r->next_in_segment) {
        if (record_overlaps(r, from, end)) {
            r->superseded = promise_mark();
        }
        if (is_kept_block(r, from, end) && awaits_successor(r) &&
            !was_full(found) && !found->file->was_damaged &&
            record_deletion(r) == DELETION_NONE) {
            fail("not durable: moved block", r->name,
                 "loses its old place in the index");
        }
    }
}

/* A crash may take the record of a deletion, and leave it in the index. */
static bool may_be_erased(const struct stored_record *old)
{
    if (record_deletion(old) == DELETION_KEPT ||
        (old->superseded != 0 &&
         old->superseded < old->segment->store->opened)) {
        return true;
    }
    for (struct stored_record *r = records_block(old->name)->copies;
         r != nullptr; r = r->next_copy) {
        if (r != old && r->segment->store == old->segment->store &&
            record_was_kept(r)) {
            return true;
        }
    }
    return false;
}

void segment_check_erasure(struct vnode *file, uint64_t from, uint64_t end)
{
    if (was_full(file->segment) || file->was_damaged) {
        return; /* a scan after damage may have left blocks out of the index */
    }
    report_count("durable.erasures");
    for (struct stored_record *r = file->segment->records; r != nullptr;
         r = r->next_in_segment) {
        if (is_kept_block(r, from, end) && !may_be_erased(r)) {
            fail("not durable: erased block", r->name,
                 sim_format("is erased at %u of %s, but neither its deletion "
                            "nor another copy is kept",
                            r->offset, vnode_path(file)));
        }
    }
}

void promise_erased(const struct store *store,
                    uint64_t segment,
                    uint32_t from,
                    uint32_t end)
{
    const struct stored_segment *found = records_segment(store, segment);

    if (found != nullptr && found->file->n_errors == 0 &&
        !kept_is_current(found->file, from, end)) {
        sim_fail("not durable: erasure", "of the bytes %u to %u of %s", from,
                 end, vnode_path(found->file));
    }
}

/* A node that starts with such an index reports the blocks as lost. */
void segment_check_unlink(struct vnode *file)
{
    struct vnode *index = file->segment->store->index;
    char *query;

    segment_check_erasure(file, 0, UINT64_MAX);
    if (index == nullptr || index->n_links == 0 || kept_db_was_damaged(index) ||
        kept_db_has_failed(index)) {
        return;
    }
    query = sim_format("SELECT n_live FROM segment WHERE number = %" PRIu64,
                       file->segment->number);
    if (kept_db_number(kept_db_of(index), query) > 0) {
        sim_fail("not durable: index",
                 "it keeps blocks of %s, which is removed", vnode_path(file));
    }
    free(query);
}
