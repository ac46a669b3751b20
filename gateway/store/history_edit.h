/* Single steps that change the history of a key. Private to gateway/store/. The
 * caller holds the key's mutex. Errors are those of the calls on the files. */
#pragma once

#include "client/annotation/history_name.h"
#include "gateway/store/change.h"
#include "gateway/store/history.h"

/* The place of an entry in the index. */
struct history_place {
    struct tree index;
    char path[HISTORY_NAME_SIZE];
    struct fs_name name; /* borrows from `path` */
};

/* Create the directories for an entry at the position. */
MUST_CHECK int history_edit_make_place(const struct change *change,
                                       uint64_t position,
                                       struct history_place *ret_place);

/* retention_pin() for the place's directory. */
MUST_CHECK int history_edit_pin_place(struct change *change,
                                      const struct history_place *place);

/* Remove the entry at the position, if there is one. */
MUST_CHECK int history_edit_remove(const struct change *change,
                                   uint64_t position);

/* Create a file that has the bytes and the policy of `source`, unless that is
 * NULL. */
MUST_CHECK int history_edit_publish(struct client *client,
                                    const struct fs_info *source,
                                    struct fs_name name,
                                    struct fs_condition condition,
                                    const struct fs_properties *properties);

/* Store the object's version in its record, so that it has the same one in the
 * history and at the key's path. Costs nothing for an unchanged upload. */
MUST_CHECK int history_edit_record_version(struct change *change,
                                           const struct object *object);

/* Give the current version's tags and grants to its copy in the history, which
 * is locked, or which a mount has made because it may change the file. */
MUST_CHECK int history_edit_update_copy(struct change *change, uint64_t ino);

/* Give a file another name. A directory to which a client is confined is a
 * realm that no hard link may enter or leave, so there the file is copied.
 * So is one that private directories protect: see version_gate.h. */
MUST_CHECK int history_edit_link(struct change *change,
                                 const struct object *object,
                                 struct fs_name name,
                                 struct fs_condition condition,
                                 bool is_at_key);

/* Make a version of the history the current file. Its entry stays, so that a
 * listing in progress cannot miss it. */
MUST_CHECK int history_edit_restore(struct change *change,
                                    const struct history_entry *entry);

/* Find out whether only its directories keep the current file from other users,
 * so that its entry is a copy with narrower permissions. */
MUST_CHECK int history_edit_is_private(const struct change *change,
                                       bool *ret_is);
