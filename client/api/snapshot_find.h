/* Finding snapshots by name, and inodes in them. Thread-safe.
 * Errors: those of meta_client.h; -ESTALE the snapshot has been deleted */
#pragma once

#include "common/err.h"
#include "proto/metadata.pb-c.h"
#include "proto/snapshot.pb-c.h"

struct meta_client;

/* An inode in a snapshot. */
struct snapshot_inode {
    uint64_t snapshot;
    Gabion__Attr attr;
};

/* Fetch all snapshots as one reply, which the caller frees. */
MUST_CHECK int snapshot_find_all(struct meta_client *meta,
                                 Gabion__ListSnapshotsReply **ret_list);

/* The snapshot with this number in such a list, or NULL. */
const Gabion__Snapshot *snapshot_find_number(
    const Gabion__ListSnapshotsReply *list,
    uint64_t number);

/* Fill in the attributes of `inode->attr.ino`. Errors: -ENOENT; -EXDEV the
 * snapshot does not cover its realm */
MUST_CHECK int snapshot_find_attr(struct meta_client *meta,
                                  struct snapshot_inode *inode);

/* Go from a directory to the inode of a name in it. The attributes may be
 * partial, as in AttrReply. Errors: -ENOENT, -ENOTDIR */
MUST_CHECK int snapshot_find_child(struct meta_client *meta,
                                   ProtobufCBinaryData name,
                                   struct snapshot_inode *inode);

/* The number that a live directory has in the snapshot. */
uint64_t snapshot_find_ino(const Gabion__Snapshot *snapshot,
                           uint64_t directory);

/* Check that a directory was at or below that of the snapshot, and return how
 * many levels below. Errors: -ENOENT it was not, or the snapshot is gone */
MUST_CHECK int snapshot_find_depth(struct meta_client *meta,
                                   const Gabion__Snapshot *snapshot,
                                   uint64_t directory,
                                   unsigned *ret_depth);

/* Find a directory in the nearest snapshot called `name` that contains it.
 * Errors: -ENOENT */
MUST_CHECK int snapshot_find_name(struct meta_client *meta,
                                  const Gabion__ListSnapshotsReply *list,
                                  uint64_t directory,
                                  const char *name,
                                  struct snapshot_inode *ret_inode);

/* Find a normalized path below the live directory `start`, in the snapshot
 * `name`. The snapshot's directory must be on the path, or have been when the
 * snapshot was taken. Errors, described in `msg`: also -ENOENT, -ENOTDIR */
MUST_CHECK int snapshot_find_path(struct meta_client *meta,
                                  uint64_t start,
                                  const char *path,
                                  const char *name,
                                  struct snapshot_inode *ret_inode,
                                  struct errmsg *msg);
