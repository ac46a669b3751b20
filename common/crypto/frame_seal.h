/* Authenticated encryption of the frames that go one way on one connection.
 *
 * It is AES-128-GCM as SSH uses it (RFC 5647, section 7): a frame's size is
 * associated data, and the nonce counts the frames. A frame that was changed,
 * repeated or reordered therefore fails its tag. The key must be random, and
 * used for nothing else. One thread at a time may use a seal. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/err.h"

#define FRAME_SEAL_KEY_SIZE 16
#define FRAME_SEAL_TAG_SIZE 16

/* After this many bytes the next key is the SHA-256 hash of the last, which
 * keeps within the limits of RFC 8446, section 5.5. */
#define FRAME_SEAL_KEY_BYTES (UINT64_C(1) << 36)

struct frame_seal;

/* Returns NULL when out of memory. */
struct frame_seal *frame_seal_new(const uint8_t key[FRAME_SEAL_KEY_SIZE],
                                  bool is_sender);

/* NULL is allowed. */
void frame_seal_free(struct frame_seal *seal);

/* Begin the next frame. */
void frame_seal_begin(struct frame_seal *seal, uint32_t size);

/* Encrypt or decrypt the next bytes of the frame. `ret_data` may be `data`. A
 * receiver must not use them before frame_seal_end() has succeeded. If OpenSSL
 * fails, they are zeros. */
void frame_seal_apply(struct frame_seal *seal,
                      const void *data,
                      size_t size,
                      void *ret_data);

/* End the frame. A sender gets `tag`, and a receiver passes it.
 * Errors, which are permanent: -EBADMSG the tag is wrong, or OpenSSL has failed
 */
MUST_CHECK int frame_seal_end(struct frame_seal *seal,
                              uint8_t tag[FRAME_SEAL_TAG_SIZE]);
