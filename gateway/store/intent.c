/* The path of an intent is that of a history entry, with the version as its
 * position, followed by a tail: "p" or "r", both inodes, and a number that
 * makes the name unique. */
#include "gateway/store/intent.h"

#include <inttypes.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/meta/ino.h"
#include "common/clock.h"
#include "common/mix64.h"

#include "client/annotation/history_name.h"
#include "gateway/auth/users.h"
#include "gateway/store/change.h"

constexpr int INTENT_MODE = 0700;
constexpr unsigned NUMBER_DIGITS = 16;
constexpr unsigned UNIQUE_MASK = 0xffffff;
constexpr unsigned TAIL_LENGTH = 1 + 2 * NUMBER_DIGITS + 6;

static_assert(HISTORY_NAME_PIECE + NUMBER_DIGITS + TAIL_LENGTH <= NAME_MAX,
              "the tail fits the longest name of an entry");

static Gabion__S3__EventType type_of(enum s3_operation operation)
{
    switch (operation) {
    case S3_OP_POST_OBJECT:
        return GABION__S3__EVENT_TYPE__POST;
    case S3_OP_COPY_OBJECT:
        return GABION__S3__EVENT_TYPE__COPY;
    case S3_OP_COMPLETE_MULTIPART_UPLOAD:
        return GABION__S3__EVENT_TYPE__COMPLETE_UPLOAD;
    default:
        return GABION__S3__EVENT_TYPE__PUT;
    }
}

Gabion__S3__Cause *intent_cause(const struct s3_request *request)
{
    struct arena *arena = request->arena;
    Gabion__S3__Cause *cause;

    if (request->bucket->settings->notification == nullptr) {
        return nullptr;
    }
    cause = ARENA_NEW(arena, Gabion__S3__Cause, 1);
    gabion__s3__cause__init(cause);
    cause->type = type_of(request->operation);
    if (request->http != nullptr) { /* not for a lifecycle rule */
        cause->user =
            arena_strdup(arena, request->user != nullptr ? request->user->name
                                                         : "Anonymous");
        cause->address = arena_strdup(request->arena, request->client_address);
        cause->request_id = arena_strdup(arena, request->id);
    }
    return cause;
}

char *intent_format(struct arena *arena, const char *key, struct intent intent)
{
    char path[HISTORY_NAME_SIZE];

    history_name_path(key, intent.version, path);
    return arena_printf(arena, "%s%c%016" PRIx64 "%016" PRIx64 "%06" PRIx64,
                        path, intent.is_put ? 'p' : 'r', intent.ino,
                        intent.next_ino,
                        mix64((uint64_t)clock_mono_ns()) & UNIQUE_MASK);
}

static uint64_t parse_number(const char *digits)
{
    char text[NUMBER_DIGITS + 1] = "";

    memcpy(text, digits, NUMBER_DIGITS);
    return strtoull(text, nullptr, 16);
}

bool intent_parse(const char *path,
                  char ret_key[S3_KEY_SIZE_MAX + 1],
                  struct intent *ret_intent)
{
    size_t length = strlen(path);
    const char *tail;

    if (length <= TAIL_LENGTH) {
        return false;
    }
    tail = path + length - TAIL_LENGTH;
    ret_intent->is_put = tail[0] == 'p';
    ret_intent->ino = parse_number(tail + 1);
    ret_intent->next_ino = parse_number(tail + 1 + NUMBER_DIGITS);
    return (tail[0] == 'p' || tail[0] == 'r') &&
           history_name_parse_path(path, length - TAIL_LENGTH, ret_key,
                                   &ret_intent->version);
}

int intent_begin(struct change *change, struct intent intent)
{
    const struct fs_info *bucket = &change->bucket->info;
    const struct fs_properties properties = { .mode = INTENT_MODE,
                                              .uid = bucket->uid,
                                              .gid = bucket->gid };
    struct tree tree = { .client = change->store->client };
    struct fs_info info = { 0 };
    struct fs_name name;
    int rc;

    assert(change->intent.ino == 0);
    if (change->bucket->settings->notification == nullptr) {
        return 0;
    }
    change->intent.path = intent_format(&change->arena, change->key, intent);
    rc = bucket_make_reserved(change->store, change->bucket, INTENT_DIRECTORY,
                              &tree.root);
    if (rc == 0) {
        rc = tree_make_parent(tree, change->intent.path, bucket->uid,
                              bucket->gid, nullptr, &name);
    }
    if (rc == 0) {
        const struct fs_placement beside = { ino_slot(name.parent),
                                             bucket->policy };

        rc = fs_whole_mkdir(tree.client, name, &properties, &beside, &info);
    }
    change->intent.root = tree.root;
    change->intent.ino = info.ino;
    return rc == -EEXIST ? FS_CONDITION_FAILED : rc;
}

void intent_end(struct change *change, int result)
{
    const struct tree tree = { change->store->client, change->intent.root };
    const struct fs_info info = { .ino = change->intent.ino };
    struct fs_name name;

    change->intent.ino = 0;
    if (info.ino == 0 || result == -ETIMEDOUT || result == -EHOSTUNREACH) {
        return;
    }
    if (result != 0 &&
        annotation_replace(tree.client, &info, annotation_new(&change->arena),
                           info.mode) != 0) {
        return; /* its removal would report a success */
    }
    if (tree_find_parent(tree, change->intent.path, &name) == 0 &&
        fs_whole_rmdir(tree.client, name, nullptr) == 0) {
        tree_prune(tree, change->intent.path);
    }
}
