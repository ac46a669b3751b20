/* The frames of a stream: their heads, checksums, compression and encryption.
 * No I/O. Private to this folder. Any function may return -ENOMEM. */
#pragma once

#include <endian.h>

#include "common/crypto/aead.h"

#include "transfer/stream/stream.h"

/* The stream begins with the magic, and the version in 32 bits. */
#define FRAME_MAGIC "GABIONRS"
constexpr unsigned FRAME_MAGIC_SIZE = 8;
constexpr unsigned FRAME_PREFIX_SIZE = 12;

constexpr unsigned FRAME_LINK_SIZE = 16;
constexpr unsigned FRAME_SALT_SIZE = 16;

enum frame_flag {
    FRAME_COMPRESSED = 1,
    FRAME_ENCRYPTED = 2,
    FRAME_LAST = 4,
    FRAME_SPARE = 8,
    FRAME_ENDS_NODE = 16, /* no later frame continues its last node */
    FRAME_FLAGS = 31,
};

/* As stored, so all numbers are little-endian. */
struct frame_head {
    uint32_t sequence;
    /* In the contents, the frame_place() of the first record. In the last
     * frame, the size of the spare. Otherwise, and in version 1, 0. */
    uint32_t place;
    uint32_t size; /* of the payload, which follows */
    uint32_t plain_size;
    uint32_t flags;
    uint8_t link[FRAME_LINK_SIZE]; /* a digest of the previous head */
    struct aead_seal seal;         /* also covers the fields above */
    uint32_t payload_crc;
    uint32_t head_crc;
};

static_assert(sizeof(struct frame_head) == 72, "no padding");

/* Whether the head has any of these flags. */
static inline bool frame_has(const struct frame_head *head, uint32_t flags)
{
    return (le32toh(head->flags) & flags) != 0;
}

static inline uint32_t frame_place(uint32_t node, bool is_range)
{
    return 1 + 2 * node + is_range;
}

/* What the next frame depends on. All zeros before the header. */
struct frame_chain {
    uint64_t sequence;
    uint8_t link[FRAME_LINK_SIZE];
    uint8_t header_digest[STREAM_DIGEST_SIZE];
    struct cipher_key key;
    bool has_key;
    /* The other candidate, until a frame has shown which one is right. */
    struct cipher_key former_key;
    bool has_former_key;
};

/* Derive the key of the further frames from `header_digest`. */
MUST_CHECK int frame_chain_set_key(struct frame_chain *chain,
                                   const struct stream_key *key);

/* Complete a head that has its sizes and flags, encrypt the payload if the
 * chain has a key, and advance the chain. */
MUST_CHECK int frame_seal(struct frame_chain *chain,
                          struct frame_head *head,
                          uint8_t *payload);

/* The `link` of the head that follows this one. */
MUST_CHECK int frame_link(const struct frame_head *head,
                          uint8_t ret_link[FRAME_LINK_SIZE]);

/* Whether this is a valid head of any stream. Fast if it is not. */
bool frame_is_intact(const struct frame_head *head);

/* If bytes fail their little-endian CRC-32C, and exactly one change of one byte
 * of either explains that, undo it and return true. Wider damage passes for
 * such a change with a probability of `size` / 2^24. */
bool frame_repair(void *data, size_t size, uint32_t *crc);

/* Returns NULL if this is a valid next head, or else what is wrong with it. */
const char *frame_check_head(const struct frame_chain *chain,
                             const struct frame_head *head);

/* Check the payload of a valid head, decrypt it if the chain has a key, and
 * advance the chain. Errors: -EBADMSG a wrong checksum; -ENOKEY a wrong tag;
 * -ENOMEM */
MUST_CHECK int frame_open(struct frame_chain *chain,
                          const struct frame_head *head,
                          uint8_t *payload);

/* Compress bytes in place if that is worthwhile. Returns their new size. */
size_t frame_compress(uint8_t *bytes, size_t size);

/* Errors: -EBADMSG the payload does not yield the head's plain size */
MUST_CHECK int frame_decompress(const struct frame_head *head,
                                const uint8_t *payload,
                                uint8_t *ret_plain);
