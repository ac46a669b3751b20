/* The names in the index of a bucket's history. Pure.
 *
 * An entry has a *code*, which is its escaped key, a space, and the complement
 * of its position in 16 hexadecimal digits:
 *
 *     key "a/b c.txt", position 1   ->   "a._b!`c..txt fffffffffffffffe"
 *
 * Escaping removes slashes and spaces and preserves the order of keys: "."
 * becomes "..", "/" becomes "._", and a byte up to "!" becomes "!" and that
 * byte plus 64. A space then sorts below every byte of an escaped key, so codes
 * sort by key, and within a key by descending position.
 *
 * A code may be too long for a name. Each full HISTORY_NAME_PIECE bytes of the
 * escaped key therefore name a directory, and the rest of the code names the
 * file. Reading that tree in the order of its names yields the codes in order.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

/* The index is BUCKET/HISTORY_PARENT/HISTORY_DIRECTORY. */
#define HISTORY_PARENT    ".gabion-s3"
#define HISTORY_DIRECTORY "versions"

constexpr unsigned HISTORY_KEY_SIZE_MAX = 1024;

/* A code ends with these. */
constexpr unsigned HISTORY_POSITION_DIGITS = 16;

constexpr unsigned HISTORY_NAME_PIECE = 200;

/* The most directories in the path of an entry. */
constexpr unsigned HISTORY_NAME_DEPTH_MAX =
    2 * HISTORY_KEY_SIZE_MAX / HISTORY_NAME_PIECE;

/* Has room for a code, a path or the name of any file at the greatest depth. */
constexpr unsigned HISTORY_NAME_SIZE = 2 * HISTORY_KEY_SIZE_MAX + 512u;

/* Escape a key, or the start of one. Of a string that is too long for a key,
 * only so much is used that its order among keys stays the same. Returns the
 * end of the code. */
char *history_name_escape(const char *key, char ret_code[HISTORY_NAME_SIZE]);

/* Get the start that the codes of exactly this key share. */
void history_name_of_key(const char *key, char ret_code[HISTORY_NAME_SIZE]);

void history_name_code(const char *key,
                       uint64_t position,
                       char ret_code[HISTORY_NAME_SIZE]);

/* Get the path of an entry below the directory of the index. */
void history_name_path(const char *key,
                       uint64_t position,
                       char ret_path[HISTORY_NAME_SIZE]);

/* The length of the first name in the path of `code`, which may be the start of
 * a code, or what follows some pieces in one. */
size_t history_name_first_length(const char *code);

/* Whether a file's name ends as those of entries do. */
bool history_name_may_be_entry(const char *name);

/* Decode a code. Returns false if history_name_code() cannot have made it. */
bool history_name_parse(const char *code,
                        char ret_key[HISTORY_KEY_SIZE_MAX + 1],
                        uint64_t *ret_position);

/* As history_name_parse(), for the first `length` bytes of a path. */
bool history_name_parse_path(const char *path,
                             size_t length,
                             char ret_key[HISTORY_KEY_SIZE_MAX + 1],
                             uint64_t *ret_position);
