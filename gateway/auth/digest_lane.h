/* Computes the digest of a long body on a second thread, while the first one
 * receives and stores it. MD5 alone takes a third of an upload's processor
 * time.
 *
 * A *lane* is that thread, with a ring buffer. A process has only a few,
 * because many uploads at once keep the processors busy anyway. One thread at a
 * time may use a lane. */
#pragma once

#include "common/crypto/digest.h"

/* A shorter body does not pay for the start of a thread. */
constexpr unsigned DIGEST_LANE_SIZE_MIN = 1u << 20;

struct digest_lane;

/* Borrow `digest` until digest_lane_free(). Returns NULL if no lane is free,
 * which is cheap to find out, or for lack of memory or threads. */
struct digest_lane *digest_lane_new(struct digest *digest);

/* As digest_update(). Copies the bytes, and waits while the ring is full. */
void digest_lane_update(struct digest_lane *lane,
                        const void *data,
                        size_t size);

/* Wait until the digest has got all bytes, and free the lane. NULL is allowed.
 */
void digest_lane_free(struct digest_lane *lane);
