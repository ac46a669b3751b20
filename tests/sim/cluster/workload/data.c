#include "tests/sim/cluster/workload/data.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "tests/sim/cluster/workload/errors.h"
#include "tests/sim/cluster/workload/stamp.h"

struct span data_pick_span(struct actor *actor)
{
    unsigned first = (unsigned)rng_scale(&actor->rng, 1, RECORDS_MAX) - 1;
    unsigned n =
        actor_one_in(actor, 4) ? 1 + actor_pick(actor, RECORDS_MAX - first) : 1;

    return (struct span){ first, first + n };
}

static size_t size_of(const struct inode *inode, struct span span)
{
    return (span.end - span.first) * inode->record_size;
}

/* ------------------------------------------------------------------- reads */

/* A record can be a mixture if calls have overlapped, failed or been lost in
 * part (consistency.md, "Several writers of one file"). */
static void expect_torn(struct cell *cell, struct call *call)
{
    struct values possible = cell_possible(cell, call);

    if (!values_are_several(&possible)) {
        cell_fail("garbled data", cell, call, (struct values){ 0 });
    }
}

void data_expect_size(struct inode *inode, struct call *call, uint64_t size)
{
    uint64_t n_whole = size / inode->record_size;

    for (unsigned i = 0; i < RECORDS_MAX; i++) {
        cell_expect(&inode->reaches[i], call, size > i * inode->record_size);
    }
    if (size % inode->record_size != 0 && n_whole < RECORDS_MAX) {
        expect_torn(&inode->records[n_whole], call);
    }
}

/* The kernel splits a large read, and a truncation between two parts ends it
 * there. For a hole, no value of the record shows that. */
static bool is_cut_hole(struct cell *reaches,
                        struct call *call,
                        const char *bytes,
                        size_t size)
{
    struct values possible = cell_possible(reaches, call);

    return values_are_several(&possible) && bytes[0] == 0 &&
           memcmp(bytes, bytes + 1, size - 1) == 0;
}

static void expect_records(struct actor *actor,
                           struct call *call,
                           struct inode *inode,
                           struct span span,
                           const char *bytes,
                           size_t size)
{
    for (unsigned i = span.first; i < span.end; i++) {
        size_t offset = (i - span.first) * inode->record_size;
        uint32_t stamp;

        if (offset < size && size - offset < inode->record_size &&
            is_cut_hole(&inode->reaches[i], call, bytes + offset,
                        size - offset)) {
            return;
        }
        cell_expect(&inode->reaches[i], call, offset < size);
        if (offset >= size) {
            return;
        }
        if (offset + inode->record_size <= size &&
            stamp_parse(bytes + offset, inode->record_size, &stamp)) {
            cell_expect(&inode->records[i], call, stamp);
            actor_digest(actor, stamp);
        } else {
            expect_torn(&inode->records[i], call);
        }
    }
}

void data_read(struct actor *actor, struct handle *handle, struct span span)
{
    struct inode *inode = handle->inode;
    struct call *call = actor_begin(actor, "read #%u [%u, %u)", inode->tag,
                                    span.first, span.end);
    size_t size = size_of(inode, span);
    char *bytes = sim_alloc(size);
    int rc = actor->program != nullptr
                 ? sys_pread(actor->program, handle->fd, bytes, size,
                             span.first * inode->record_size)
                 : gateway_get(actor->mount, handle->path, bytes, size);

    /* A gateway reads one version of a file, and fails if that is replaced. */
    if ((actor->program != nullptr || rc != -ESTALE) &&
        actor_end(actor, call, handle, rc)) {
        expect_records(actor, call, inode, span, bytes, (size_t)rc);
    }
    free(bytes);
}

void data_seek(struct actor *actor, struct handle *handle, unsigned first)
{
    struct inode *inode = handle->inode;
    struct call *call =
        actor_begin(actor, "seek data in #%u from %u", inode->tag, first);
    int64_t offset = sys_lseek(actor->program, handle->fd,
                               first * inode->record_size, SEEK_DATA);

    if (offset == -ENXIO) {
        offset = INT64_MAX;
    }
    if (!actor_end(actor, call, handle, (int)MIN(offset, 0))) {
        return;
    }
    for (unsigned i = first;
         i < MIN(RECORDS_MAX, (uint64_t)offset / inode->record_size); i++) {
        cell_expect(&inode->records[i], call, 0);
    }
}

