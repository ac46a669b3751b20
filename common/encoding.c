#include "common/encoding.h"

#include <assert.h>
#include <ctype.h>
#include <errno.h>
#include <limits.h>
#include <openssl/evp.h>
#include <string.h>

static const char hex_digits[] = "0123456789abcdef";
static const char base64_digits[] =
    "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";

/* Return the position of `c` among the digits, or -1. */
static int digit_value(const char *digits, int c)
{
    const char *found = c != '\0' ? strchr(digits, c) : nullptr;

    return found != nullptr ? (int)(found - digits) : -1;
}

static int hex_value(char c)
{
    return digit_value(hex_digits, c >= 'A' && c <= 'F' ? c - 'A' + 'a' : c);
}

void encoding_to_hex(const void *data, size_t size, char *ret_text)
{
    const uint8_t *bytes = data;

    for (size_t i = 0; i < size; i++) {
        *ret_text++ = hex_digits[bytes[i] >> 4];
        *ret_text++ = hex_digits[bytes[i] & 15];
    }
    *ret_text = '\0';
}

int encoding_from_hex(const char *text, size_t size, uint8_t *ret_data)
{
    if (strlen(text) != 2 * size) {
        return -EINVAL;
    }
    for (size_t i = 0; i < size; i++) {
        int high = hex_value(text[2 * i]);
        int low = hex_value(text[2 * i + 1]);

        if (high < 0 || low < 0) {
            return -EINVAL;
        }
        ret_data[i] = (uint8_t)(high << 4 | low);
    }
    return 0;
}

void encoding_to_base64(const void *data, size_t size, char *ret_text)
{
    assert(size <= INT_MAX / 2);
    (void)EVP_EncodeBlock((unsigned char *)ret_text, data, (int)size);
}

int encoding_from_base64(const char *text,
                         size_t capacity,
                         uint8_t *ret_data,
                         size_t *ret_size)
{
    size_t length = strlen(text);
    uint32_t bits = 0;
    unsigned n_bits = 0;
    size_t size = 0;

    if (length % 4 != 0) {
        return -EINVAL;
    }
    for (int i = 0; i < 2 && length > 0 && text[length - 1] == '='; i++) {
        length--;
    }
    if (length * 3 / 4 > capacity) {
        return -EINVAL;
    }
    for (size_t i = 0; i < length; i++) {
        int value = digit_value(base64_digits, text[i]);

        if (value < 0) {
            return -EINVAL;
        }
        bits = bits << 6 | (uint32_t)value;
        n_bits += 6;
        if (n_bits >= 8) {
            n_bits -= 8;
            ret_data[size++] = (uint8_t)(bits >> n_bits);
            bits &= (1u << n_bits) - 1;
        }
    }
    *ret_size = size;
    return bits == 0 ? 0 : -EINVAL;
}

static bool is_unreserved(unsigned char c)
{
    return isalnum(c) || c == '-' || c == '.' || c == '_' || c == '~';
}

void encoding_to_percent(const char *text, bool keeps_slashes, char *ret_text)
{
    static const char digits[] = "0123456789ABCDEF";
    char *out = ret_text;

    for (; *text != '\0'; text++) {
        unsigned char c = (unsigned char)*text;

        if (is_unreserved(c) || (c == '/' && keeps_slashes)) {
            *out++ = *text;
        } else {
            *out++ = '%';
            *out++ = digits[c >> 4];
            *out++ = digits[c & 15];
        }
    }
    *out = '\0';
}

/* The byte that two hexadecimal digits stand for, or 0 if they are invalid. */
static char decode_escape(const char *digits)
{
    const char text[] = { digits[0], digits[1], '\0' };
    uint8_t byte;

    return (char)(encoding_from_hex(text, 1, &byte) == 0 ? byte : 0);
}

int encoding_from_percent(const char *text,
                          size_t size,
                          char plus,
                          char *ret_text)
{
    char *out = ret_text;

    for (size_t i = 0; i < size; i++) {
        char c = text[i];

        if (c == '+') {
            c = plus;
        } else if (c == '%') {
            if (size - i < 3) {
                return -EINVAL;
            }
            c = decode_escape(text + i + 1);
            i += 2;
        }
        if (c == '\0') {
            return -EINVAL;
        }
        *out++ = c;
    }
    *out = '\0';
    return 0;
}
