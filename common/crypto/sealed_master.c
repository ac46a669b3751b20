#include "common/crypto/sealed_master.h"

#include <errno.h>
#include <inttypes.h>

#include "common/crypto/digest.h"

static struct aead_message message_of(struct sealed_master *sealed)
{
    return (struct aead_message){ sealed->number, sizeof sealed->number,
                                  sealed->master.bytes, sizeof sealed->master };
}

/* If `*number` is 0, it is set to that of the file's lowest key. */
static int derive_key(const char *path,
                      uint32_t *number,
                      struct cipher_key *ret_key,
                      struct errmsg *msg)
{
    static const char label[] = "gabion sealed secrets";
    struct key_file file;
    int rc = key_file_read(path, &file, msg);

    if (rc != 0) {
        return rc;
    }
    for (uint32_t i = 1; *number == 0 && i <= KEY_NUMBER_MAX; i++) {
        *number = file.is_present[i] ? i : 0;
    }
    if (*number > KEY_NUMBER_MAX || !file.is_present[*number]) {
        errmsg_set(msg, "key %" PRIu32 " is not in %s", *number, path);
        rc = -ENOKEY;
    } else {
        rc = digest_hmac(DIGEST_SHA256, &file.keys[*number], CIPHER_KEY_SIZE,
                         label, sizeof label, ret_key->bytes);
    }
    key_file_clear(&file);
    return rc;
}

int sealed_master_make(const char *path,
                       const struct access_key_master *master,
                       struct sealed_master *ret_sealed,
                       struct errmsg *msg)
{
    struct cipher_key key;
    uint32_t number = 0;
    int rc = derive_key(path, &number, &key, msg);

    if (rc == 0) {
        *ret_sealed = (struct sealed_master){
            .master = *master,
            .number = { (uint8_t)(number >> 8), (uint8_t)number },
        };
        rc = aead_encrypt(&key, message_of(ret_sealed), &ret_sealed->seal);
        cipher_key_wipe(&key);
    }
    return rc;
}

int sealed_master_open(const char *path,
                       struct sealed_master sealed,
                       struct access_key_master *ret_master,
                       struct errmsg *msg)
{
    uint32_t number = (uint32_t)(sealed.number[0] << 8 | sealed.number[1]);
    struct cipher_key key;
    int rc = derive_key(path, &number, &key, msg);

    if (rc == 0) {
        rc = aead_decrypt(&key, message_of(&sealed), sealed.seal);
        cipher_key_wipe(&key);
    }
    if (rc == -EBADMSG) {
        errmsg_set(msg, "it needs the former key %" PRIu32 " in %s", number,
                   path);
        return -ENOKEY;
    }
    if (rc == 0) {
        *ret_master = sealed.master;
    }
    return rc;
}
