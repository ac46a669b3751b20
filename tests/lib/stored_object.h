/* A small object on nodes in memory, for what looks after blocks. */
#pragma once

#include <stdint.h>

#include "common/object/objio.h"
#include "tests/lib/block_fake.h"

constexpr unsigned K = 4;
constexpr unsigned M = 2;
constexpr unsigned N = K + M;
constexpr unsigned UNIT = 8192;
constexpr unsigned NODES = 8;
constexpr unsigned STRIPE = K * UNIT;

/* Two full stripes and one of 100 bytes, whose last blocks are zeros. */
constexpr unsigned SIZE = 2 * STRIPE + 100u;

extern struct block_fake *fake;
extern struct placement *placement;
extern struct objio *objio;
extern const struct objio_policy policy;
extern struct object_info object;

/* The nodes, without the object. */
void open_nodes(void);
void close_nodes(void);

/* Store it on all its homes, durably; compressed if its unit has that flag. */
void put_object(void);
/* The node for the block of this index. */
uint32_t home(uint32_t index);
