/* The client library for programs that read and change whole trees.
 *
 * Reads take a `struct meta_client`, bypass all caches, and see a snapshot, or
 * with the snapshot 0 the live tree. Changes take a client of fs_connect() that
 * has no leases, or one of light_client.h. Thread-safe; calls block.
 *
 * Common errors: -ETIMEDOUT, -EHOSTUNREACH  no reply within the timeout
 *                -EINTR   the program was interrupted
 *                -ESTALE  the snapshot has been deleted
 *                -EPROTO  invalid reply
 *                -ENOMEM; and the shard's own: -ENOENT, -EIO, ... */
#pragma once

#include "cluster/map/cluster_map.h"
#include "cluster/usage/quota.h"
#include "cluster/validate/validate.h"
#include "common/rpc/rpc_client.h"
#include "proto/metadata.pb-c.h"

#include "client/api/fs_whole.h"

/* ----------------------------------------------------------------- clients */

/* The results are borrowed from the client. */
struct meta_client *bulk_meta(const struct client *client);
struct rpc_client *bulk_rpc(const struct client *client);

/* Whether the following changes undo others, which a full cluster allows. */
void bulk_set_undo(struct client *client, bool is_undo);

/* Exempt all further changes from the immutable and append-only flags. */
void bulk_ignore_flags(struct client *client);

/* Mark the following changes (cluster/snapshot/op_stamp.h). 0: no mark. */
void bulk_set_stamp(struct client *client, uint32_t stamp);

/* The Op.writer of the client's changes. */
uint64_t bulk_writer(const struct client *client);

/* From now on, the client may change the read-only target of a mirror. */
void bulk_act_as_mirror(struct client *client);
bool bulk_is_mirror(const struct client *client);

bool bulk_has_quotas(const struct client *client);

/* Check that a directory, user or group has room. Errors: also -EDQUOT */
MUST_CHECK int bulk_check_quota(struct client *client,
                                Gabion__QuotaKind kind,
                                uint64_t id,
                                struct quota_amount amount);

/* ------------------------------------------------------------------- reads */

/* Provides reads without a session. Zeroed at first. */
struct bulk_reader {
    /* Set by the caller; borrowed. The last three are as for fs_connect(). */
    struct rpc_client *rpc;
    const char *identity;
    int64_t timeout_ms;
    bool (*is_interrupted)(void);

    struct meta_client *meta; /* owned */
    struct map_watch *watch;  /* private */
};

/* The reader starts with `map`, and follows newer ones. The caller closes it
 * also after an error. */
MUST_CHECK int bulk_reader_open(struct bulk_reader *reader,
                                struct cluster_map *map);
void bulk_reader_close(struct bulk_reader *reader);

bool bulk_is_interrupted(const struct meta_client *meta);

/* Whether changes of the inode are refused, because it belongs to a mirror. */
bool bulk_is_mirrored(const struct meta_client *meta, uint64_t ino);

/* Get the attributes of a live inode. */
MUST_CHECK int bulk_get_attr(struct meta_client *meta,
                             uint64_t ino,
                             Gabion__Attr *ret_attr);

MUST_CHECK int bulk_read_link(struct meta_client *meta,
                              uint64_t snapshot,
                              uint64_t ino,
                              char ret_target[PATH_MAX + 1]);

/* The caller frees `ret_value->data`. With NULL, only test for the xattr.
 * Errors: also -ENODATA */
MUST_CHECK int bulk_get_xattr(struct meta_client *meta,
                              uint64_t snapshot,
                              uint64_t ino,
                              const char *name,
                              ProtobufCBinaryData *ret_value);

/* Get the names of a live inode's xattrs. The caller frees the list. */
MUST_CHECK int bulk_list_xattrs(struct meta_client *meta,
                                uint64_t ino,
                                Gabion__GetXattrReply **ret_list);

MUST_CHECK int bulk_is_in_trash(struct meta_client *meta,
                                uint64_t ino,
                                bool *ret_is_in_trash);
