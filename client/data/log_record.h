/* Objects that are committed before they are durable. The ledger lists them, so
 * that an fsync(2) after a crash covers them too. */
#pragma once

#include "client/data/stripe_log.h"
#include "client/ledger/ledger.h"

/* Record the object and its `n` files, unless it is durable. Call before its
 * commit. */
void log_object_record(struct log_object *object, uint64_t *inos, size_t n);

/* The object is durable, or about to be freed. */
void log_object_erase_record(struct log_object *object);

/* An object of a crashed process, which can only be synced or rebuilt. The
 * caller owns a reference. Errors: those of object_writer_adopt() */
MUST_CHECK int log_object_load(const struct log_env *env,
                               const Gabion__SavedObject *saved,
                               struct log_object **ret_object);
