#include "transfer/stream/stream_token.h"

#include <endian.h>
#include <errno.h>

#include "common/checksum.h"
#include "common/encoding.h"

/* The text has these bytes in hexadecimal. The numbers are little-endian. */
struct token_bytes {
    uint64_t origin;
    uint64_t base_origin;
    uint64_t numbering;
    uint64_t offset;
    uint32_t node;
    uint32_t crc;
};

static_assert(ENCODING_HEX_SIZE(sizeof(struct token_bytes)) <=
                  sizeof(struct stream_token_text),
              "a token fits");

static uint32_t crc_of(const struct token_bytes *bytes)
{
    return htole32(checksum_crc32c(bytes, offsetof(struct token_bytes, crc)));
}

struct stream_token_text stream_token_print(const struct stream_token *token)
{
    struct token_bytes bytes = { .origin = htole64(token->origin),
                                 .base_origin = htole64(token->base_origin),
                                 .numbering = htole64(token->numbering),
                                 .offset = htole64(token->next.offset),
                                 .node = htole32(token->next.node) };
    struct stream_token_text text = { "" };

    bytes.crc = crc_of(&bytes);
    encoding_to_hex(&bytes, sizeof bytes, text.text);
    return text;
}

int stream_token_parse(const char *text, struct stream_token *ret_token)
{
    struct token_bytes bytes;

    if (encoding_from_hex(text, sizeof bytes, (uint8_t *)&bytes) != 0 ||
        bytes.crc != crc_of(&bytes)) {
        return -EINVAL;
    }
    *ret_token = (struct stream_token){
        .origin = le64toh(bytes.origin),
        .base_origin = le64toh(bytes.base_origin),
        .numbering = le64toh(bytes.numbering),
        .next = { le32toh(bytes.node), le64toh(bytes.offset) },
    };
    return 0;
}
