/* The description of an object or a version in a listing. */
#pragma once

#include <stdint.h>

#include "gateway/bucket/page.h"
#include "gateway/store/object.h"

/* The pointers are borrowed. */
struct object_xml {
    struct s3_request *request;
    struct xml_writer *xml;
    const struct page_query *query;
    bool has_owners;

    /* Private and zero at first: the last owner, whom most objects share. */
    uint64_t owner;
    const char *owner_name;
};

/* Add the key and the properties of an object or a delete marker to the open
 * element. */
void object_xml_add(struct object_xml *out,
                    const char *key,
                    const struct object *object);
