#include "ctl/util/json.h"

#include <stdbool.h>
#include <stddef.h>

/* Length of the character of UTF-8 (RFC 3629) that the text begins with, 0: it
 * begins with none. */
static size_t character_length(const unsigned char *text)
{
    size_t length = text[0] < 0x80                      ? 1
                    : text[0] >= 0xc2 && text[0] < 0xe0 ? 2
                    : text[0] >= 0xe0 && text[0] < 0xf0 ? 3
                    : text[0] >= 0xf0 && text[0] < 0xf5 ? 4
                                                        : 0;
    bool is_odd; /* too long for what it says, a surrogate, or out of range */

    for (size_t i = 1; i < length; i++) {
        if ((text[i] & 0xc0) != 0x80) {
            return 0;
        }
    }
    is_odd = (text[0] == 0xe0 && text[1] < 0xa0) ||
             (text[0] == 0xed && text[1] >= 0xa0) ||
             (text[0] == 0xf0 && text[1] < 0x90) ||
             (text[0] == 0xf4 && text[1] >= 0x90);
    return is_odd ? 0 : length;
}

void json_print_string(const char *text, FILE *file)
{
    const unsigned char *c = (const unsigned char *)text;

    (void)fputc('"', file);
    while (*c != '\0') {
        size_t length = character_length(c);

        if (length == 0) {
            (void)fprintf(file, "\\udc%02x", *c++);
        } else if (*c == '"' || *c == '\\') {
            (void)fprintf(file, "\\%c", *c++);
        } else if (*c < ' ' || *c == 0x7f) {
            (void)fprintf(file, "\\u%04x", *c++);
        } else {
            (void)fwrite(c, 1, length, file);
            c += length;
        }
    }
    (void)fputc('"', file);
}
