/* What the files that implement receive.h share. Their errors are described by
 * receive.c, unless they have set `msg`. */
#pragma once

#include "client/bulk/bulk_data.h"
#include "transfer/apply/properties.h"
#include "transfer/diff/diff.h"
#include "transfer/receive/receive.h"
#include "transfer/stream/stream_plan.h"

/* The live inode of a node. */
struct receive_inode {
    uint64_t ino; /* 0: it has not been found or created */
    uint64_t size;
    uint32_t mode; /* permissions only */
    uint32_t uid;
    uint32_t gid;
    uint32_t policy;
    uint32_t batch; /* the last one with its contents; 0: none */
    bool is_lost;   /* it or the sender's is a placeholder: skip its contents */
    bool is_retained; /* it was retained or pinned when it was found */
    bool is_fresh;    /* as this receiver has created it */
    bool has_extras;  /* it may have xattrs or an annotation */
    bool has_flags;   /* it may have flags of chattr(1) */
    bool has_acl;     /* a directory: it has a default ACL */
};

/* See receive_tally.c. */
struct receive_tally {
    uint64_t writer; /* Op.writer of a receiver; 0: there is no tally */
    uint64_t sum;
    uint64_t weighted; /* with each amount multiplied by its inode's number */
};

/* The files that add to a tally. */
struct receive_writes {
    struct receive_write *files; /* owned */
    size_t n;
};

struct receiver {
    const struct receive_config *config; /* borrowed */
    struct receive_totals *totals;       /* borrowed */
    struct errmsg *msg;                  /* borrowed */
    struct receive_feed feed;
    struct receive_inode *inodes;     /* owned: one per node */
    struct fs_mutex *mutex;           /* owned */
    Gabion__ListSnapshotsReply *list; /* owned */
    const Gabion__Snapshot *base;     /* borrowed from `list`; NULL: none */
    struct stream_position first;     /* of the feed's records */
    const char *name;    /* borrowed: of the new snapshot, or NULL */
    struct diff listing; /* of the live tree, if receive_replace() needs it */
    char *foreign; /* owned: a path that another client has changed, or NULL */
    uint64_t writer;               /* its own Op.writer; 0: it keeps no tally */
    struct receive_tally tally;    /* stored with the token */
    struct receive_writes earlier; /* before this receiver began */
    bool can_encrypt;
    /* The base is this cluster's own, and the sender has received its locks. */
    bool yields_locks;
};

/* --------------------------------------------------------- receive_token.c */

/* Read `list`, and the token into `totals`. */
MUST_CHECK int receive_load(struct receiver *receiver);

/* The directory's snapshot with this origin, or NULL. */
const Gabion__Snapshot *receive_find_origin(const struct receiver *receiver,
                                            uint64_t origin);

/* Store a token in the cluster and in `totals`. With zeros, remove it. */
MUST_CHECK int receive_store_token(struct receiver *receiver,
                                   struct stream_token token);

/* Replace the token with the stream's snapshot.
 * Errors: also -ENOTEMPTY another client has changed the directory */
MUST_CHECK int receive_take_snapshot(struct receiver *receiver,
                                     const struct stream_header *header);

/* ---------------------------------------------------------- receive_base.c */

/* snapshot_client_change() for a new snapshot of the directory. */
MUST_CHECK int receive_create_snapshot(const struct receiver *receiver,
                                       Gabion__ChangeSnapshotRequest *request,
                                       Gabion__Snapshot **ret_snapshot);

/* apply_diff() in the directory. `plan` is as in struct apply_config. */
MUST_CHECK int receive_apply_diff(const struct receiver *receiver,
                                  struct diff *diff,
                                  const struct stream_plan *plan);

/* Delete the temporary snapshot of a receiver that was killed. */
MUST_CHECK int receive_clean_up(const struct receiver *receiver);

/* receive_audit() of the live directory. */
MUST_CHECK int receive_compare(struct receiver *receiver, uint64_t base_origin);

