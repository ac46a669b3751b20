/* TrashEntry.key: a directory's inode number and a name in it. */
#pragma once

#include <assert.h>
#include <endian.h>
#include <string.h>

#include "cluster/validate/validate.h"

constexpr size_t TRASH_KEY_MAX = sizeof(uint64_t) + NAME_LENGTH_MAX;

/* The most entries or rules in one message. */
constexpr unsigned TRASH_PAGE_MAX = 1024;

static inline bool trash_key_is_valid(const ProtobufCBinaryData *key)
{
    return key->len > sizeof(uint64_t) && key->len <= TRASH_KEY_MAX;
}

/* Build a key in `space`. */
static inline ProtobufCBinaryData trash_key(uint64_t parent,
                                            const ProtobufCBinaryData *name,
                                            uint8_t space[TRASH_KEY_MAX])
{
    const uint64_t encoded = htobe64(parent);

    assert(name->len > 0 && name->len <= NAME_LENGTH_MAX);
    memcpy(space, &encoded, sizeof encoded);
    memcpy(space + sizeof encoded, name->data, name->len);
    return (ProtobufCBinaryData){ sizeof encoded + name->len, space };
}

static inline uint64_t trash_key_parent(const ProtobufCBinaryData *key)
{
    uint64_t encoded;

    assert(trash_key_is_valid(key));
    memcpy(&encoded, key->data, sizeof encoded);
    return be64toh(encoded);
}

/* The name, which is borrowed from the key. */
static inline ProtobufCBinaryData trash_key_name(const ProtobufCBinaryData *key)
{
    assert(trash_key_is_valid(key));
    return (ProtobufCBinaryData){ key->len - sizeof(uint64_t),
                                  key->data + sizeof(uint64_t) };
}
