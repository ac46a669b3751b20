/* A client whose cluster is unreachable: what it waits for, what it has not
 * saved, and what it still knows of its root.
 *
 * The client is *cut off* once heartbeats have found no leader of the root's
 * shard for longer than an election takes. Service managers and df(1) examine
 * every mount point, so the root's figures then come from memory. They are not
 * covered by a lease, and may be out of date. Thread-safe. */
#pragma once

#include "client/api/fs_cache.h"

/* Whether a shard is down, or writes wait for nodes. If so, `msg` names what is
 * missing. Sends no request. */
bool fs_outage_find(struct client *client, struct errmsg *msg);

/* Whether the cluster refuses the client's identity, as after its removal. If
 * so, `msg` has a node's reason. Sends no request. */
bool fs_outage_is_refused(struct client *client, struct errmsg *msg);

/* Whether the identity file was missing or invalid at its last check. */
bool fs_outage_has_bad_identity(struct client *client);

/* Log the files and directories whose changes are not saved, as errors. */
void fs_outage_log_unsaved(struct client *client);

/* End the journal. If it keeps all unsaved changes for the next mount, log that
 * and return true. */
bool fs_outage_leave_unsaved(struct client *client);

/* Fetch the root's attributes, so that they are known in a later outage. */
void fs_outage_learn_root(struct client *client);

/* Likewise for the free space, unless the cluster is large. This takes a few
 * seconds at most, and may overlap with a handover. */
void fs_outage_learn_space(struct client *client);

/* fs_cache_stat() and fs_statfs() for the root, also of a snapshot. While the
 * client is cut off, they return the last known result at once. Without one,
 * the first waits as usual, and the second fails with -ETIMEDOUT. */
void fs_outage_stat_root(struct client *client,
                         uint32_t thread,
                         fs_attr_cb *done,
                         void *context);
MUST_CHECK int fs_outage_statfs_root(struct client *client,
                                     struct statvfs *ret_stat);

/* Whether the shard of a live directory is down, and its attributes are known.
 * If so, this also gets its last known path from the root. */
bool fs_outage_covers(struct client *client,
                      uint64_t ino,
                      char ret_path[PATH_MAX]);

/* fs_cache_stat(), unless fs_outage_covers() the inode before it has a result.
 * It then returns false, and does not call `done`. */
bool fs_outage_try_stat(struct client *client,
                        uint32_t thread,
                        uint64_t ino,
                        fs_attr_cb *done,
                        void *context);

/* The last known results for such a directory, which a bind mount may show.
 * The space is not limited by quotas. Errors: as above */
void fs_outage_stat_last(struct client *client,
                         uint64_t ino,
                         fs_attr_cb *done,
                         void *context);
MUST_CHECK int fs_outage_statfs_last(struct client *client,
                                     uint64_t ino,
                                     struct statvfs *ret_stat);

/* Reduce the result of any of these calls, or of fs_statfs(), to the quota of
 * the caller's user or group, if that has less room. In an outage it stays as
 * it is.
 */
void fs_outage_limit_statfs(const struct fs_caller *caller,
                            struct statvfs *stat);

/* Whether the calling thread is in one of the root's two calls or in
 * fs_outage_try_stat(), and need wait no longer. The `is_interrupted` of
 * fs_connect() must then return true. */
bool fs_outage_ends_wait(void);
