/* What a shard's leader does in memory for a move of slots
 * (storaged/meta/apply/apply_slots.c). */
#pragma once

#include "proto/metadata.pb-c.h"
#include "storaged/meta/service/lease_service.h"
#include "storaged/meta/session/sessions.h"
#include "storaged/meta/shard/shard.h"

/* Call on the apply thread of a leader that serves, after the op has been
 * applied and before its request completes. At the source, an attempt to freeze
 * the slots recalls all exclusive leases. At the target, the last chunk starts
 * the timeouts of the adopted sessions. */
void meta_moves_applied(struct shard *shard,
                        struct sessions *sessions,
                        struct lease_service *leases,
                        const Gabion__MoveSlots *op);
