/* The leases under which writes are buffered (invariant W6 of
 * docs/design/write-back.md).
 *
 * A write to a file that the mount does not own waits for a range lease, even
 * if it is the only one. Committing it at once would be as consistent. But
 * another mount's lease could block that commit, and the commit would block the
 * return of this mount's leases, so two mounts could wait for each other. */

#include <assert.h>

#include "client/lease/leases_internal.h"

/* The session whose range leases count, or 0. */
static uint64_t valid_session(const struct leases *leases)
{
    uint64_t number = session_number(leases->config.session);

    return leases_are_valid(leases) &&
                   session_is_current(leases->config.session, number)
               ? number
               : 0;
}

bool leases_has_ranges(struct leases *leases, uint64_t ino)
{
    return leases != nullptr &&
           lease_table_count_ranges(leases->table, ino, valid_session(leases)) >
               0;
}

/* A write to a small file may have to read its layout, which would recall the
 * other writers. */
static struct byte_set predict(struct leases *leases,
                               const struct leased_write *write)
{
    struct byte_set bytes;

    if (write->pattern == nullptr) {
        return BYTE_SET_ALL;
    }
    LOCK_GUARD(&leases->lock);
    bytes =
        write_pattern_add(write->pattern, write->bytes.first, write->bytes.end);
    return write->bytes.end > FILE_INLINE_MAX ? bytes : BYTE_SET_ALL;
}

static bool try_begin(struct leases *leases, struct leased_write *write)
{
    uint64_t ino = inode_number(write->inode);

    if (inode_begin_owned(write->inode)) {
        write->cover = WRITE_OWNED;
    } else if (lease_table_begin_write(leases->table, ino,
                                       valid_session(leases), write->bytes)) {
        write->cover = WRITE_IN_RANGE;
    } else {
        return false;
    }
    (void)lease_table_use(leases->table, ino, true);
    return true;
}

int leases_begin_write(struct leases *leases, struct leased_write *write)
{
    uint64_t ino = inode_number(write->inode);
    struct byte_set wanted;
    int64_t deadline_ms;
    int rc = 0;

    assert(byte_set_is_valid(write->bytes));
    write->cover = WRITE_UNLEASED;
    if (leases == nullptr) {
        return 0;
    }
    wanted = predict(leases, write);
    deadline_ms = meta_client_deadline_ms(leases->config.meta);
    while (rc == 0 && !try_begin(leases, write)) {
        rc = lease_acquire_range(leases, ino, wanted, deadline_ms);
        if (rc == 0 && valid_session(leases) == 0) {
            break; /* the lease may expire at any moment */
        }
    }
    assert(rc == 0 || write->cover == WRITE_UNLEASED);
    write->is_refused = rc == -EBUSY;
    return file_error_is_transient(rc) ? rc : 0;
}

void leases_end_write(struct leases *leases, const struct leased_write *write)
{
    if (write->cover == WRITE_OWNED) {
        inode_end_owned(write->inode);
    } else if (write->cover == WRITE_IN_RANGE) {
        lease_table_end_write(leases->table, inode_number(write->inode));
    }
}

bool leases_may_buffer(struct leases *leases, const struct leased_write *write)
{
    uint64_t ino = inode_number(write->inode);

    return leases != nullptr &&
           (inode_info(write->inode).is_owned ||
            lease_table_covers(leases->table, ino, valid_session(leases),
                               write->bytes));
}
