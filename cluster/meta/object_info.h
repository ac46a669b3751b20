/* Decodes the validated description of an object in a layout. */
#pragma once

#include "common/object/objio.h"
#include "proto/metadata.pb-c.h"

static inline struct object_info object_info_decode(
    const Gabion__ObjectInfo *from)
{
    struct object_info object = { .size = from->size,
                                  .k = from->k,
                                  .m = from->m,
                                  .unit = from->unit,
                                  .missing = from->missing,
                                  .is_narrow = from->is_narrow };

    object_id_decode(from->id.data, &object.id);
    return object;
}

/* The shard that owns the object. */
static inline uint32_t object_info_owner(const Gabion__ObjectInfo *object)
{
    struct object_id id;

    object_id_decode(object->id.data, &id);
    return object_id_shard(&id);
}
