/* The inodes and names that a front end's cache has. An inode is *known* while
 * it is referenced. Only the name under which it was last returned is recorded,
 * however old that is. No call here needs the cluster, except
 * the last two. Thread-safe. */
#pragma once

#include "client/api/fs.h"

struct fs_known {
    uint64_t parent; /* 0: it has had no name */
    char name[NAME_MAX + 1];
    bool has_name; /* that name has not been dropped or given to another */
    bool is_open;
    bool was_opened; /* so the cache may have pages of it */
    bool has_stat;   /* otherwise only the type and number are valid */
    bool is_fresh;   /* fs_getattr() would need no RPC */
    uint32_t generation;
    struct stat stat; /* the last known attributes, without pending changes */
};

/* Returns whether the inode is known. `ret_known` may be NULL. */
bool fs_known_get(struct client *client,
                  uint64_t ino,
                  struct fs_known *ret_known);

/* Whether a program on this mount has the file open for writing. */
bool fs_known_is_written(struct client *client, uint64_t ino);

typedef void fs_known_cb(void *context, uint64_t ino, mode_t type);

/* Visit the known inodes to which recorded names lead from the directory `top`.
 * Out of memory, none is visited. */
void fs_known_visit_below(struct client *client,
                          uint64_t top,
                          fs_known_cb *visit,
                          void *context);

/* The number that stat(2) shows for an inode. */
uint64_t fs_known_st_ino(const struct client *client, uint64_t ino);

/* The known inode that has this name, or 0. */
uint64_t fs_known_at(struct client *client, uint64_t parent, const char *name);

/* That inode if it is a directory, and 0 after fs_known_let_go(). */
uint64_t fs_known_directory_at(struct client *client,
                               uint64_t parent,
                               const char *name);

/* Record that the cache may drop its entry of the name. Until then, listings
 * give the cache no other inode in place of a directory. */
void fs_known_let_go(struct client *client, uint64_t parent, const char *name);

/* The path of a directory by the recorded names, with a slash after each. */
void fs_known_path(struct client *client,
                   uint64_t ino,
                   char ret_path[PATH_MAX]);

/* Get an entry, with a reference, for the reply to a lookup that is in
 * progress. The cache will discard its attributes, which may be outdated.
 * Returns false if the inode is unknown. */
bool fs_known_repeat_entry(struct client *client,
                           uint64_t ino,
                           struct fs_entry *ret_entry);

/* List the known inodes, and perhaps others. The caller frees `*ret_inos`.
 * Errors: -ENOMEM */
MUST_CHECK int fs_known_list(struct client *client,
                             uint64_t **ret_inos,
                             size_t *ret_n);

/* Add a reference, as a lookup does. Returns false if the inode is unknown. */
bool fs_known_ref(struct client *client, uint64_t ino);

/* Record that the cache gives the inode this name, or that it drops a name. */
void fs_known_set_name(struct client *client,
                       uint64_t ino,
                       uint64_t parent,
                       const char *name);
void fs_known_drop_name(struct client *client,
                        uint64_t parent,
                        const char *name);

/* Ask the cache whether it still has the inode's name, and drop that if not.
 * Returns whether it may have it. */
typedef bool fs_known_probe(uint64_t parent, const char *name);
bool fs_known_confirm_name(struct client *client,
                           uint64_t ino,
                           fs_known_probe *probe);

/* Record whether the cache may have the directory in another parent. */
void fs_known_set_moving(struct client *client, uint64_t ino, bool is_moving);

/* Another client has changed the inode at this time. Invalidate what is cached
 * from before, because the recall of its lease may still be in flight. */
void fs_known_expire(struct client *client, uint64_t ino, int64_t changed_ns);

/* Get the inode that has the name now, or 0, and record nothing.
 * Errors: those of fs_lookup() */
MUST_CHECK int fs_known_resolve(struct client *client,
                                uint64_t parent,
                                const char *name,
                                uint64_t *ret_ino);

/* Find the present path of a directory below the client's root, with a slash
 * after each name. This lists the directories above it, and records the names
 * of those that are known without one. Errors: -ENOENT it has none;
 * -ENAMETOOLONG; those of fs_readdir() */
MUST_CHECK int fs_known_find_path(struct client *client,
                                  uint64_t directory,
                                  char ret_path[PATH_MAX]);
