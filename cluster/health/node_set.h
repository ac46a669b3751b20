/* A set of nodes, as the subject of a sentence. */
#pragma once

#include <stddef.h>
#include <stdint.h>

/* The most ids that a set stores, and that its text lists. */
constexpr unsigned NODE_SET_IDS_MAX = 64;
constexpr unsigned NODE_SET_LISTED_MAX = 8;

/* Zero it to make it empty. */
struct node_set {
    size_t n;
    uint32_t ids[NODE_SET_IDS_MAX]; /* the first ones */
};

void node_set_add(struct node_set *set, uint32_t id);

struct node_set_text {
    char text[192];
};

/* Describe a set that is not empty: "node 5", "nodes 1, 2 and 3", or a longer
 * list that ends in "and 8 more". */
struct node_set_text node_set_text(const struct node_set *set);

/* Choose the form of a word that agrees with the set. */
const char *node_set_choose(const struct node_set *set,
                            const char *singular,
                            const char *plural);
