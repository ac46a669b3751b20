#include "gateway/auth/temporary_key.h"

#include <assert.h>
#include <errno.h>
#include <string.h>

#include "common/crypto/aead.h"
#include "common/encoding.h"

/* It replaces the "GAB" of a generated id, so no lasting key has the same
 * secret key. */
#define ID_PREFIX "GAT"

/* A token is the base64 of a struct aead_seal and the encrypted session. */
constexpr unsigned SEALED_SIZE_MAX = TEMPORARY_KEY_POLICY_SIZE_MAX + 256u;

bool temporary_key_is_id(const char *text)
{
    size_t length = strspn(text, "ABCDEFGHIJKLMNOPQRSTUVWXYZ234567");

    return length == ACCESS_KEY_ID_SIZE - 1 && text[length] == '\0' &&
           strncmp(text, ID_PREFIX, strlen(ID_PREFIX)) == 0;
}

static struct aead_message message_of(const char *id,
                                      uint8_t *sealed,
                                      size_t size)
{
    return (struct aead_message){ (const uint8_t *)id, strlen(id),
                                  sealed + sizeof(struct aead_seal),
                                  size - sizeof(struct aead_seal) };
}

int temporary_key_issue(struct arena *arena,
                        const struct access_key_master *master,
                        const Gabion__S3Session *session,
                        struct temporary_key *ret_key,
                        char ret_secret[ACCESS_KEY_SECRET_SIZE])
{
    struct aead_seal seal;
    size_t size = sizeof seal + gabion__s3_session__get_packed_size(session);
    uint8_t *sealed = arena_alloc(arena, size);
    char *token = arena_alloc(arena, ENCODING_BASE64_SIZE(size));
    char *id = arena_alloc(arena, ACCESS_KEY_ID_SIZE);
    struct cipher_key key;
    int rc = access_key_generate_id(id);

    assert(size <= SEALED_SIZE_MAX);
    for (size_t i = 0; i < strlen(ID_PREFIX); i++) {
        id[i] = ID_PREFIX[i];
    }
    (void)gabion__s3_session__pack(session, sealed + sizeof seal);
    rc = rc != 0 ? rc : access_key_derive_session_key(master, &key);
    rc = rc != 0 ? rc : aead_encrypt(&key, message_of(id, sealed, size), &seal);
    explicit_bzero(&key, sizeof key);
    if (rc != 0) {
        return rc;
    }
    memcpy(sealed, &seal, sizeof seal);
    encoding_to_base64(sealed, size, token);
    *ret_key = (struct temporary_key){ id, token };
    return access_key_derive_secret(master, id, ret_secret);
}

int temporary_key_open(struct arena *arena,
                       const struct access_key_master *master,
                       struct temporary_key key,
                       const Gabion__S3Session **ret_session,
                       char ret_secret[ACCESS_KEY_SECRET_SIZE])
{
    uint8_t *sealed = arena_reserve(arena, SEALED_SIZE_MAX);
    struct aead_message message;
    struct cipher_key cipher;
    struct aead_seal seal;
    size_t size;
    int rc;

    if (!temporary_key_is_id(key.id) ||
        encoding_from_base64(key.token, SEALED_SIZE_MAX, sealed, &size) != 0 ||
        size <= sizeof seal) {
        return -EBADMSG;
    }
    memcpy(&seal, sealed, sizeof seal);
    message = message_of(key.id, sealed, size);
    rc = access_key_derive_session_key(master, &cipher);
    rc = rc != 0 ? rc : aead_decrypt(&cipher, message, seal);
    explicit_bzero(&cipher, sizeof cipher);
    if (rc != 0) {
        return rc;
    }
    *ret_session = arena_unpack(arena, &gabion__s3_session__descriptor,
                                message.data, message.size);
    return *ret_session != nullptr
               ? access_key_derive_secret(master, key.id, ret_secret)
               : -EBADMSG;
}
