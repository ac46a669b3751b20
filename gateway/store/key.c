#include "gateway/store/key.h"

#include <limits.h>
#include <string.h>

#include "client/annotation/version_id.h"
#include "gateway/protocol/encoding.h"
#include "gateway/store/store.h"

static bool name_is(const char *name, size_t length, const char *text)
{
    return length == strlen(text) && memcmp(name, text, length) == 0;
}

static const char *name_defect(const char *name, size_t length)
{
    if (length == 0) {
        return "it starts with a slash or has two slashes in a row";
    }
    if (length > NAME_MAX) {
        return "it has more than 255 bytes without a slash";
    }
    if (name_is(name, length, ".") || name_is(name, length, "..")) {
        return "it has \".\" or \"..\" as a component";
    }
    return nullptr;
}

const char *key_defect(const char *key)
{
    if (key[0] == '\0') {
        return "it is empty";
    }
    if (!utf8_is_valid(key)) {
        return "it is not UTF-8";
    }
    if (name_is(key, strcspn(key, "/"), STORE_RESERVED_NAME)) {
        return "the name " STORE_RESERVED_NAME " is reserved";
    }
    while (*key != '\0') {
        size_t length = strcspn(key, "/");
        const char *defect = name_defect(key, length);

        if (defect != nullptr) {
            return defect;
        }
        key += key[length] == '/' ? length + 1 : length;
    }
    return nullptr;
}

enum s3_error key_check(struct s3_request *request, const char *key)
{
    const char *defect;

    if (strlen(key) > S3_KEY_SIZE_MAX) {
        return S3_KEY_TOO_LONG;
    }
    defect = key_defect(key);
    if (defect != nullptr) {
        return s3_fail(request, S3_INVALID_OBJECT_NAME,
                       "The key cannot be stored as a path: %s.", defect);
    }
    return S3_OK;
}

bool key_is_folder(const char *key)
{
    size_t length = strlen(key);

    return length > 0 && key[length - 1] == '/';
}

uint64_t key_hash(const char *key)
{
    return version_id_hash_key(key);
}
