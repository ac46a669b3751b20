/* The commands of `gabion s3 user` that show and change the keys of a user.
 *
 * A call's first operand is the user's name, and its request is a struct
 * client_request. All errors are described in `msg`, and include those of
 * s3_identity_save() and s3_master_read(). */
#pragma once

#include "cli/admin/s3_identity.h"
#include "ctl/identity/client_command.h"

/* A user while a command reads or changes it. */
struct s3_edit {
    const struct tree_call *call;              /* borrowed */
    const struct cluster_client_entry *client; /* borrowed from its map */
    struct arena arena;                        /* owned */
    Gabion__S3Identity *identity;              /* a copy in the arena */
    struct access_key_master master;
};

typedef int s3_edit_cb(struct s3_edit *edit, struct errmsg *msg);

/* Load the call's user, and return the result of `run`. Errors: -ENOENT */
MUST_CHECK int s3_edit_run(const struct tree_call *call,
                           s3_edit_cb *run,
                           struct errmsg *msg);

/* Store `edit->identity`. */
MUST_CHECK int s3_edit_save(struct s3_edit *edit, struct errmsg *msg);
void s3_edit_close(struct s3_edit *edit);

/* Find a user. It is borrowed from the map. Errors: -ENOENT */
MUST_CHECK int s3_key_find_user(const struct cluster_map *map,
                                const char *name,
                                const struct cluster_client_entry **ret_client,
                                struct errmsg *msg);

/* Find the key that --key names, or else the first. Errors: -ENOENT */
MUST_CHECK int s3_key_select(const struct s3_edit *edit,
                             Gabion__S3Key **ret_key,
                             struct errmsg *msg);

/* Append a key to the identity, as --import and --expires specify.
 * Errors: -EEXIST the user has this access key; -EINVAL the date has passed */
MUST_CHECK int s3_key_issue(struct s3_edit *edit,
                            Gabion__S3Key **ret_key,
                            struct errmsg *msg);

/* Print a key with its secret key, unless `call->file` is NULL. */
MUST_CHECK int s3_key_print(const struct s3_edit *edit,
                            const Gabion__S3Key *key,
                            struct errmsg *msg);

/* A user in JSON, with `id`, which may be NULL, as its access key. */
json_t *s3_key_user_json(const struct cluster_client_entry *client,
                         const char *id);

/* A stored policy in JSON; null for none. */
json_t *s3_key_policy_json(const char *policy);

/* Check --expires, --overlap and --duration. Errors: -EINVAL */
MUST_CHECK int s3_key_check_times(const struct tree_call *call,
                                  struct errmsg *msg);

/* The commands show, rotate, keys, remove-key and secret. Errors: -ENOENT */
MUST_CHECK int s3_key_show(const struct tree_call *call, struct errmsg *msg);
MUST_CHECK int s3_key_rotate(const struct tree_call *call, struct errmsg *msg);
MUST_CHECK int s3_key_list(const struct tree_call *call, struct errmsg *msg);
MUST_CHECK int s3_key_remove(const struct tree_call *call, struct errmsg *msg);
MUST_CHECK int s3_key_print_master(const struct tree_call *call,
                                   struct errmsg *msg);
