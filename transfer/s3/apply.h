/* Applying an s3_file to a cluster.
 *
 * The file is passed over twice. The first pass only compares it with the
 * cluster, so that a mistake anywhere changes nothing. The second one compares
 * again, and saves each user and each bucket that differs, in one atomic step
 * each. No state connects the steps, so a run that is interrupted is completed
 * by the next. What the file does not mention is left alone. */
#pragma once

#include "cli/tree_command.h"
#include "common/crypto/access_key.h"

#include "gateway/http/text.h"
#include "gateway/store/store.h"
#include "transfer/s3/s3_file.h"

/* One pass. The pointers are borrowed, except for `call.map`. */
struct apply {
    struct s3_file *file;
    struct tree_call call; /* its map is counted, and follows the changes */
    struct access_key_master master;
    struct store *store;
    struct users *users;
    bool is_saving;
    /* What the users so far would add to the map, if the pass is not saving. */
    size_t n_new_clients;
    int64_t identities_growth;
};

/* Bring a user and its keys, or a bucket, into line with the file if the pass
 * is saving. Adds a line to `changes` for each difference, and allocates in its
 * arena. The user is named by its own section, or by that of one of its keys.
 *
 * Errors, described in the file's message: -EINVAL; those of s3_user_put() and
 * client/api/fs_whole.h; -EIO */
MUST_CHECK int apply_user(struct apply *apply,
                          const struct s3_section *section,
                          struct text *changes);
MUST_CHECK int apply_bucket(struct apply *apply,
                            const struct s3_section *section,
                            struct text *changes);

/* Check that a directory exists or can be created at the `path` that a line
 * needs. Errors, described in the file's message: those of client_check_path()
 */
MUST_CHECK int apply_check_directory(const struct apply *apply,
                                     unsigned line,
                                     const char *path);

/* Check a section [policy NAME]. Errors: -EINVAL */
MUST_CHECK int apply_check_policy(struct s3_file *file,
                                  const struct s3_section *section,
                                  struct arena *arena);

/* Whether the cluster or the file has the user. */
bool apply_has_user(const struct apply *apply, const char *name);
