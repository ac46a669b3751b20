/* JSON output, built with Jansson.
 *
 * NULL stands for a value that could not be allocated. It propagates through
 * these functions and json_pack(), so only json_print() has to handle it. */
#pragma once

#include <jansson.h>
#include <stdint.h>
#include <stdio.h>

/* Create a string from any bytes. A byte that is not valid UTF-8, as may occur
 * in file names, is printed as a lone surrogate U+DC80..U+DCFF, which Python's
 * os.fsencode() converts back. */
json_t *json_text(const char *text);

/* Create a number, which may exceed the signed range of json_integer(). */
json_t *json_uint(uint64_t number);

/* Add `value` to an object or an array, which takes over the reference. On
 * failure the container is released and set to NULL. */
void json_put(json_t **object, const char *key, json_t *value);
void json_append(json_t **array, json_t *value);

/* Format an object or array as one line, and release it. The caller frees the
 * text. Returns NULL if memory ran out. */
char *json_format(json_t *value);

/* Print an object or array on one line and release it. If memory ran out, print
 * an error and exit with status 2, so that no partial result is printed. */
void json_print(json_t *value, FILE *file);
