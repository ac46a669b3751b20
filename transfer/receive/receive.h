/* Applies a stream to a live directory, and takes its snapshot there.
 *
 * From the first change until that snapshot, the directory has an *unfinished
 * transfer*, whose token the cluster stores. The same stream, whole or resumed,
 * continues it. Any other stream first discards it. */
#pragma once

#include "cluster/snapshot/snapshot_client.h"
#include "proto/carried.pb-c.h"

#include "client/api/fs.h"
#include "transfer/stream/meter.h"
#include "transfer/stream/stream_reader.h"
#include "transfer/stream/stream_token.h"

constexpr unsigned RECEIVE_NO_LOCKS = 1;

/* All pointers are borrowed. */
struct receive_config {
    struct client *client; /* an administrator's, without leases */
    const struct snapshot_client *cluster;
    uint64_t root; /* an existing directory */
    const char *path;
    const char *name; /* of the new snapshot; NULL: as in the stream */
    /* If the directory differs from the stream's base, keep that state as a
     * snapshot "before-receive-TIME", and roll back. */
    bool is_forced;
    bool allows_plaintext; /* of encrypted files, if the cluster has no key */
    /* 1 + the seconds for which a copied retention period runs at most. 0: no
     * limit. RECEIVE_NO_LOCKS: copy neither periods nor holds. */
    uint32_t lock_cap;
    /* The rollback to the base keeps copied locks, which an abort could not
     * restore. Their versions become leftovers. */
    bool keeps_locks;
    /* Another stream follows, so only the losses of this one are reported. */
    bool is_intermediate;
    const char *goal; /* the last snapshot of a chain of backups, or NULL */
    /* The root of a later backup, whose users replace the stream's, or NULL. */
    const Gabion__Carried *users;
    struct progress *progress; /* may be NULL */
    FILE *problems;            /* as in struct apply_config */
    /* Called once no other receiver is at work, before any change. Its error
     * ends the call. May be NULL. */
    int (*admit)(const struct receive_config *config, struct errmsg *msg);
    const void *context; /* for `admit` */
    /* Selects the snapshot to which receive_abort() returns, instead of the
     * transfer's base. `is_forced` does not keep its state again. May be NULL,
     * or return it. */
    const Gabion__Snapshot *(
        *find_fallback)(const Gabion__ListSnapshotsReply *list, uint64_t root);
};

#define RECEIVE_LEFTOVERS_TEXT \
    "keeps locked object versions that the snapshot lacks"

struct receive_totals {
    struct meter_amount contents;
    uint64_t snapshot_id;
    int64_t n_leftovers;         /* as in struct apply_totals, since the base */
    char previous[NAME_MAX + 1]; /* the snapshot of `is_forced`, or "" */
    struct stream_token token;   /* after an error: as last stored */
    bool has_decrypted; /* encrypted files have been stored as plaintext */
    /* Names in the snapshot whose contents are lost (receive_lost.h). They are
     * no error, but have been printed to standard error. */
    uint64_t n_lost;
    struct errmsg loss; /* a summary of those */
};

/* `reader` has returned no record yet, and has the same `msg`.
 *
 * Errors, described in `msg`: -EALREADY the directory has this snapshot;
 * -EEXIST it has another of that name; -ENOENT it lacks the base; -ENOTEMPTY
 * another client has changed it; -ESTALE a resumed stream does not fit; -EBUSY
 * another receiver is at work; -ENOKEY; those of the reader and of changes */
MUST_CHECK int receive_stream(const struct receive_config *config,
                              struct stream_reader *reader,
                              struct receive_totals *ret_totals,
                              struct errmsg *msg);

/* Get the token of the unfinished transfer, or zeros.
 * Errors: those of bulk.h */
MUST_CHECK int receive_get_token(const struct receive_config *config,
                                 struct stream_token *ret_token);

/* Roll an unfinished transfer, if there is one, back to its base. Changes of
 * other clients are kept as with `is_forced`. From here on, the client may use
 * the space that a full cluster reserves for undoing. Errors: as for
 * receive_stream() */
MUST_CHECK int receive_abort(const struct receive_config *config,
                             struct receive_totals *ret_totals,
                             struct errmsg *msg);

/* Find a path in the directory that a client has changed since `snapshot`. The
 * caller frees `*ret_path`, which is NULL if there is none. */
MUST_CHECK int receive_find_change(const struct receive_config *config,
                                   const Gabion__Snapshot *snapshot,
                                   char **ret_path,
                                   struct errmsg *msg);

/* Count the names that a received snapshot has in addition to those of its
 * stream, because object lock has kept them. Errors: those of bulk.h */
MUST_CHECK int receive_count_leftovers(struct client *client,
                                       const Gabion__Snapshot *snapshot,
                                       int64_t *ret_n);

/* Records from another producer than a reader. The nodes may come in any order,
 * and repeatedly: later contents then apply to the earlier ones. */
struct receive_feed {
    const struct stream_plan *plan; /* borrowed; checked */
    int (*next)(void *context, struct stream_record *ret_record);
    void *context;     /* borrowed */
    bool is_encrypted; /* as in a header */
};

/* Apply them without a check of the base, a token or a snapshot. Lost files are
 * removed, and not reported. Errors, described in `msg` unless `next` has done
 * that: -ENOKEY; those of `next` and of changes */
MUST_CHECK int receive_records(const struct receive_config *config,
                               const struct receive_feed *feed,
                               struct receive_totals *ret_totals,
                               struct errmsg *msg);
