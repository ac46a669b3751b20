#include "common/crypto/access_key.h"

#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "common/crypto/aead.h"
#include "common/crypto/digest.h"
#include "common/encoding.h"

/* Lets people and secret scanners recognize an id. */
#define ID_PREFIX "GAB"

constexpr unsigned DERIVED_LENGTH = 40;
constexpr unsigned PADDED_SIZE = ACCESS_KEY_SECRET_SIZE - 1;

static_assert(ACCESS_KEY_SEALED_SIZE == sizeof(struct aead_seal) + PADDED_SIZE,
              "the format of a sealed secret key");

int access_key_generate_master(struct access_key_master *ret_master)
{
    return getentropy(ret_master, sizeof *ret_master) == 0 ? 0 : -errno;
}

int access_key_generate_id(char ret_id[ACCESS_KEY_ID_SIZE])
{
    static const char digits[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZ234567";
    uint8_t random[ACCESS_KEY_ID_SIZE - 1];

    if (getentropy(random, sizeof random) != 0) {
        return -errno;
    }
    memcpy(ret_id, ID_PREFIX, sizeof ID_PREFIX);
    for (size_t i = strlen(ID_PREFIX); i < sizeof random; i++) {
        ret_id[i] = digits[random[i] % 32];
    }
    ret_id[sizeof random] = '\0';
    return 0;
}

bool access_key_is_id(const char *text)
{
    size_t length = strspn(text, "ABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789");

    return length == ACCESS_KEY_ID_SIZE - 1 && text[length] == '\0' &&
           strncmp(text, ID_PREFIX, strlen(ID_PREFIX)) == 0;
}

/* The secret key is the first 160 bits of the HMAC, in hexadecimal. */
int access_key_derive_secret(const struct access_key_master *master,
                             const char *id,
                             char ret_secret[ACCESS_KEY_SECRET_SIZE])
{
    uint8_t mac[DIGEST_SHA256_SIZE];
    int rc = digest_hmac(DIGEST_SHA256, master->bytes, sizeof master->bytes, id,
                         strlen(id), mac);

    if (rc == 0) {
        encoding_to_hex(mac, DERIVED_LENGTH / 2, ret_secret);
    }
    return rc;
}

bool access_key_is_importable(const char *id)
{
    size_t length = strspn(id, "ABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789"
                               "abcdefghijklmnopqrstuvwxyz-_.@");

    return length >= 3 && length < ACCESS_KEY_IMPORTED_ID_SIZE &&
           id[length] == '\0';
}

bool access_key_is_secret(const char *text)
{
    size_t length = 0;

    while (text[length] >= ' ' && text[length] <= '~') {
        length++;
    }
    return length >= 8 && length <= PADDED_SIZE && text[length] == '\0';
}

/* The label is not an id, so no derived secret key reveals the result. */
static int derive_key(const struct access_key_master *master,
                      const char *label,
                      struct cipher_key *ret_key)
{
    static_assert(sizeof ret_key->bytes == DIGEST_SHA256_SIZE, "one HMAC");
    return digest_hmac(DIGEST_SHA256, master->bytes, sizeof master->bytes,
                       label, strlen(label), ret_key->bytes);
}

static int derive_sealing_key(const struct access_key_master *master,
                              struct cipher_key *ret_key)
{
    return derive_key(master, "imported secret keys", ret_key);
}

int access_key_derive_session_key(const struct access_key_master *master,
                                  struct cipher_key *ret_key)
{
    return derive_key(master, "session tokens", ret_key);
}

int access_key_seal(const struct access_key_master *master,
                    const char *id,
                    struct access_key_pair pair,
                    struct access_key_import *ret_import)
{
    struct aead_seal seal = { 0 };
    const struct aead_message message = { (const uint8_t *)id, strlen(id),
                                          ret_import->sealed + sizeof seal,
                                          PADDED_SIZE };
    struct cipher_key key;
    int rc = derive_sealing_key(master, &key);

    assert(access_key_is_importable(pair.id));
    assert(access_key_is_secret(pair.secret));
    memset(ret_import, 0, sizeof *ret_import);
    (void)snprintf(ret_import->id, sizeof ret_import->id, "%s", pair.id);
    if (rc == 0) {
        memcpy(message.data, pair.secret, strlen(pair.secret));
        rc = aead_encrypt(&key, message, &seal);
    }
    memcpy(ret_import->sealed, &seal, sizeof seal);
    explicit_bzero(&key, sizeof key);
    return rc;
}

const char *access_key_public_id(const char *id,
                                 const struct access_key_import *import)
{
    return import->id[0] != '\0' ? import->id : id;
}

int access_key_find_secret(const struct access_key_master *master,
                           const char *id,
                           const struct access_key_import *import,
                           char ret_secret[ACCESS_KEY_SECRET_SIZE])
{
    const struct aead_message message = { (const uint8_t *)id, strlen(id),
                                          (uint8_t *)ret_secret, PADDED_SIZE };
    struct aead_seal seal;
    struct cipher_key key;
    int rc;

    if (import->id[0] == '\0') {
        return access_key_derive_secret(master, id, ret_secret);
    }
    memcpy(&seal, import->sealed, sizeof seal);
    memcpy(ret_secret, import->sealed + sizeof seal, PADDED_SIZE);
    ret_secret[PADDED_SIZE] = '\0';
    rc = derive_sealing_key(master, &key);
    if (rc == 0) {
        rc = aead_decrypt(&key, message, seal);
    }
    explicit_bzero(&key, sizeof key);
    return rc;
}
