/* A *key version* names the key of some data within its realm:
 *
 *   11 bits generation of the realm | 11 bits number of the cluster key
 *
 * The versions up to OBJECT_KEYS_MAX fit into an object id. Data records any
 * other, *extended* one in a form that releases up to 0.3.0 reject, so that
 * they never decrypt it with a wrong key. */
#pragma once

#include "common/object_id.h"

constexpr unsigned KEY_NUMBER_BITS = 11;
constexpr unsigned KEY_VERSION_BITS = 22;
constexpr unsigned KEY_NUMBER_MAX = 2047;
constexpr unsigned KEY_GENERATION_MAX = 2047;

static inline uint32_t key_version_number(uint32_t version)
{
    return version & KEY_NUMBER_MAX;
}

static inline uint32_t key_version_generation(uint32_t version)
{
    return version >> KEY_NUMBER_BITS;
}

static inline bool key_version_is_extended(uint32_t version)
{
    return version > OBJECT_KEYS_MAX;
}

/* The key field of the id of an object with this version. */
static inline uint32_t key_version_in_id(uint32_t version)
{
    return key_version_is_extended(version) ? OBJECT_KEYS_MAX : version;
}
