/* The directory that has the keys of `gabion server` in the clear, and how they
 * get there from the disks' `config` directories: from files that are still in
 * the clear, and from vaults (vault.h).
 *
 * Nothing in it is ever discarded. A file whose content is replaced stays as
 * NAME.former-DIGEST. Errors are those of the filesystem, and are described in
 * `msg`. The process's umask must exclude other users. */
#pragma once

#include "common/err.h"
#include "ctl/server/vault.h"

#define KEY_STORE_VAULT    "vault"        /* in a `config` */
#define KEY_STORE_RECOVERY "recovery.key" /* in the store */
#define KEY_STORE_CONFIRMED                          \
    "recovery.confirmed" /* a copy, once it is saved \
                          */

/* The names of the items that are files. */
extern const char *const key_store_names[VAULT_CONFIRMED];

struct key_store {
    /* Set by the caller, and borrowed. */
    const char *dir;
    const char *const *configs;
    size_t n;
    const char *offered; /* a file with the recovery key; may be NULL */
    /* Neither a server nor its owner uses the files now, so that one which is
     * not intact is damaged, and not half written. */
    bool is_idle;
    bool is_export; /* `dir` may have the files of another cluster */

    /* Set by key_store_unlock(). */
    struct vault *vaults; /* of each of `configs` */
    struct cipher_key recovery;
    bool is_confirmed;

    const char *items[VAULT_N_ITEMS]; /* set by key_store_gather() */
    struct arena arena;               /* owned */
};

/* Read the vaults, and open them with a recovery key from the store, from
 * `offered`, or from their shares. Without one, choose a new key. This writes
 * nothing. Errors: -EIO no random numbers are available */
MUST_CHECK int key_store_unlock(struct key_store *store, struct errmsg *msg);

/* Give the store the newest version of each file, with all data keys.
 * Errors: also -ENOKEY a file is in none of the places */
MUST_CHECK int key_store_gather(struct key_store *store, struct errmsg *msg);

/* Store the recovery key, and whether it is confirmed. */
MUST_CHECK int key_store_save_recovery(struct key_store *store,
                                       struct errmsg *msg);

/* The path of the file `name` in `dir`. */
const char *key_store_path(struct key_store *store,
                           const char *dir,
                           const char *name);

/* Copy the file `path` to the store: as `name`, or as a former version of its
 * file, unless that has the same content. */
MUST_CHECK int key_store_adopt(struct key_store *store,
                               const char *path,
                               const char *name,
                               struct errmsg *msg);
MUST_CHECK int key_store_set_aside(struct key_store *store,
                                   const char *path,
                                   const char *name,
                                   struct errmsg *msg);

/* Check that the store can take the place of `dir`: its files are intact, and
 * have all data keys. Errors: -ENOKEY */
MUST_CHECK int key_store_check_replaces(struct key_store *store,
                                        const char *dir,
                                        struct errmsg *msg);

/* Read a recovery key. White space and hyphens do not matter.
 * Errors: those of text_file_read(); -EINVAL it is none */
MUST_CHECK int key_store_read_recovery(const char *path,
                                       struct cipher_key *ret_key);
MUST_CHECK int key_store_parse_recovery(const char *text,
                                        struct cipher_key *ret_key);

/* The key as a line. */
const char *key_store_print_recovery(const struct cipher_key *key,
                                     struct arena *arena);
