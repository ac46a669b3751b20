#include "client/annotation/history_name.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/meta/history_escape.h"

constexpr int KEY_END = ' ';

char *history_name_escape(const char *key, char ret_code[HISTORY_NAME_SIZE])
{
    for (size_t i = 0; i <= HISTORY_KEY_SIZE_MAX && key[i] != '\0'; i++) {
        ret_code = history_escape(key[i], ret_code);
    }
    *ret_code = '\0';
    return ret_code;
}

void history_name_of_key(const char *key, char ret_code[HISTORY_NAME_SIZE])
{
    char *end = history_name_escape(key, ret_code);

    end[0] = KEY_END;
    end[1] = '\0';
}

void history_name_code(const char *key,
                       uint64_t position,
                       char ret_code[HISTORY_NAME_SIZE])
{
    (void)snprintf(history_name_escape(key, ret_code),
                   HISTORY_POSITION_DIGITS + 2, "%c%016" PRIx64, KEY_END,
                   ~position);
}

size_t history_name_first_length(const char *code)
{
    size_t length = strlen(code);

    if (length <= HISTORY_NAME_PIECE ||
        memchr(code, KEY_END, HISTORY_NAME_PIECE) != nullptr) {
        return length;
    }
    return HISTORY_NAME_PIECE;
}

void history_name_path(const char *key,
                       uint64_t position,
                       char ret_path[HISTORY_NAME_SIZE])
{
    char code[HISTORY_NAME_SIZE];

    history_name_code(key, position, code);
    for (const char *rest = code; *rest != '\0';) {
        size_t length = history_name_first_length(rest);

        ret_path = mempcpy(ret_path, rest, length);
        rest += length;
        *ret_path++ = *rest != '\0' ? '/' : '\0';
    }
}

bool history_name_may_be_entry(const char *name)
{
    const char *end = strrchr(name, KEY_END);

    return end != nullptr && strlen(end + 1) == HISTORY_POSITION_DIGITS &&
           strspn(end + 1, "0123456789abcdef") == HISTORY_POSITION_DIGITS;
}

bool history_name_parse(const char *code,
                        char ret_key[HISTORY_KEY_SIZE_MAX + 1],
                        uint64_t *ret_position)
{
    const char *end = strchr(code, KEY_END);
    char canonical[HISTORY_NAME_SIZE];
    size_t length = 0;

    if (end == nullptr) {
        return false;
    }
    for (const char *c = code; c < end && length < HISTORY_KEY_SIZE_MAX; c++) {
        if (*c == HISTORY_LOW_ESCAPE) {
            ret_key[length++] = (char)(*++c - HISTORY_LOW_SHIFT);
        } else if (*c == HISTORY_SLASH_ESCAPE) {
            ret_key[length++] =
                *++c == HISTORY_SLASH_ESCAPED ? '/' : HISTORY_SLASH_ESCAPE;
        } else {
            ret_key[length++] = *c;
        }
    }
    ret_key[length] = '\0';
    *ret_position = ~(uint64_t)strtoull(end + 1, nullptr, 16);
    history_name_code(ret_key, *ret_position, canonical);
    return length > 0 && strcmp(code, canonical) == 0;
}

bool history_name_parse_path(const char *path,
                             size_t length,
                             char ret_key[HISTORY_KEY_SIZE_MAX + 1],
                             uint64_t *ret_position)
{
    char code[HISTORY_NAME_SIZE] = "";
    char *end = code;

    if (length >= sizeof code) {
        return false;
    }
    for (size_t i = 0; i < length; i++) {
        if (path[i] != '/') {
            *end++ = path[i];
        }
    }
    return history_name_parse(code, ret_key, ret_position);
}
