/* Choosing the default policy by its estimated durability. Nodes count as if
 * each had a disk of its own. docs/nines.md has the rules. Pure functions.
 *
 * `current` is the packed policy that the cluster has, or would have by
 * default. */
#pragma once

#include "cluster/health/durability.h"
#include "common/object/policy.h"

/* A choice has more replicas only if its nines need them. */
constexpr unsigned POLICY_CHOICE_REPLICAS = 5;

/* ec:4+2 if there are enough nodes, and otherwise up to three copies. */
uint32_t policy_choice_default(uint32_t n_nodes);

/* The replicas with which metadata survives as many failures as the policy, as
 * far as there are nodes. */
uint32_t policy_choice_full_replicas(const struct durability_basis *basis,
                                     uint32_t policy);

struct policy_choice {
    uint32_t policy; /* 0: none */
    uint32_t n_replicas;
    double nines;
};

/* Choose the policy with the most capacity that reaches `nines`, and accepts
 * writes while one host is down; in a cluster on one host, one disk. It
 * survives the loss of a zone if `current` does.
 * Errors: -ERANGE there is none; `msg` names the hardware that is missing */
MUST_CHECK int policy_choice_find(const struct durability_basis *basis,
                                  uint32_t current,
                                  uint32_t nines,
                                  struct policy_choice *ret_choice,
                                  struct errmsg *msg);

struct policy_suggestion {
    struct policy_choice choice;
    char command[32 + POLICY_TEXT_SIZE]; /* that sets it */
};

/* Find a clearly more durable policy that takes no more space than `current`,
 * and survives as many hosts and zones. */
struct policy_suggestion policy_choice_suggest(
    const struct durability_basis *basis,
    uint32_t current);
