/* Finds the quotas that apply to a change, and charges it to them before it is
 * made. Shards never refuse a change for a quota, since it may be deferred.
 *
 *     quotas_find() ─► quota_charge_begin() ─► the change ─► quota_charge_end()
 *
 * Thread-safe. Calls may block, and fail with the errors of meta_client.h. The
 * caller must hold no lock. */
#pragma once

#include <sys/statvfs.h>

#include "client/inode/inode.h"
#include "client/meta/session.h"
#include "client/quota/allowances.h"

constexpr uint32_t QUOTA_NO_OWNER = UINT32_MAX;

struct client;
struct quotas;

/* All pointers are borrowed. */
struct quotas_config {
    struct meta_client *meta;
    struct session *session;
    struct inode_table *inodes;
    struct file_store *files;
    struct leases *leases; /* may be NULL */
    Gabion__Squash squash;
    bool is_read_only;
    /* Get an inode's attributes with the client's pending changes. */
    int (*get_attr)(struct client *client,
                    uint64_t ino,
                    Gabion__Attr *ret_attr);
    struct client *client;
};

/* Errors: -ENOMEM */
MUST_CHECK int quotas_new(const struct quotas_config *config,
                          struct quotas **ret_quotas);

/* Stop before the session closes, and free after that. NULL is allowed. */
void quotas_stop(struct quotas *quotas);
void quotas_free(struct quotas *quotas);

/* Where a change adds usage. */
struct quota_target {
    uint64_t ino; /* below this directory, or in this file; 0: neither */
    uint64_t
        from;     /* the quotas above this inode have the usage already; or 0 */
    uint32_t uid; /* or QUOTA_NO_OWNER, like the next field */
    uint32_t gid;
};

/* A zeroed charge applies to no quota. */
struct quota_charge {
    struct allowances *allowances; /* borrowed */
    struct quota_set set;
    struct quota_amount amount; /* that has been taken */
};

/* The user or group that an inode gets if this client gives it to `owner`. */
uint32_t quotas_owner(const struct quotas *quotas, uint32_t owner);

/* Find out whether the directory itself has a quota. */
MUST_CHECK int quotas_has_own(struct quotas *quotas,
                              uint64_t directory,
                              bool *ret_has);

/* Add the target's quotas to a zeroed charge. */
MUST_CHECK int quotas_find(struct quotas *quotas,
                           struct quota_target target,
                           struct quota_charge *charge);

/* Add the quotas that apply in the directory `to`, but not in `from`. */
MUST_CHECK int quotas_find_gained(struct quotas *quotas,
                                  uint64_t from,
                                  uint64_t to,
                                  struct quota_charge *charge);

/* Errors: -EDQUOT */
MUST_CHECK int quota_charge_begin(struct quota_charge *charge,
                                  struct quota_amount amount);

/* Call for any charge, whether or not it has begun or the change was made. */
void quota_charge_end(struct quota_charge *charge);

/* This client has moved an inode to another directory. */
void quotas_note_move(struct quotas *quotas, uint64_t ino);

/* This client is about to remove a name of the file. If the file is open, keep
 * its room from other calls until shard 0 knows that it is nameless. End the
 * zeroed charge after quotas_note_nameless(). A removal needs no room, so this
 * fails only if the call has waited in vain.
 * Errors: -ETIMEDOUT, -EHOSTUNREACH, -EINTR */
MUST_CHECK int quotas_keep_if_open(struct quotas *quotas,
                                   uint64_t ino,
                                   struct quota_charge *charge);

/* A file that this client uses may have lost its last name. If so, it counts
 * until that use ends. Does not block. */
void quotas_note_nameless(struct quotas *quotas, uint64_t ino);

/* Get the total below a directory, including this client's latest changes. */
MUST_CHECK int quotas_total(struct quotas *quotas,
                            uint64_t directory,
                            struct quota_amount *ret_total);

/* A name of a file that has others, or is about to. */
struct quota_link {
    uint64_t ino;
    uint64_t directory;
    uint32_t n_links;
    struct quota_amount amount;
};

struct quota_links {
    struct quota_link *links; /* owned */
    size_t n;
};

/* The charge for a link or a rename. */
struct quota_arrival {
    struct quota_charge charge;
    struct quota_links list;
};

/* A file or a directory is about to get a name in `to`, and thereby enters a
 * quota. Add to a zeroed list the files that keep other names, and would go on
 * counting there. The caller frees the list, also after an error.
 * Errors: -EXDEV a file would have names under two quotas of which neither
 * encloses the other, and it can count towards only one */
MUST_CHECK int quotas_find_links(struct quotas *quotas,
                                 const Gabion__Attr *attr,
                                 uint64_t to,
                                 struct quota_links *list);

/* Reduce the figures to those of the tightest directory quotas above `ino`. */
MUST_CHECK int quotas_limit_statfs(struct quotas *quotas,
                                   uint64_t ino,
                                   struct statvfs *stat);

/* Reduce them further if the quota of the user or of the group has less room.
 * Either may be QUOTA_NO_OWNER. */
MUST_CHECK int quotas_limit_statfs_of_owner(struct quotas *quotas,
                                            uint32_t uid,
                                            uint32_t gid,
                                            struct statvfs *stat);
