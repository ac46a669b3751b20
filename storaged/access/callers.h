/* The certificates that clients and administrators have last presented to this
 * node since its start. They are issued offline, so this is how the cluster
 * learns when they expire. Thread-safe. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "cluster/map/cluster_map.h"
#include "common/err.h"
#include "common/tls/certificate.h"

struct callers;

struct callers_entry {
    struct role role;
    char name[ROLE_TEXT_SIZE]; /* "client/NAME" or "admin/NAME" */
    struct certificate certificate;
};

/* Errors: -ENOMEM */
MUST_CHECK int callers_new(struct callers **ret_callers);
void callers_free(struct callers *callers); /* NULL is allowed */

/* Record the certificate of a client or administrator, if memory allows. */
void callers_note(struct callers *callers,
                  const struct role *role,
                  const struct certificate *certificate);

/* List the certificates that have not expired, except those that are revoked or
 * removed in `map`. The caller frees the array, which is empty when out of
 * memory. */
struct callers_entry *callers_list(struct callers *callers,
                                   const struct cluster_map *map,
                                   size_t *ret_n);
