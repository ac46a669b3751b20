/* The parameters of new objects: those of a policy, or of a narrower code or
 * the other tier while too few nodes can take that
 * (common/object/write_outage.h, write_room.h). Thread-safe. */
#pragma once

#include "client/data/stripe_log.h"

/* Set the policy, and the sizes that follow from it. */
void log_env_set_policy(struct log_env *env, const struct objio_policy *policy);

/* The env in which to begin an object of the policy of `env` now. `env` may
 * itself be a result of this function. The result is valid until
 * log_env_free_narrow(). */
const struct log_env *log_env_fit(const struct log_env *env);

/* Free the results of log_env_fit() for all envs that share `env->narrow`. */
void log_env_free_narrow(const struct log_env *env);

/* Log the reason if storing an object has failed with `rc` for lack of nodes.
 * Returns `rc`. */
int log_env_report(const struct log_env *env, int rc);
