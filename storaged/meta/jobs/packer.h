/* The packer moves inline data into *packs*: objects that many files may share.
 * It takes idle files, and those for which a mount requests it. It is a part of
 * the rewriter (rewriter.h).
 *
 * A pack has files of one realm and one policy, ordered by the directory in
 * which they were created, so that a mount that reads a tree fetches each
 * stripe once. Packing does not change the inode. A layout that a mount has
 * cached therefore stays correct, and no lease is recalled. */
#pragma once

#include <stdint.h>

#include "common/crypto/key_ring.h"
#include "common/err.h"
#include "storaged/meta/jobs/backoff_set.h"
#include "storaged/meta/jobs/extent_mover.h"

/* Files wait until those of their realm and policy have this many bytes. The
 * blocks and rows of a smaller object would cost much of what it saves. */
constexpr unsigned PACK_SIZE_MIN = 64u << 10;

/* A pack is assembled in memory. */
constexpr unsigned PACK_SIZE_MAX = 4u << 20;

/* One scan of a shard's inline data. All pointers are borrowed. */
struct packer_scan {
    const struct extent_mover *mover;
    struct rewrite_plan *plan;           /* overwritten */
    struct key_ring *keys;               /* may be NULL */
    const struct objio_policy *defaults; /* as in policy_to_objio() */
    uint32_t spilling;                   /* as in policy_for_writes() */
    /* Files with a ctime in this range are in use. */
    int64_t busy_from_ns;
    int64_t busy_to_ns;
    /* Realms and policies to skip. One for which no pack can be stored is added
     * for `retry_ms`. */
    struct backoff_set *failed;
    int64_t retry_ms;
};

/* Finish the upgrade of older formats (storaged/meta/db/meta_inline.h).
 * Errors: -ECANCELED; those of shard_reader_take() and shard_run_op() */
MUST_CHECK int packer_upgrade(const struct extent_mover *mover);

/* Pack what is idle.
 * Errors: those of packer_upgrade(); -ESTALE another leader was faster */
MUST_CHECK int packer_run(const struct packer_scan *scan);

/* A file that a mount waits for: see PackFileRequest in metadata.proto. */
struct packer_file {
    uint64_t ino;
    uint64_t end;
    int rc; /* result; -EBUSY: the data is still inline */
};

/* Pack the files together, whether or not they are idle. */
void packer_run_files(const struct packer_scan *scan,
                      struct packer_file *files,
                      size_t n);
