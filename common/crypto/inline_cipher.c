#include "common/crypto/inline_cipher.h"

#include <string.h>

#include "common/random.h"

/* Of what is cut from the end of a run of bytes. */
constexpr uint64_t PART_POSITION_MAX =
    INLINE_POSITION_MAX + (UINT64_C(1) << 32);

constexpr uint64_t EXTENDED_MARK = 7;
constexpr unsigned EXTENDED_SHIFT = OBJECT_KEY_SHIFT - KEY_VERSION_BITS;

uint32_t inline_key_version(uint64_t stream)
{
    uint64_t top = stream >> OBJECT_KEY_SHIFT;
    uint32_t version =
        (uint32_t)(stream >> EXTENDED_SHIFT) % (1u << KEY_VERSION_BITS);

    if (top <= OBJECT_KEYS_MAX) {
        return (uint32_t)top;
    }
    return top == EXTENDED_MARK && key_version_is_extended(version) ? version
                                                                    : 0;
}

static uint64_t make_stream(uint32_t version, uint64_t random)
{
    bool is_extended = key_version_is_extended(version);
    unsigned shift = is_extended ? EXTENDED_SHIFT : OBJECT_KEY_SHIFT;

    return (is_extended ? EXTENDED_MARK << OBJECT_KEY_SHIFT : 0) |
           (uint64_t)version << shift | random >> (64 - shift);
}

/* A stream is that of an object which no session can make: 0 is none. */
static struct object_id object_of(uint32_t realm, uint64_t stream)
{
    struct object_id id = { 0, stream };

    object_id_set_realm(&id, realm);
    object_id_set_key(&id, key_version_in_id(inline_key_version(stream)));
    return id;
}

bool inline_position_is_valid(const struct inline_position *place)
{
    return place->stream == 0 ? place->position == 0
                              : inline_key_version(place->stream) != 0 &&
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
    int rc = key_ring_get(ring, &id, inline_key_version(place->stream), &key);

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
    struct object_id id = object_of(realm, 0);
    uint32_t version;
    struct inline_position place;
    int rc = key_ring_assign(ring, &id, &version);

    if (rc != 0) {
        return rc;
    }
    random_fill(&place, sizeof place);
    place.stream = make_stream(version, place.stream);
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
