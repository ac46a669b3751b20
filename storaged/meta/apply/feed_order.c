#include "storaged/meta/apply/feed_order.h"

#include <assert.h>
#include <errno.h>

#include "cluster/meta/feed_record.h"
#include "proto/wire.h"

/* Of a transaction, only the RECORD_LINK is certain to be in this shard. */
static bool changes_names(const Gabion__FeedRecord *record, uint64_t ino)
{
    return (record->ino == ino || record->old_ino == ino) &&
           record->kind == ((record->tie & RECORD_TIE_IS_SHARED) != 0
                                ? GABION__RECORD_KIND__RECORD_LINK
                                : GABION__RECORD_KIND__RECORD_ENTRY);
}

/* Whatever the clock shows, a commit follows the file's first name and its
 * earlier data. The RECORD_LINK of a rename does not show which of several
 * names is new. */
static bool may_precede(const Gabion__FeedRecord *commit,
                        size_t n_names,
                        const Gabion__FeedRecord *other)
{
    const bool is_renamed = (other->flags & RECORD_IS_RENAMED) != 0;

    if (other->client != commit->client || other->time_ns <= commit->time_ns) {
        return false;
    }
    if (!changes_names(other, commit->ino)) {
        return other->ino != commit->ino ||
               (other->flags & RECORD_HAS_DATA) == 0;
    }
    if (other->kind == GABION__RECORD_KIND__RECORD_LINK) {
        return is_renamed
                   ? n_names == 1
                   : other->ino != 0 && other->parent != 0 && n_names > 1;
    }
    return is_renamed || other->ino == 0 || n_names > 1;
}

/* The start of the op whose records end at `end`, if the commit may precede it;
 * otherwise `end`. */
static size_t pass_op(const Gabion__FeedRow *row, size_t first, size_t end)
{
    size_t start = end;

    while (start > 0 && (start == end || (row->record[start]->tie != 0 &&
                                          row->record[start]->tie ==
                                              row->record[start - 1]->tie))) {
        if (!may_precede(row->record[first], row->n_record - first,
                         row->record[--start])) {
            return end;
        }
    }
    return start;
}

static void move_back(Gabion__FeedRow *row, size_t from, size_t to)
{
    Gabion__FeedRecord *record = row->record[from];

    assert(to <= from && from < row->n_record);
    for (size_t i = from; i > to; i--) {
        row->record[i] = row->record[i - 1];
    }
    row->record[to] = record;
}

static int add_name(Gabion__FeedRow *row,
                    size_t first,
                    const Gabion__FeedRecord *loss)
{
    Gabion__FeedRecord *record = WIRE_ADD(row, record, feed_record);

    if (record == nullptr) {
        return -ENOMEM;
    }
    *record = *row->record[first];
    record->parent = loss->parent;
    record->name = (ProtobufCBinaryData){ 0, nullptr };
    return wire_copy(&record->name, loss->name.data, loss->name.len);
}

/* A name that no record has is the implied one, which comes first. `gain` is
 * NULL for the first name. */
static void remove_name(Gabion__FeedRow *row,
                        size_t first,
                        const Gabion__FeedRecord *gain)
{
    size_t at = gain != nullptr ? row->n_record - 1 : first;

    while (gain != nullptr && at > first &&
           !(row->record[at]->parent == gain->parent &&
             wire_equals(&row->record[at]->name, &gain->name))) {
        at--;
    }
    gabion__feed_record__free_unpacked(row->record[at], nullptr);
    row->record[at] = row->record[--row->n_record];
}

/* Give the commit the names from before the op whose records are `start` to
 * before `end`. */
static int undo_op(Gabion__FeedRow *row, size_t first, size_t start, size_t end)
{
    const uint64_t ino = row->record[first]->ino;
    const Gabion__FeedRecord *gain = nullptr;
    bool has_link = false;
    int rc = 0;

    assert(start < end && end <= first);
    for (size_t i = start; rc == 0 && i < end; i++) {
        Gabion__FeedRecord *other = row->record[i];

        if ((row->record[first]->flags & RECORD_IS_CLOSED) != 0 &&
            (other->ino == ino || changes_names(other, ino))) {
            other->flags &= ~RECORD_IS_OPEN;
        }
        if (changes_names(other, ino)) {
            has_link = other->kind == GABION__RECORD_KIND__RECORD_LINK;
            gain = other->ino == ino ? other : gain;
            rc = other->old_ino == ino ? add_name(row, first, other) : 0;
        } else if (other->ino == ino) {
            other->size = row->record[first]->size;
        }
    }
    if (rc == 0 && (gain != nullptr || has_link) && row->n_record - first > 1) {
        remove_name(row, first, gain);
    }
    return rc;
}

int feed_order_commit(Gabion__FeedRow *row, size_t first)
{
    size_t end = first;
    size_t start;
    int rc = 0;

    assert(first < row->n_record);
    while (rc == 0 && (start = pass_op(row, first, end)) < end) {
        rc = undo_op(row, first, start, end);
        end = start;
    }
    for (size_t i = first; i < row->n_record; i++) {
        assert(row->record[i]->kind == GABION__RECORD_KIND__RECORD_INODE);
        move_back(row, i, end++);
    }
    return rc;
}
