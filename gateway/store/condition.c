#include "gateway/store/condition.h"

#include <string.h>

#include "gateway/protocol/date.h"

#define SEPARATORS ", \t"

bool condition_is_set(const struct condition *condition)
{
    return condition->if_match != nullptr ||
           condition->if_none_match != nullptr || condition->has_size ||
           condition->has_mtime || condition->unchanged != nullptr;
}

struct span {
    const char *start;
    size_t length;
};

static struct span unquote(struct span tag)
{
    if (tag.length >= 2 && tag.start[0] == '"' &&
        tag.start[tag.length - 1] == '"') {
        return (struct span){ tag.start + 1, tag.length - 2 };
    }
    return tag;
}

static bool matches(struct span tag, struct span etag, bool accepts_weak)
{
    if (tag.length == 1 && tag.start[0] == '*') {
        return true;
    }
    if (accepts_weak && strncmp(tag.start, "W/", 2) == 0) {
        tag = (struct span){ tag.start + 2, tag.length - 2 };
    }
    tag = unquote(tag);
    return tag.length > 0 && tag.length == etag.length &&
           memcmp(tag.start, etag.start, tag.length) == 0;
}

bool condition_lists_etag(const char *list, const char *etag, bool accepts_weak)
{
    struct span wanted = unquote((struct span){ etag, strlen(etag) });

    list += strspn(list, SEPARATORS);
    while (*list != '\0') {
        struct span tag = { list, strcspn(list, SEPARATORS) };

        if (matches(tag, wanted, accepts_weak)) {
            return true;
        }
        list += tag.length;
        list += strspn(list, SEPARATORS);
    }
    return false;
}

/* The ctime of a folder also changes with its entries. */
static bool is_same(const struct object *a, const struct object *b)
{
    return a->info.ino == b->info.ino && a->mtime_ns == b->mtime_ns &&
           a->info.content_version == b->info.content_version &&
           (S_ISDIR(a->info.mode) || a->info.ctime_ns == b->info.ctime_ns);
}

static bool holds(const struct condition *condition,
                  const struct object *object)
{
    if (condition->if_match != nullptr &&
        !condition_lists_etag(condition->if_match, object->etag, false)) {
        return false;
    }
    if (condition->if_none_match != nullptr &&
        condition_lists_etag(condition->if_none_match, object->etag, true)) {
        return false;
    }
    if (condition->unchanged != nullptr &&
        !is_same(condition->unchanged, object)) {
        return false;
    }
    if (condition->has_size && condition->size != object->size) {
        return false;
    }
    return !condition->has_mtime ||
           condition->mtime_s == object->mtime_ns / NS_PER_S;
}

enum s3_error condition_check(const struct condition *condition,
                              const struct object *object)
{
    if (object == nullptr) {
        return condition->if_match != nullptr ? S3_NO_SUCH_KEY : S3_OK;
    }
    return holds(condition, object) ? S3_OK : S3_PRECONDITION_FAILED;
}
