/* Changes of a key that has a history. Private to gateway/store/.
 *
 * The caller holds the key's mutex and has called change_look(). The mutex
 * orders the gateways; conditions protect against mounts, which do not take it.
 * A change has several steps, of which exactly one (*) is visible:
 *
 *   put                    link the current file into the history
 *                          * replace it
 *   delete                 link the current file into the history
 *                          add a delete marker above it
 *                          * remove the current file
 *   delete the current     remove its link from the history
 *   version                * link the next version to the path, or remove it
 *   delete the newest      * link the next version to the path
 *   delete marker          remove the marker
 *
 * A new null version or null marker also replaces the old one, which is removed
 * last. history_is_hidden() hides whatever the other steps leave behind if the
 * gateway is killed, and the next change of the key begins by removing it. */
#pragma once

#include <stdint.h>

#include "gateway/store/change.h"
#include "gateway/store/delete.h"

/* Prepare to replace the current file, and set the version in the record of its
 * successor. An id that the client has received is `promised`, or else that is
 * 0. */
MUST_CHECK int versioning_begin_put(struct change *change,
                                    uint64_t promised,
                                    Gabion__S3__Object *record);

/* Clean up after the current file has been replaced. A failure is ignored: what
 * remains is hidden, and is removed later. */
void versioning_finish(struct change *change);

/* Delete the key by adding a delete marker. Errors: CHANGE_REFUSED */
MUST_CHECK int versioning_add_marker(struct change *change,
                                     uint64_t owner,
                                     struct deletion_result *ret_result);

/* Remove one version or delete marker, if it exists. Errors: CHANGE_REFUSED */
MUST_CHECK int versioning_remove(struct change *change,
                                 uint64_t version,
                                 struct deletion_result *ret_result);

/* The remaining functions are for locked versions: see retention.h. */

/* Pin the directories for a new version in `directory`, and get its anchor. */
MUST_CHECK int versioning_pin(struct change *change,
                              uint64_t directory,
                              uint64_t *ret_anchor);

/* Read the current file again, and link it into the history. */
MUST_CHECK int versioning_archive(struct change *change);

/* A retention belongs to a file, so another key of that file could lift it.
 * Errors: -EMLINK the file has a name that is not one of this version */
MUST_CHECK int versioning_check_unshared(struct change *change,
                                         uint64_t version);

/* Change the retention of a version.
 * Errors: CHANGE_REFUSED it does not exist; those of fs_whole_retain() */
MUST_CHECK int versioning_retain(struct change *change,
                                 uint64_t version,
                                 struct fs_retain retain);
