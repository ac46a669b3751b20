#include "transfer/stream/frame.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <zstd.h>
#include <zstd_errors.h>

#include "common/checksum.h"
#include "common/crypto/digest.h"

/* Higher levels cannot keep up with a local network. */
constexpr int COMPRESSION_LEVEL = 1;

/* A long frame is compressed only if evenly spaced samples of it shrink. */
constexpr unsigned N_SAMPLES = 32;
constexpr size_t SAMPLE_SIZE = 1024;
constexpr size_t SAMPLED_SIZE_MIN = 16 * SAMPLE_SIZE * N_SAMPLES;

constexpr uint32_t CRC32C_POLYNOMIAL = 0x82f63b78; /* reflected */

static int derive(const struct frame_chain *chain,
                  const uint8_t secret[STREAM_DIGEST_SIZE],
                  struct cipher_key *ret_key)
{
    return digest_hmac(DIGEST_SHA256, secret, STREAM_DIGEST_SIZE,
                       chain->header_digest, sizeof chain->header_digest,
                       ret_key->bytes);
}

int frame_chain_set_key(struct frame_chain *chain, const struct stream_key *key)
{
    int rc = derive(chain, key->bytes, &chain->key);

    chain->has_key = true;
    chain->has_former_key = key->has_former;
    return rc == 0 && key->has_former
               ? derive(chain, key->former_bytes, &chain->former_key)
               : rc;
}

int frame_link(const struct frame_head *head, uint8_t ret_link[FRAME_LINK_SIZE])
{
    uint8_t digest[DIGEST_SHA256_SIZE] = { 0 };
    int rc = digest_compute(DIGEST_SHA256, head, sizeof *head, digest);

    memcpy(ret_link, digest, FRAME_LINK_SIZE);
    return rc;
}

static int advance(struct frame_chain *chain,
                   const struct frame_head *head,
                   const uint8_t *payload)
{
    int rc = frame_link(head, chain->link);

    if (rc != 0) {
        return rc;
    }
    return chain->sequence++ == 0
               ? digest_compute(DIGEST_SHA256, payload, le32toh(head->size),
                                chain->header_digest)
               : 0;
}

static struct aead_message message_of(const struct frame_head *head,
                                      uint8_t *payload)
{
    return (struct aead_message){ (const uint8_t *)head,
                                  offsetof(struct frame_head, seal), payload,
                                  le32toh(head->size) };
}

static uint32_t head_crc(const struct frame_head *head)
{
    return htole32(
        checksum_crc32c(head, offsetof(struct frame_head, head_crc)));
}

int frame_seal(struct frame_chain *chain,
               struct frame_head *head,
               uint8_t *payload)
{
    int rc = 0;

    head->sequence = htole32((uint32_t)chain->sequence);
    memcpy(head->link, chain->link, sizeof head->link);
    if (chain->has_key) {
        head->flags |= htole32(FRAME_ENCRYPTED);
        rc = aead_encrypt(&chain->key, message_of(head, payload), &head->seal);
    }
    head->payload_crc = htole32(checksum_crc32c(payload, le32toh(head->size)));
    head->head_crc = head_crc(head);
    return rc != 0 ? rc : advance(chain, head, payload);
}

const char *frame_check_head(const struct frame_chain *chain,
                             const struct frame_head *head)
{
    uint32_t flags = le32toh(head->flags);
    uint32_t size = le32toh(head->size);
    uint32_t plain_size = le32toh(head->plain_size);

    if (head->head_crc != head_crc(head)) {
        return "the head of a frame fails its checksum";
    }
    if (le32toh(head->sequence) != (uint32_t)chain->sequence) {
        return "a frame is missing, repeated or out of order";
    }
    if (memcmp(head->link, chain->link, sizeof head->link) != 0) {
        return "a frame belongs to another stream";
    }
    if (plain_size > STREAM_FRAME_MAX) {
        return "a frame exceeds the limit of 24 MiB";
    }
    if ((flags & ~(uint32_t)FRAME_FLAGS) != 0 || size > plain_size ||
        ((flags & FRAME_COMPRESSED) != 0) != (size < plain_size) ||
        ((flags & FRAME_LAST) != 0) != (plain_size == 0)) {
        return "a frame has invalid flags";
    }
    return nullptr;
}

bool frame_is_intact(const struct frame_head *head)
{
    struct frame_chain chain;

    if (le32toh(head->flags) > FRAME_FLAGS || (head->flags | head->size) == 0) {
        return false;
    }
    chain = (struct frame_chain){ .sequence = le32toh(head->sequence) };
    memcpy(chain.link, head->link, sizeof chain.link);
    return frame_check_head(&chain, head) == nullptr;
}

