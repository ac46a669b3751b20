/* Reads of a metadata shard. Each call sees one consistent state, the last
 * commit. Replies are allocated on the heap: free them with
 * protobuf_c_message_free_unpacked(&reply->base, NULL). A logical failure
 * (ENOENT, ENOTDIR, ENODATA, ESTALE...) is returned in the reply's `error`, as
 * a positive errno. The function itself fails only if it cannot build a reply.
 *
 * Errors of all functions: -EIO, -EBADMSG the database failed; -ENOMEM. */
#pragma once

#include "common/err.h"
#include "common/object/disk_class.h"
#include "common/object/ec.h"
#include "proto/metadata.pb-c.h"
#include "storaged/meta/db/meta_db.h"

MUST_CHECK int meta_read_lookup(struct meta_reader *reader,
                                const Gabion__LookupRequest *request,
                                Gabion__AttrReply **ret_reply);
MUST_CHECK int meta_read_attr(struct meta_reader *reader,
                              const Gabion__GetAttrRequest *request,
                              Gabion__AttrReply **ret_reply);
MUST_CHECK int meta_read_dir(struct meta_reader *reader,
                             const Gabion__ReadDirRequest *request,
                             Gabion__ReadDirReply **ret_reply);
MUST_CHECK int meta_read_link(struct meta_reader *reader,
                              const Gabion__ReadLinkRequest *request,
                              Gabion__ReadLinkReply **ret_reply);
MUST_CHECK int meta_read_xattr(struct meta_reader *reader,
                               const Gabion__GetXattrRequest *request,
                               Gabion__GetXattrReply **ret_reply);
MUST_CHECK int meta_read_file_lock(struct meta_reader *reader,
                                   const Gabion__FindLockRequest *request,
                                   Gabion__FindLockReply **ret_reply);
MUST_CHECK int meta_read_layout(struct meta_reader *reader,
                                const Gabion__GetLayoutRequest *request,
                                Gabion__GetLayoutReply **ret_reply);
MUST_CHECK int meta_read_stats(struct meta_reader *reader,
                               Gabion__ShardStatsReply **ret_reply);

/* A lease that has blocked a read or op, whose result has the error
 * EINPROGRESS. */
struct meta_lease_conflict {
    uint64_t ino;    /* 0: none */
    uint64_t holder; /* session */
    uint64_t waiter; /* session; 0: unknown */
    bool is_read;
    bool is_woken; /* the release of the lease triggers the next attempt */
    bool can_wait; /* the shard's own work, which ends no dormant session */
};

/* The lease that has blocked a read on this reader since the previous call. */
struct meta_lease_conflict meta_reader_take_conflict(
    struct meta_reader *reader);

/* Read the cluster map stored in shard 0; the caller owns a reference.
 * Additional error: -ENOENT no map is stored. */
MUST_CHECK int meta_read_map(struct meta_reader *reader,
                             struct cluster_map **ret_map);

/* Call `visit` for each expired session that is in its grace period, with the
 * number of the first orphan created after it expired. Also fails with the
 * first error that `visit` returns. */
MUST_CHECK int meta_read_expired(struct meta_reader *reader,
                                 int (*visit)(void *context,
                                              uint64_t session,
                                              uint64_t next_orphan),
                                 void *context);

/* meta_read_orphans() lists the unlinked inodes with an orphan number above
 * `after`. meta_read_garbage() lists, for the garbage collector, the objects
 * without live bytes that follow `after` (NULL: from the first). Each returns
 * at most `limit` entries, in ascending order. */
struct meta_orphan {
    uint64_t number;
    uint64_t ino;
};
MUST_CHECK int meta_read_orphans(struct meta_reader *reader,
                                 uint64_t after,
                                 size_t limit,
                                 struct meta_orphan *ret_orphans,
                                 size_t *ret_n);

struct meta_garbage {
    uint8_t object[16];
};
MUST_CHECK int meta_read_garbage(struct meta_reader *reader,
                                 const struct meta_garbage *after,
                                 size_t limit,
                                 struct meta_garbage *ret_objects,
                                 size_t *ret_n);

/* The next mark number that the shard will assign. Marks increase. */
MUST_CHECK int meta_read_next_mark(struct meta_reader *reader,
                                   uint64_t *ret_mark);

/* List the sessions in the database, live or not, in ascending order, for
 * expiry tracking. The caller frees the array. */
MUST_CHECK int meta_read_sessions(struct meta_reader *reader,
                                  uint64_t **ret_sessions,
                                  size_t *ret_n);

/* Count the locks and exclusive leases that the session holds. */
MUST_CHECK int meta_read_lock_count(struct meta_reader *reader,
                                    uint64_t session,
                                    uint64_t *ret_n);

struct history_summary;

/* Serve a ReadHistory. */
MUST_CHECK int meta_read_history(struct meta_reader *reader,
                                 const Gabion__ReadHistoryRequest *request,
                                 Gabion__ReadHistoryReply **ret_reply);

/* See history_report.h. */
MUST_CHECK int meta_read_history_summary(struct meta_reader *reader,
                                         struct history_summary *ret_summary);

constexpr size_t META_POLICIES_MAX =
    (size_t)DISK_CLASSES * EC_K_MAX * (EC_M_MAX + 1);

/* List the distinct codings of the objects, with their classes. */
MUST_CHECK int meta_read_policies(struct meta_reader *reader,
                                  uint32_t ret_policies[META_POLICIES_MAX],
                                  size_t *ret_n);

/* Whether the database was below FEATURE_LEVEL_FLOOR when the reader was
 * opened. Such a reader serves only the map and what `gabion extract` reads,
 * and must be closed when the database migrates. */
bool meta_reader_is_old(const struct meta_reader *reader);
