/* What a change tells the readers of the feed, in a bucket with notifications.
 *
 * The feed shows names and inodes. A new object or delete marker therefore has
 * its Cause in its record. The removal of a version and the change of a folder
 * leave no such record, so an *intent* surrounds them: an empty directory in
 * .gabion-s3/intents/ whose name describes the change. It is created before the
 * visible step, annotated if the change fails, and then removed. A killed
 * gateway leaves it until the bucket is deleted. */
#pragma once

#include <stdint.h>

#include "gateway/store/bucket.h"

#define INTENT_DIRECTORY "intents"
#define INTENT_KEY       STORE_RESERVED_NAME "/" INTENT_DIRECTORY "/"

struct change;

struct intent {
    bool is_put; /* of a folder; otherwise a removal */
    uint64_t version;
    uint64_t ino;      /* of that version or folder */
    uint64_t next_ino; /* of the version that becomes current instead, or 0 */
};

/* Describe a request that creates an object or a delete marker. Returns NULL if
 * its bucket has no notifications. */
Gabion__S3__Cause *intent_cause(const struct s3_request *request);

/* Create the intent of this attempt, if the bucket has notifications.
 * Errors: those of client/api/fs_whole.h */
MUST_CHECK int intent_begin(struct change *change, struct intent intent);

/* Remove the attempt's intent, if it has one. `result` is the attempt's. */
void intent_end(struct change *change, int result);

/* Return a new path for an intent, below the directory of the intents. */
char *intent_format(struct arena *arena, const char *key, struct intent intent);

/* Decode such a path. Returns false if it is none. */
bool intent_parse(const char *path,
                  char ret_key[S3_KEY_SIZE_MAX + 1],
                  struct intent *ret_intent);