void data_seek_hole(struct actor *actor, struct handle *handle, unsigned first)
{
    struct inode *inode = handle->inode;
    struct call *call =
        actor_begin(actor, "seek a hole in #%u from %u", inode->tag, first);
    int64_t offset = sys_lseek(actor->program, handle->fd,
                               first * inode->record_size, SEEK_HOLE);
    uint64_t index = (uint64_t)offset / inode->record_size;

    if (!actor_end(actor, call, handle,
                   offset == -ENXIO ? 0 : (int)MIN(offset, 0))) {
        return;
    }
    cell_expect(&inode->reaches[first], call, offset >= 0);
    if (offset >= 0 && index < RECORDS_MAX &&
        (index < first ||
         !cell_possible(&inode->records[index], call).has_zero)) {
        cell_fail("wrong hole", &inode->records[index], call, values_of(0));
    }
}

/* ----------------------------------------------------------------- changes */

struct call *data_begin(struct actor *actor,
                        const struct handle *handle,
                        const char *verb,
                        struct span span)
{
    struct inode *inode = handle->inode;
    struct call *call = actor_begin(actor, "%s #%u [%u, %u)", verb, inode->tag,
                                    span.first, span.end);

    call->file = inode;
    call->is_unopposed = inode->is_private && handle->is_creator;
    call->is_fenced = handle->is_fenced;
    cell_set(&inode->attributes[ATTRIBUTE_MTIME], call, 0)->is_optional = true;
    inode->attributes[ATTRIBUTE_MTIME].newest->is_side_effect = true;
    return call;
}

bool data_end_write(struct actor *actor,
                    struct call *call,
                    struct handle *handle,
                    int rc,
                    size_t size)
{
    if (rc >= 0 && (size_t)rc < size) {
        if (!error_may_be_hidden(call, handle)) {
            sim_fail("unexplained error", "%s: %s: only %d bytes",
                     actor->mount->name, call->text, rc);
        }
        actor_fail(actor, call, handle, -EIO);
        return false;
    }
    if (!actor_end(actor, call, handle, rc)) {
        return false;
    }
    handle->has_written = true;
    if ((handle->flags & O_SYNC) != 0) {
        call_save(call);
    }
    return true;
}

static void set_all(struct cell *cells,
                    struct call *call,
                    struct span span,
                    uint32_t value)
{
    for (unsigned i = span.first; i < span.end; i++) {
        (void)cell_set(&cells[i], call, value);
    }
}

struct call *data_write(struct actor *actor,
                        struct handle *handle,
                        struct span span)
{
    struct inode *inode = handle->inode;
    struct call *call = data_begin(actor, handle, "write", span);
    size_t size = size_of(inode, span);
    char *bytes = sim_alloc(size);
    int rc;

    handle->named_ns = inode->named_ns;
    /* Unlike the other changes, a write always moves the mtime. */
    inode->attributes[ATTRIBUTE_MTIME].newest->is_optional = false;
    set_all(inode->reaches, call, (struct span){ 0, span.end }, 1);
    for (unsigned i = span.first; i < span.end; i++) {
        uint32_t stamp = stamp_new(inode->record_size);

        stamp_fill(stamp, bytes + (i - span.first) * inode->record_size);
        (void)cell_set(&inode->records[i], call, stamp);
    }
    rc = sys_pwrite(actor->program, handle->fd, bytes, size,
                    span.first * inode->record_size);
    (void)data_end_write(actor, call, handle, rc, size);
    free(bytes);
    return call;
}

static bool may_end_at(struct inode *inode, struct call *call, unsigned index)
{
    struct values before = index > 0
                               ? cell_possible(&inode->reaches[index - 1], call)
                               : values_of(1);

    return values_have(&before, 1) &&
           (index == RECORDS_MAX ||
            cell_possible(&inode->reaches[index], call).has_zero);
}

