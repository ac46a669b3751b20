#include "csi/store/ids.h"

#include <string.h>

#include "common/crypto/digest.h"
#include "common/encoding.h"
#include "common/text/path.h"
#include "common/text/utf8.h"

constexpr int PLAIN_LENGTH_MAX = 63; /* so that two and an '@' make an id */
constexpr unsigned HASH_SIZE = 20;

#define PLAIN_CHARACTERS \
    "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-"

static bool is_plain(const char *name)
{
    size_t n = strspn(name, PLAIN_CHARACTERS);

    return n > 0 && n <= PLAIN_LENGTH_MAX && name[n] == '\0' && name[0] != '-';
}

/* Whether `text` has control characters other than those of `allowed`. */
static bool has_controls(const char *text, const char *allowed)
{
    for (const unsigned char *c = (const void *)text; *c != '\0'; c++) {
        if (((*c < ' ' || *c == 0x7f) && strchr(allowed, *c) == nullptr) ||
            (*c == 0xc2 && c[1] >= 0x80 && c[1] <= 0x9f)) {
            return true;
        }
    }
    return false;
}

int id_from_name(struct call *call, const char *name, char **ret_id)
{
    uint8_t digest[DIGEST_SHA256_SIZE];
    char *id;

    if (name[0] == '\0' || strlen(name) > ID_LENGTH_MAX ||
        !utf8_is_valid(name) || has_controls(name, "\t\n\r")) {
        return CALL_FAIL(call, -EINVAL,
                         "name must have 1 to %d bytes of UTF-8, without "
                         "control characters",
                         ID_LENGTH_MAX);
    }
    if (is_plain(name)) {
        *ret_id = arena_strdup(&call->arena, name);
        return 0;
    }
    if (digest_compute(DIGEST_SHA256, name, strlen(name), digest) != 0) {
        return CALL_FAIL(call, -ENOMEM, "out of memory");
    }
    id = arena_alloc(&call->arena, 2 * HASH_SIZE + 2);
    id[0] = '_';
    encoding_to_hex(digest, HASH_SIZE, id + 1);
    *ret_id = id;
    return 0;
}

bool id_is_claim(const char *id)
{
    return is_plain(id[0] == '_' ? id + 1 : id);
}

/* The claims are excluded, also as they were in a snapshot. */
static bool is_existing_directory(const char *id)
{
    static const char *const forbidden[] = { "", ".", "..", ".snapshots" };

    if (id[0] != '/' || strlen(id) > ID_LENGTH_MAX || !utf8_is_valid(id) ||
        has_controls(id, "") || path_is_within(id, "/" CLAIMS)) {
        return false;
    }
    for (const char *slash = id; slash != nullptr;
         slash = strchr(slash + 1, '/')) {
        size_t n = strcspn(slash + 1, "/");

        for (size_t i = 0; i < sizeof forbidden / sizeof *forbidden; i++) {
            if (n == strlen(forbidden[i]) &&
                memcmp(slash + 1, forbidden[i], n) == 0) {
                return false;
            }
        }
    }
    return true;
}

const char *id_to_path(struct call *call, const char *id)
{
    if (id_is_claim(id)) {
        return arena_printf(&call->arena, CLAIMS "/%s/" CLAIM_DATA, id);
    }
    return is_existing_directory(id) ? arena_strdup(&call->arena, id + 1)
                                     : nullptr;
}

char *id_from_path(struct call *call, const char *path)
{
    static const char prefix[] = "/" CLAIMS "/";

    if (strncmp(path, prefix, strlen(prefix)) == 0) {
        const char *name = path + strlen(prefix);
        size_t n = strcspn(name, "/");
        char *id = arena_copy(&call->arena, name, n);

        return id_is_claim(id) && strcmp(name + n, "/" CLAIM_DATA) == 0
                   ? id
                   : nullptr;
    }
    return is_existing_directory(path) ? arena_strdup(&call->arena, path)
                                       : nullptr;
}
