/* What the healer does with a portion of objects: find out where their blocks
 * are, and have those that are not at home brought there. For one thread. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/object/ec.h"
#include "common/object/placement.h"
#include "storaged/meta/jobs/heal_nodes.h"
#include "storaged/meta/query/meta_read_repair.h"

#define HEAL_PORTION 256u /* objects that are looked at together */

/* Masks have bit i set for block i: that block of each stripe. */
struct heal_object {
    struct meta_stored stored;
    const uint32_t *list;            /* borrowed: nodes of its partition */
    uint32_t home;                   /* known to be at home */
    uint32_t found;                  /* some node has them */
    uint32_t unsure;                 /* their homes have not answered */
    uint32_t wanted;                 /* to be restored, not tried yet */
    uint32_t sources[EC_BLOCKS_MAX]; /* a node that has them; 0 none known */
    bool is_astray;                  /* the rest of the list is asked, too */
};

struct heal_work {
    struct heal_nodes *nodes;          /* borrowed */
    uint64_t cluster;                  /* id */
    const struct placement *placement; /* borrowed: of the nodes' map */
    uint64_t layout;                   /* of that map */
    bool (*is_stopping)(void *context);
    void (*restored)(void *context, uint64_t bytes); /* of blocks, just now */
    void *context;                                   /* borrowed, for both */
    struct heal_object objects[HEAL_PORTION];
    size_t n;
    bool asks_others; /* the survey has come to nodes that are no homes */
    uint64_t survey;  /* number of what nodes are being asked */
};

/* Where the blocks of the portion's objects are; their `stored` is set. `sync`:
 * what is at home is to be durable, too. Errors: -ECANCELED */
MUST_CHECK int heal_work_survey(struct heal_work *work, bool sync);

/* Have the blocks that are not at home brought there, as far as nodes are there
 * to do it. Errors: -ECANCELED */
MUST_CHECK int heal_work_restore(struct heal_work *work);

/* All blocks of an object. */
uint32_t heal_object_all(const struct heal_object *object);

/* How many blocks are nowhere. What a silent node should have counts as there:
 * whether that node is up is another question. */
uint32_t heal_object_lacking(const struct heal_object *object);