/* Keep the stream's new snapshot only if it passes receive_audit().
 * Errors: also -ENOTEMPTY it does not */
MUST_CHECK int receive_confirm(struct receiver *receiver,
                               const Gabion__Snapshot *snapshot);

/* Take the snapshot of receive_config.is_forced. */
MUST_CHECK int receive_keep_state(const struct receiver *receiver);

/* carry_locks_yield() for the base. */
MUST_CHECK int receive_yield_locks(const struct receiver *receiver);

/* Make the directory equal to the base. Its token stays. */
MUST_CHECK int receive_roll_back(const struct receiver *receiver);

/* ----------------------------------------------------- receive_leftovers.c */

/* Set `*ret_has` to whether the directory may contain locked files. */
MUST_CHECK int receive_has_locks(const struct receiver *receiver,
                                 bool *ret_has);

/* Record the number of leftovers, once the directory has the goal's names. */
MUST_CHECK int receive_store_leftovers(const struct receiver *receiver);

/* --------------------------------------------------------- receive_audit.c */

enum receive_work {
    RECEIVE_TRANSFER, /* leads away from the base */
    RECEIVE_ABORT,    /* leaves the directory equal to the base */
};

/* Stamp the client's further changes as this work. */
void receive_stamp(const struct receiver *receiver,
                   uint64_t base_origin,
                   enum receive_work work);

/* Whether the shards refuse the changes of other clients. */
bool receive_is_exclusive(const struct receiver *receiver);

/* Set `foreign` unless aborts and the unfinished transfer explain `diff`, which
 * leads to the base. `plan` is NULL, or has been applied completely. */
MUST_CHECK int receive_audit(struct receiver *receiver,
                             const struct diff *diff,
                             uint64_t base_origin,
                             const struct stream_plan *plan);

/* Set `foreign` to the path of an inode of the diff. */
MUST_CHECK int receive_note_foreign(struct receiver *receiver,
                                    const struct diff *diff,
                                    uint64_t ino);

/* --------------------------------------------------------- receive_tally.c */

/* Set `earlier` from the diff that leads from `present` to the base. */
MUST_CHECK int receive_tally_survey(struct receiver *receiver,
                                    const Gabion__Snapshot *present,
                                    const struct diff *diff);

/* Replace `tally` with this receiver's own, for the next token. Call it before
 * the first change, and again after removing files. */
MUST_CHECK int receive_tally_begin(struct receiver *receiver);

/* Set `foreign` if another client has written since `tally` began. */
MUST_CHECK int receive_tally_check(struct receiver *receiver,
                                   const struct diff *diff);

/* ---------------------------------------------------------- receive_find.c */

/* Set `inodes` from the live tree, which has the names of that side.
 * Errors: -EUCLEAN it has not */
MUST_CHECK int receive_find(struct receiver *receiver, enum stream_side side);

/* --------------------------------------------------------- receive_names.c */

/* Go from the names of the base to those of the goal, and complete `inodes`. */
MUST_CHECK int receive_names(struct receiver *receiver);

/* Give the encrypted variant of its policy to a node that lacks it. */
MUST_CHECK int receive_encrypt(struct receiver *receiver,
                               struct op_queue *queue,
                               size_t node);

/* ---------------------------------------------------------- receive_lost.c */

/* Whether a symbolic link is a placeholder (receive_lost.h). */
MUST_CHECK int receive_is_placeholder(struct meta_client *meta,
                                      uint64_t snapshot,
                                      uint64_t ino,
                                      bool *ret_is);

/* Set or remove RECEIVE_LOST_XATTR. */
MUST_CHECK int receive_mark_lost(const struct receiver *receiver,
                                 bool is_marked);

/* Record the first path whose attributes a restore loses, or with NULL forget
 * it. */
MUST_CHECK int receive_mark_attributes(const struct receiver *receiver,
                                       const char *path);

