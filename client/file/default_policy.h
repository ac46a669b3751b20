/* Following the cluster's default policy, which can change while a file store
 * exists. */
#pragma once

#include <stdint.h>

struct file_store;

/* Store the new objects of files without a policy under `*newest`, a packed
 * policy (common/object/policy.h) that is read atomically. While that is 0, the
 * store's configured policy applies. `newest` is borrowed for the life of the
 * store. Call this before the store has files. */
void default_policy_follow(struct file_store *store, const uint32_t *newest);

/* The policy for a new object of a file that has `policy`. 0 stands for the
 * store's configured policy. */
uint32_t default_policy_resolve(const struct file_store *store,
                                uint32_t policy);
