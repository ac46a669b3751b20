#include "storaged/block/block_index_dead.h"

#include <errno.h>

#include "storaged/block/block_index_internal.h"

/* Run a query for one range. Without a result, `*ret_range` is zeroed. */
static int find(struct block_index *index,
                enum index_statement which,
                uint64_t place,
                struct dead_range *ret_range)
{
    sqlite3_stmt *statement = index->statements[which];
    int step;

    index_bind_number(statement, 1, place);
    step = sqlite3_step(statement);
    *ret_range = (struct dead_range){ 0 };
    if (step == SQLITE_ROW) {
        ret_range->place = (uint64_t)sqlite3_column_int64(statement, 0);
        ret_range->size = (uint32_t)sqlite3_column_int64(statement, 1);
        ret_range->work = (unsigned)sqlite3_column_int64(statement, 2);
    }
    (void)sqlite3_reset(statement);
    return index_error(step);
}

static int change(struct block_index *index,
                  enum index_statement which,
                  uint64_t first,
                  uint64_t second)
{
    index_bind_number(index->statements[which], 1, first);
    index_bind_number(index->statements[which], 2, second);
    return index_run(index, which);
}

static int put(struct block_index *index, const struct dead_range *range)
{
    index_bind_number(index->statements[INDEX_DEAD_PUT], 3, range->work);
    return change(index, INDEX_DEAD_PUT, range->place, range->size);
}

int block_index_add_dead(struct block_index *index,
                         const struct dead_range *range)
{
    struct dead_range merged;
    struct dead_range next;
    int rc = find(index, INDEX_DEAD_BELOW, range->place, &merged);

    if (rc != 0) {
        return rc;
    }
    if (!dead_range_merge(&merged, range)) {
        merged = *range;
    }
    rc = find(index, INDEX_DEAD_BELOW, dead_range_end(range) + 1, &next);
    if (rc == 0 && dead_range_merge(&merged, &next)) {
        rc = change(index, INDEX_DEAD_REMOVE, next.place, next.place + 1);
    }
    return rc == 0 ? put(index, &merged) : rc;
}

int block_index_next_dead(struct block_index *index,
                          uint64_t from,
                          struct dead_range *ret_range)
{
    return find(index, INDEX_DEAD_NEXT, from, ret_range);
}

int block_index_last_dead(struct block_index *index,
                          uint64_t end,
                          struct dead_range *ret_range)
{
    return find(index, INDEX_DEAD_BELOW, end, ret_range);
}

int block_index_check_dead(struct block_index *index,
                           const struct dead_range *range)
{
    sqlite3_stmt *statement = index->statements[INDEX_BELOW];
    struct index_row live;
    int rc;

    if (range->size < RECORD_ALIGN ||
        range->size > SEGMENT_SIZE_MAX - place_offset(range->place)) {
        return -EBADMSG;
    }
    index_bind_number(statement, 1, dead_range_end(range));
    rc = index_run_row(statement, &live);
    if (rc == 0 &&
        live.place + record_size(live.length) / RECORD_ALIGN > range->place) {
        rc = -EBADMSG;
    }
    return rc;
}

int block_index_mark_erased(struct block_index *index,
                            const struct dead_range *range)
{
    return change(index, INDEX_DEAD_ERASED, range->place, range->size);
}

int block_index_forget_dead(struct block_index *index,
                            uint64_t from,
                            uint64_t end)
{
    struct dead_range range;
    int rc = find(index, INDEX_DEAD_BELOW, from, &range);

    if (rc == 0 && dead_range_end(&range) > from) {
        range.size = (uint32_t)(from - range.place) * RECORD_ALIGN;
        range.work = DEAD_PUNCH | DEAD_ZERO_HEAD | DEAD_ZERO_TAIL;
        rc = put(index, &range);
    }
    return rc == 0 ? change(index, INDEX_DEAD_REMOVE, from, end) : rc;
}
