/* Encoding and decoding of annotations, whose format proto/annotation.proto
 * defines. Everything that these functions return is in the arena. */
#pragma once

#include <sys/stat.h>

#include "common/err.h"
#include "common/memory/arena.h"
#include "proto/annotation.pb-c.h"

#include "client/api/fs_whole.h"

/* Return an annotation without content, in the current format. */
Gabion__S3__Annotation *annotation_new(struct arena *arena);

/* Return an object record whose `acl` and `content` are present and empty. */
Gabion__S3__Object *annotation_new_object(struct arena *arena);

/* Return bucket settings whose `acl` is present and empty. */
Gabion__S3__Bucket *annotation_new_bucket(struct arena *arena);

/* Return a pair with copies of both strings. */
Gabion__S3__Pair *annotation_new_pair(struct arena *arena,
                                      const char *name,
                                      const char *value);

/* The permissions for others, S_IROTH and S_IWOTH, that go with a grant. */
static inline mode_t annotation_public_mode(const Gabion__S3__Grant *grant)
{
    return grant->group != 1 ? 0
                             : ((grant->permission & 1) != 0 ? S_IROTH : 0) |
                                   ((grant->permission & 2) != 0 ? S_IWOTH : 0);
}

/* Decode an annotation, which may be empty. Each Bucket in the result has an
 * `acl`, each Object has an `acl` and a `content`, and an Upload has an
 * `object`. The sizes of digests and parts are consistent.
 *
 * Errors: -EBADMSG  The bytes are invalid, or their format is unknown. */
MUST_CHECK int annotation_decode(struct arena *arena,
                                 struct fs_annotation bytes,
                                 Gabion__S3__Annotation **ret_annotation);

struct fs_annotation annotation_encode(
    struct arena *arena,
    const Gabion__S3__Annotation *annotation);

/* Move the bytes of `info->annotation` into the arena. Afterwards `info` must
 * not be passed to fs_info_clear(). */
void annotation_adopt(struct arena *arena, struct fs_info *info);

/* Replace the annotation of the inode if it is still that of `info`, and set
 * its permissions to `mode` if those differ from the ones in `info`.
 * Errors: those of fs_whole_annotate() */
MUST_CHECK int annotation_replace(struct client *client,
                                  const struct fs_info *info,
                                  const Gabion__S3__Annotation *annotation,
                                  mode_t mode);