/* Print and count the loss of a file, or of the attributes of another inode. */
void receive_report_lost(const struct receiver *receiver,
                         const char *path,
                         bool is_file);

/* After the contents: report all placeholders, and update the xattr. */
MUST_CHECK int receive_review_lost(const struct receiver *receiver);

/* ------------------------------------------------------- receive_replace.c */

/* Replace a file with a placeholder, or a placeholder with an empty file, and
 * advance the token to `next`. Without a token, remove the file. No batch may
 * be in progress. */
MUST_CHECK int receive_replace(struct receiver *receiver,
                               uint32_t node,
                               struct stream_position next);

/* Give the names of a file to a copy of it, which can then be changed while the
 * original runs as a program. `next` and the batches are as above. */
MUST_CHECK int receive_replace_running(struct receiver *receiver,
                                       uint32_t node,
                                       struct stream_position next);

/* ------------------------------------------------------ receive_contents.c */

/* Apply the feed's records. If there is a token, skip those before it, and
 * advance it now and then. */
MUST_CHECK int receive_contents(struct receiver *receiver);

/* --------------------------------------------------------- receive_batch.c */

/* A node whose data has been passed to the file layer. */
struct receive_entry {
    uint32_t node;
    bool is_pending;   /* `properties` have yet to be set */
    bool is_refused;   /* a lock of this cluster keeps the file's data */
    bool must_inspect; /* see properties_target.live */
    bool sets_flags;   /* with `properties` */
    bool is_written;   /* the file is new, or its data changes */
    struct file *file; /* counted, or NULL */
    struct properties properties;
};

/* A hole or, with length 0, a new size. */
struct receive_cut {
    uint32_t node;
    uint64_t offset;
    uint64_t length;
};

/* The work that remains of some records. Zeroed at first. */
struct receive_batch {
    struct receive_entry *entries; /* owned */
    size_t n_entries;
    struct receive_cut *cuts; /* owned */
    size_t n_cuts;
    struct stream_position next; /* after the records */
};

/* Make the records durable, and advance the token. Another thread may write
 * later records meanwhile, so this has its own `msg`. */
MUST_CHECK int receive_batch_finish(struct receiver *receiver,
                                    const struct receive_batch *batch,
                                    struct errmsg *msg);
void receive_batch_clear(struct receive_batch *batch);
void receive_entry_clear(struct receive_entry *entry);

/* ------------------------------------------------------- receive_carried.c */

/* carry_locks_make_way(). `plan` is as in receive_apply_diff(). */
MUST_CHECK int receive_make_way(const struct receiver *receiver,
                                const struct diff *diff,
                                const struct stream_plan *plan);

/* Carried.has_locks_of_base, from the first record of a stream. */
bool receive_sender_has_locks(const struct stream_record *first);

/* Apply the users and rules in the root's attributes. */
MUST_CHECK int receive_root_carried(const struct receiver *receiver,
                                    const struct stream_inode *root);

/* Call this before the data or the size of a file changes. It lifts a copied
 * lock, or else sets `is_refused` if the file is retained. */
MUST_CHECK int receive_unlock(const struct receiver *receiver,
                              struct receive_entry *entry);

/* properties_apply() of an entry, and then its lock. Thread-safe. */
MUST_CHECK int receive_properties(const struct receiver *receiver,
                                  struct op_queue *queue,
                                  const struct receive_entry *entry,
                                  struct properties_target target);

/* Pin the directories above the batch's locked files. Call it before they get
 * their locks, and again afterwards, since a gateway may end a pin meanwhile.
 */
MUST_CHECK int receive_pin(const struct receiver *receiver,
                           const struct receive_batch *batch);

/* ------------------------------------------------------- receive_volumes.c */

/* Take the volumes that are to stay out of the diff of a rollback. */
MUST_CHECK int receive_keep_volumes(const struct receiver *receiver,
                                    struct diff *diff);
