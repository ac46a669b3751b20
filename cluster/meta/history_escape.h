/* How the bytes of an S3 key appear in the names of its noncurrent versions, in
 * BUCKET/.gabion-s3/versions/. client/annotation/history_name.h has the format.
 */
#pragma once

constexpr int HISTORY_LOW_ESCAPE = '!';
constexpr int HISTORY_LOW_SHIFT = 64;
constexpr int HISTORY_SLASH_ESCAPE = '.';
constexpr int HISTORY_SLASH_ESCAPED = '_';

/* Write one or two bytes to `code`, and return their end. */
static inline char *history_escape(char byte, char *code)
{
    if ((unsigned char)byte <= HISTORY_LOW_ESCAPE) {
        *code++ = HISTORY_LOW_ESCAPE;
        *code++ = (char)(byte + HISTORY_LOW_SHIFT);
    } else if (byte == HISTORY_SLASH_ESCAPE || byte == '/') {
        *code++ = HISTORY_SLASH_ESCAPE;
        *code++ = byte == '/' ? HISTORY_SLASH_ESCAPED : HISTORY_SLASH_ESCAPE;
    } else {
        *code++ = byte;
    }
    return code;
}
