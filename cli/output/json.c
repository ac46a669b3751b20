/* Jansson can represent neither lone surrogates nor integers above INT64_MAX.
 * Both are stored in strings behind a NUL character, which no real text
 * contains, and json_format() converts them in the serialized output:
 *
 *     "a\u0000dce9"   becomes  "a\udce9"
 *     "\u0000#123"    becomes  123 */
#include "cli/output/json.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "common/text/utf8.h"

#define BYTE_MARK   "\\u0000dc"
#define NUMBER_MARK "\"\\u0000#"

json_t *json_text(const char *text)
{
    const unsigned char *c = (const unsigned char *)text;
    char *marked = malloc(strlen(text) * (sizeof "_dcff" - 1) + 1);
    size_t size = 0;
    json_t *value;

    if (marked == nullptr) {
        return nullptr;
    }
    while (*c != '\0') {
        size_t length = utf8_char_size((const char *)c);

        if (length == 0) {
            size += (size_t)sprintf(marked + size, "%cdc%02x", '\0', *c++);
        } else {
            memcpy(marked + size, c, length);
            size += length;
            c += length;
        }
    }
    value = json_stringn(marked, size);
    free(marked);
    return value;
}

json_t *json_uint(uint64_t number)
{
    return number <= INT64_MAX ? json_integer((json_int_t)number)
                               : json_sprintf("%c#%" PRIu64, '\0', number);
}

void json_put(json_t **object, const char *key, json_t *value)
{
    if (json_object_set_new(*object, key, value) != 0) {
        json_decref(*object);
        *object = nullptr;
    }
}

void json_append(json_t **array, json_t *value)
{
    if (json_array_append_new(*array, value) != 0) {
        json_decref(*array);
        *array = nullptr;
    }
}

/* Print the next character, escape or mark. Returns the text after it. */
static const char *print_next(const char *text, FILE *file)
{
    size_t length = text[0] == '\\' ? 2 : 1;

    if (strncmp(text, BYTE_MARK, strlen(BYTE_MARK)) == 0) {
        (void)fputs("\\udc", file);
        return text + strlen(BYTE_MARK);
    }
    if (strncmp(text, NUMBER_MARK, strlen(NUMBER_MARK)) == 0) {
        text += strlen(NUMBER_MARK);
        length = strcspn(text, "\"");
        (void)fwrite(text, 1, length, file);
        return text + length + 1;
    }
    (void)fwrite(text, 1, length, file);
    return text + length;
}

char *json_format(json_t *value)
{
    char *marked = json_dumps(value, JSON_COMPACT);
    char *text = nullptr;
    size_t size;
    FILE *file = marked != nullptr ? open_memstream(&text, &size) : nullptr;

    json_decref(value);
    if (file != nullptr) {
        bool has_failed;

        for (const char *rest = marked; *rest != '\0';) {
            rest = print_next(rest, file);
        }
        has_failed = ferror(file) != 0;
        if (fclose(file) != 0 || has_failed) {
            free(text);
            text = nullptr;
        }
    }
    free(marked);
    return text;
}

void json_print(json_t *value, FILE *file)
{
    char *text = json_format(value);

    if (text == nullptr) {
        (void)fputs("gabion: out of memory\n", stderr);
        _Exit(2);
    }
    (void)fprintf(file, "%s\n", text);
    free(text);
}
