/* The coding that the data of a file has kept from an earlier default policy.
 */
#pragma once

#include <stdint.h>

#include "proto/metadata.pb-c.h"

/* A search through the pages of a file's layout. */
struct stored_coding {
    Gabion__GetLayoutRequest request; /* for the next page */
    bool is_done;
    uint32_t current; /* the default policy */
    uint32_t former;  /* the weakest other coding so far; 0: none */
};

/* The search is done at once unless `attr` is of a file without a policy. */
struct stored_coding stored_coding_begin(const Gabion__Attr *attr,
                                         uint32_t default_policy);

/* Examine the reply to `search->request`, and free it. */
void stored_coding_take(struct stored_coding *search,
                        Gabion__GetLayoutReply *page);
