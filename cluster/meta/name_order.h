/* The order of names in ListByName: by unsigned bytes, with a name before all
 * names that extend it. SQLite orders BLOBs in the same way. */
#pragma once

#include <string.h>

#include <protobuf-c/protobuf-c.h>

/* Negative, 0 or positive if `a` is before, equal to or after `b`. */
static inline int name_order_compare(const ProtobufCBinaryData *a,
                                     const ProtobufCBinaryData *b)
{
    size_t size = a->len < b->len ? a->len : b->len;
    int order = size > 0 ? memcmp(a->data, b->data, size) : 0;

    return order != 0 ? order : (a->len > b->len) - (a->len < b->len);
}

static inline bool name_order_has_prefix(const ProtobufCBinaryData *name,
                                         const ProtobufCBinaryData *prefix)
{
    return prefix->len == 0 ||
           (name->len >= prefix->len &&
            memcmp(name->data, prefix->data, prefix->len) == 0);
}
