/* Keeping the attributes of a message after it has been freed. */
#pragma once

#include "proto/metadata.pb-c.h"

/* The copy lacks the fields of later releases, which belong to the message. */
static inline Gabion__Attr attr_copy(const Gabion__Attr *attr)
{
    Gabion__Attr copy = *attr;

    copy.base.n_unknown_fields = 0;
    copy.base.unknown_fields = nullptr;
    return copy;
}