void data_append(struct actor *actor, struct handle *handle)
{
    struct inode *inode = handle->inode;
    struct call *call = data_begin(actor, handle, "append to", WHOLE_FILE);
    uint32_t stamp = stamp_new(inode->record_size);
    char *bytes = sim_alloc(inode->record_size);
    struct version *records[RECORDS_MAX];
    struct version *reaches[RECORDS_MAX];
    unsigned n_ends = 0;
    unsigned last_end = 0;
    int rc;

    for (unsigned i = 0; i < RECORDS_MAX; i++) {
        records[i] = cell_set(&inode->records[i], call, stamp);
        reaches[i] = cell_set(&inode->reaches[i], call, 1);
        records[i]->is_optional = reaches[i]->is_optional = true;
    }
    stamp_fill(stamp, bytes);
    rc = sys_pwrite(actor->program, handle->fd, bytes, inode->record_size, 0);
    free(bytes);
    if (!data_end_write(actor, call, handle, rc, inode->record_size)) {
        return;
    }
    for (unsigned i = 0; i <= RECORDS_MAX; i++) {
        if (may_end_at(inode, call, i)) {
            n_ends++;
            last_end = i;
        } else if (i < RECORDS_MAX) {
            cell_withdraw(records[i]);
            cell_withdraw(reaches[i]);
        }
    }
    if (n_ends == 1 && last_end < RECORDS_MAX) {
        records[last_end]->is_optional = reaches[last_end]->is_optional = false;
    }
}

static struct call *begin_truncation(struct actor *actor,
                                     const struct handle *handle,
                                     unsigned n_records)
{
    struct span kept = { 0, n_records };
    struct span cut = { n_records, RECORDS_MAX };
    struct call *call = data_begin(actor, handle, "truncate", kept);

    set_all(handle->inode->reaches, call, kept, 1);
    set_all(handle->inode->reaches, call, cut, 0);
    set_all(handle->inode->records, call, cut, 0);
    return call;
}

void data_truncate(struct actor *actor,
                   struct handle *handle,
                   unsigned n_records)
{
    struct call *call = begin_truncation(actor, handle, n_records);
    int rc = sys_truncate(actor->program, handle->path,
                          n_records * handle->inode->record_size);

    (void)actor_end(actor, call, handle, rc);
}

bool data_open_empty(struct actor *actor,
                     const struct handle *file,
                     struct handle *ret_handle)
{
    struct call *call = begin_truncation(actor, file, 0);
    int fd = sys_open(actor->program, file->path, O_RDWR | O_TRUNC, 0);

    handle_init(ret_handle, call, fd, O_RDWR);
    ret_handle->inode = file->inode;
    if (!actor_end(actor, call, ret_handle, fd)) {
        ret_handle->inode = nullptr;
    }
    return fd >= 0;
}

void data_allocate(struct actor *actor,
                   struct handle *handle,
                   int mode,
                   struct span span)
{
    struct inode *inode = handle->inode;
    bool zeroes = (mode & ~FALLOC_FL_KEEP_SIZE) != 0;
    struct call *call =
        data_begin(actor, handle, zeroes ? "zero" : "allocate", span);
    int rc;

    if ((mode & FALLOC_FL_KEEP_SIZE) == 0) {
        set_all(inode->reaches, call, (struct span){ 0, span.end }, 1);
    }
    if (zeroes) {
        set_all(inode->records, call, span, 0);
    }
    call->checks_room = true;
    rc = sys_fallocate(actor->program, handle->fd, mode,
                       span.first * inode->record_size, size_of(inode, span));
    (void)actor_end(actor, call, handle, rc);
}

void data_copy(struct actor *actor,
               const struct handle *from,
               unsigned first,
               struct handle *to,
               struct span span)
{
    struct inode *inode = to->inode;
    size_t unit = inode->record_size;
    struct call *call = data_begin(actor, to, "copy to", span);
    struct version *records[RECORDS_MAX] = { nullptr };
    struct version *reaches[RECORDS_MAX] = { nullptr };
    size_t end;
    int rc;

    assert(from->inode != inode && from->inode->record_size == unit);
    for (unsigned i = 0; i < span.end; i++) {
        reaches[i] = cell_set(&inode->reaches[i], call, 1);
    }
    for (unsigned i = span.first; i < span.end; i++) {
        records[i] = cell_copy(&inode->records[i], call,
                               &from->inode->records[first + i - span.first],
                               VALUES_ALL);
    }
    rc = sys_copy_range(actor->program, from->fd, first * unit, to->fd,
                        span.first * unit, size_of(inode, span));
    if (!actor_end(actor, call, to, rc)) {
        return;
    }
    end = rc > 0 ? span.first * unit + (size_t)rc : 0;
    for (unsigned i = 0; i < span.end; i++) {
        if (i * unit >= end) {
            cell_withdraw(reaches[i]);
        }
        if (records[i] != nullptr && i * unit >= end) {
            cell_withdraw(records[i]);
        } else if (records[i] != nullptr) {
            cell_resolve(records[i]);
            records[i]->is_optional = (i + 1) * unit > end;
        }
    }
}
