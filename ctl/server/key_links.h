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

/* Replace the disk's vault. */
MUST_CHECK int key_links_put_vault(struct key_store *store,
                                   const char *config,
                                   const struct vault *vault,
                                   struct errmsg *msg);

bool key_links_is_file(const char *path); /* and no link */
