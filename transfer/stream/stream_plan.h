/* Building and checking the plan of a stream. A zeroed plan is empty. */
#pragma once

#include "transfer/stream/stream.h"

/* Append a node without names, or a name of the last node. Their texts must
 * outlive the plan. Errors: -ENOMEM */
MUST_CHECK int stream_plan_add_node(struct stream_plan *plan,
                                    struct stream_node node);
MUST_CHECK int stream_plan_add_name(struct stream_plan *plan,
                                    struct stream_name name);

/* Copy less than PATH_MAX bytes into the plan, as a string. Returns NULL when
 * out of memory. */
const char *stream_plan_keep(struct stream_plan *plan,
                             ProtobufCBinaryData text);

/* Check the rules of stream.h, and set the depths. Returns NULL, or a static
 * description of the fault. */
const char *stream_plan_check(struct stream_plan *plan);

/* The first name that a node has on a side, or NULL. */
const struct stream_name *stream_plan_name(const struct stream_plan *plan,
                                           size_t node,
                                           enum stream_side side);

/* The end of that name's path in a checked plan, for messages: "a/b", or "."
 * without a name. */
struct stream_path {
    char text[NAME_MAX + 8];
};
struct stream_path stream_plan_path(const struct stream_plan *plan,
                                    size_t node,
                                    enum stream_side side);

void stream_plan_close(struct stream_plan *plan);
