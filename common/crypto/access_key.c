#include "common/crypto/access_key.h"

#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "common/crypto/digest.h"
#include "common/encoding.h"

/* Lets people and secret scanners recognize an id. */
#define ID_PREFIX "GAB"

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
        encoding_to_hex(mac, (ACCESS_KEY_SECRET_SIZE - 1) / 2, ret_secret);
    }
    return rc;
}
