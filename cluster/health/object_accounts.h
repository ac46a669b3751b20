/* Divides the disk space of an object among the accounts of `gabion df`. Pure.
 */
#pragma once

#include "common/object/objio.h"
#include "proto/space.pb-c.h"

/* The numbers are those of ReadAccountsReply. Except for the first three, each
 * account includes its parity. */
enum account {
    ACCOUNT_DATA,      /* of files with a name; what clones share counts once */
    ACCOUNT_PARITY,    /* of that data */
    ACCOUNT_NARROW,    /* its parity beyond that of the default policy */
    ACCOUNT_METADATA,  /* with live inline data, indexes and block headers */
    ACCOUNT_SNAPSHOTS, /* what deleting all snapshots frees */
    ACCOUNT_TRASH,     /* what emptying the trash frees */
    ACCOUNT_BACKUP,    /* what only the hold of a backup keeps */
    ACCOUNT_SEVERAL,   /* what two or all of those three keep */
    ACCOUNT_REMOVED,   /* of files that are removed, but may be open */
    ACCOUNT_DEAD,      /* what nothing refers to, or not yet */
    ACCOUNTS_ON_DISK,  /* the number of those above, which do not overlap */
    /* The part of the first three that no snapshot keeps. */
    ACCOUNT_DELETABLE = ACCOUNTS_ON_DISK,
    /* Only in replies: the inline data of one replica for these accounts. */
    ACCOUNT_INLINE_SNAPSHOTS,
    ACCOUNT_INLINE_TRASH,
    ACCOUNT_INLINE_SEVERAL,
    ACCOUNTS
};

enum holder {
    HOLDER_FILE = 1,
    HOLDER_REMOVED = 2,
    HOLDER_TRASH = 4,
    HOLDER_SNAPSHOT = 8,
};

/* A range of an object that extents refer to. */
struct object_span {
    uint32_t from;
    uint32_t to;
    uint32_t holders; /* enum holder */
};

/* Add the object's blocks to `sizes`, as if they were not compressed. The spans
 * are those of all shards, by ascending `from`, and may overlap. `use->span` is
 * ignored. `usual` is the default policy. */
void object_accounts_add(const Gabion__ObjectUse *use,
                         const struct object_span *spans,
                         size_t n_spans,
                         const struct objio_policy *usual,
                         uint64_t sizes[ACCOUNTS]);
