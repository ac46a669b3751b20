/* The secret files of one disk of `gabion server`, and the links that take
 * their places. Errors are those of the filesystem, and are described in `msg`.
 */
#pragma once

#include "ctl/server/key_store.h"
#include "ctl/server/server_disks.h"

/* Link each name to the store, unless it is still a file. */
MUST_CHECK int key_links_add(struct key_store *store,
                             const struct server_disk *disk,
                             struct errmsg *msg);

/* Replace the files by links too. The disk must have a vault of the store. */
MUST_CHECK int key_links_move_out(struct key_store *store,
                                  const struct server_disk *disk,
                                  struct errmsg *msg);

/* Do so only for the identity that the node saves when it renews its own. */
MUST_CHECK int key_links_move_renewed(struct key_store *store,
                                      const struct server_disk *disk,
                                      struct errmsg *msg);

/* Replace each link by the store's file, or else remove it. */
MUST_CHECK int key_links_move_in(struct key_store *store,
                                 const struct server_disk *disk,
                                 struct errmsg *msg);

/* With --dir: replace each link to the store by its file. */
MUST_CHECK int key_links_resolve(struct key_store *store,
                                 const struct server_disk *disk,
                                 struct errmsg *msg);

/* With --dir: remove the links and cluster.conf from the disk's own `config`,
 * so that a start without --dir asks for it. */
MUST_CHECK int key_links_retire(struct key_store *store,
                                const struct server_disk *disk,
                                struct errmsg *msg);

/* Overwrite and remove the keys and identities in `dir`, and with
 * `with_sealing` any vault and recovery key. The store first gets what it lacks
 * of them. Links stay, and so does a file to which the store links.
 * Errors: also those of key_store_check_replaces() */
MUST_CHECK int key_links_erase(struct key_store *store,
                               const char *dir,
                               bool with_sealing,
                               struct errmsg *msg);

/* Replace the disk's vault. */
MUST_CHECK int key_links_put_vault(struct key_store *store,
                                   const char *config,
                                   const struct vault *vault,
                                   struct errmsg *msg);

bool key_links_is_file(const char *path); /* and no link */
