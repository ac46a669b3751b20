#include "common/crypto/inline_cipher.h"

#include <errno.h>
#include <string.h>
#include <sys/random.h>

/* Of what is cut from the end of a run of bytes. */
#define PART_POSITION_MAX (INLINE_POSITION_MAX + (UINT64_C(1) << 32))

/* A stream is that of an object which no session can make: 0 is none. */
static struct object_id object_of(uint32_t realm, uint64_t stream)
{
    struct object_id id = { 0, stream };

    object_id_set_realm(&id, realm);
    object_id_set_key(&id, (uint32_t)(stream >> OBJECT_KEY_SHIFT));
    return id;
}

bool inline_position_is_valid(const struct inline_position *place)
{
    uint64_t key = place->stream >> OBJECT_KEY_SHIFT;

    return place->stream == 0 ? place->position == 0
                              : key >= 1 && key <= OBJECT_KEYS_MAX &&
                                    place->position < PART_POSITION_MAX;
}

static int apply(struct key_ring *ring,
                 uint32_t realm,
                 const struct inline_position *place,
                 const uint8_t *from,
                 size_t length,
                 uint8_t *to)
{
    struct object_id id = object_of(realm, place->stream);
    struct cipher_key key;
    int rc = key_ring_get(ring, &id, &key);

    if (rc == 0) {
        rc = cipher_apply(&key, place->position, from, length, to);
        cipher_key_wipe(&key);
    }
    return rc;
}

int inline_encrypt(struct key_ring *ring,
                   uint32_t realm,
                   const uint8_t *from,
                   size_t length,
                   uint8_t *to,
                   struct inline_position *ret_place)
{
    struct object_id newest = { 0, 0 };
    struct inline_position place;
    int rc = key_ring_assign(ring, &newest);

    if (rc != 0) {
        return rc;
    }
    if (getrandom(&place, sizeof place, 0) != sizeof place) {
        return -EIO;
    }
    place.stream = newest.session | place.stream >> (64 - OBJECT_KEY_SHIFT);
    place.position %= INLINE_POSITION_MAX;
    *ret_place = place;
    return apply(ring, realm, &place, from, length, to);
}

int inline_decrypt(struct key_ring *ring,
                   uint32_t realm,
                   const struct inline_position *place,
                   const uint8_t *from,
                   size_t length,
                   uint8_t *to)
{
    if (place->stream == 0) {
        memmove(to, from, length);
        return 0;
    }
    return apply(ring, realm, place, from, length, to);
}