/* A CRC is linear. The difference of the two checksums is therefore that of the
 * wrong byte, shifted through the register once for each byte from there on. */
bool frame_repair(void *data, size_t size, uint32_t *crc)
{
    uint32_t syndrome = le32toh(*crc) ^ checksum_crc32c(data, size);
    uint8_t *wrong = nullptr;
    uint32_t change = 0;

    for (unsigned i = 0; syndrome != 0 && i < sizeof *crc; i++) {
        if ((syndrome & ~(UINT32_C(0xff) << 8 * i)) == 0) {
            wrong = (uint8_t *)crc + i;
            change = syndrome >> 8 * i;
        }
    }
    for (size_t i = size; syndrome != 0 && i-- > 0;) {
        for (unsigned bit = 0; bit < 8; bit++) {
            syndrome = syndrome >> 31 != 0
                           ? (syndrome ^ CRC32C_POLYNOMIAL) << 1 | 1
                           : syndrome << 1;
        }
        if (syndrome <= UINT8_MAX) {
            if (wrong != nullptr) {
                return false;
            }
            wrong = (uint8_t *)data + i;
            change = syndrome;
        }
    }
    if (wrong != nullptr) {
        *wrong ^= (uint8_t)change;
    }
    return wrong != nullptr;
}

/* Adopt the former key if it opens this frame. The trial works on a copy,
 * because a failed decryption destroys the payload. */
static int try_former_key(struct frame_chain *chain,
                          const struct frame_head *head,
                          const uint8_t *payload)
{
    size_t size = le32toh(head->size);
    uint8_t *copy = malloc(size + 1);
    int rc;

    if (copy == nullptr) {
        return -ENOMEM;
    }
    memcpy(copy, payload, size);
    rc = aead_decrypt(&chain->former_key, message_of(head, copy), head->seal);
    free(copy);
    if (rc == 0) {
        chain->key = chain->former_key;
    }
    return rc == -EBADMSG ? 0 : rc;
}

static int decrypt(struct frame_chain *chain,
                   const struct frame_head *head,
                   uint8_t *payload)
{
    int rc = chain->has_former_key ? try_former_key(chain, head, payload) : 0;

    if (rc == 0) {
        rc = aead_decrypt(&chain->key, message_of(head, payload), head->seal);
    }
    if (rc == 0) {
        chain->has_former_key = false;
    }
    return rc;
}

int frame_open(struct frame_chain *chain,
               const struct frame_head *head,
               uint8_t *payload)
{
    int rc = 0;

    if (le32toh(head->payload_crc) !=
        checksum_crc32c(payload, le32toh(head->size))) {
        return -EBADMSG;
    }
    if (chain->has_key && frame_has(head, FRAME_ENCRYPTED)) {
        rc = decrypt(chain, head, payload);
    }
    if (rc != 0) {
        return rc == -EBADMSG ? -ENOKEY : rc;
    }
    return advance(chain, head, payload);
}

/* Without memory for the copy, the bytes stay as they are. */
static size_t compress_all(uint8_t *bytes, size_t size)
{
    uint8_t *packed = malloc(size);
    size_t result = packed != nullptr ? ZSTD_compress(packed, size, bytes, size,
                                                      COMPRESSION_LEVEL)
                                      : size;

    if (packed != nullptr && ZSTD_isError(result) == 0 &&
        result < size - size / 64) {
        memcpy(bytes, packed, result);
        size = result;
    }
    free(packed);
    return size;
}

size_t frame_compress(uint8_t *bytes, size_t size)
{
    if (size >= SAMPLED_SIZE_MIN) {
        uint8_t samples[N_SAMPLES * SAMPLE_SIZE];
        size_t step = size / sizeof samples * SAMPLE_SIZE;

        for (size_t i = 0; i < N_SAMPLES; i++) {
            memcpy(samples + i * SAMPLE_SIZE,
                   bytes + i * step + i % 4 * SAMPLE_SIZE, SAMPLE_SIZE);
        }
        if (compress_all(samples, sizeof samples) == sizeof samples) {
            return size;
        }
    }
    return compress_all(bytes, size);
}

int frame_decompress(const struct frame_head *head,
                     const uint8_t *payload,
                     uint8_t *ret_plain)
{
    size_t size = le32toh(head->plain_size);
    size_t result =
        ZSTD_decompress(ret_plain, size, payload, le32toh(head->size));

    if (ZSTD_getErrorCode(result) == ZSTD_error_memory_allocation) {
        return -ENOMEM;
    }
    return result == size ? 0 : -EBADMSG;
}
