/* Prepares a Clone op whose source is in another shard than its target.
 *
 * The client reads the source's extents, has the shards that own their objects
 * lend them to the target's shard, and puts both into the op. A loan that is
 * never used ends without the client (storaged/meta/apply/apply_loan.c). */
#pragma once

#include "common/err.h"
#include "proto/metadata.pb-c.h"

#include "client/meta/meta_client.h"
#include "client/meta/session.h"

/* Fewer bytes than this are copied faster than they are borrowed. */
constexpr unsigned BORROW_LENGTH_MIN = 256u << 10;

struct borrow;

/* Set op->borrowed, and shorten op->length to the source's end or to what one
 * op can carry. The op refers to `*ret_borrow`, which the caller frees after
 * submitting it. If the op then fails with ERR_MUST_COPY, the bytes must be
 * copied.
 *
 * Errors: -EOPNOTSUPP the bytes must be copied instead, or there are none;
 *         -EIDRM the source does not have op->source_version; -ENOMEM; those of
 *         meta_client_inspect() and session_submit() */
MUST_CHECK int borrow_extents(struct meta_client *meta,
                              struct session *session,
                              Gabion__Clone *op,
                              struct borrow **ret_borrow);

/* As borrow_extents(), with a page of at most LOAN_OBJECTS_MAX extents that the
 * caller has read. The op refers to these, and they are modified. */
MUST_CHECK int borrow_layout(struct meta_client *meta,
                             struct session *session,
                             const Gabion__GetLayoutReply *layout,
                             Gabion__Clone *op,
                             struct borrow **ret_borrow);

void borrow_free(struct borrow *borrow); /* NULL is allowed */

/* Submit one LendObjects op to the shard `owner`.
 * Errors: -ERR_MUST_COPY an object is gone; those of session_submit() */
MUST_CHECK int borrow_lend(struct session *session,
                           uint32_t owner,
                           uint32_t borrower,
                           ProtobufCBinaryData *ids,
                           size_t n,
                           uint64_t *ret_loan);
