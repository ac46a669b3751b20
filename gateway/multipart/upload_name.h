/* The ids of uploads, and the names of their directories. Pure.
 *
 * An id is the time of the upload's creation and random bytes, in hexadecimal.
 * A name is the key's *stem* in hexadecimal, a dot and the id. The stem is the
 * first UPLOAD_STEM_SIZE_MAX bytes of the key. Names therefore sort by stem and
 * then by time, and a request can compute the name from its key and id. */
#pragma once

#include <limits.h>
#include <stdint.h>

constexpr unsigned UPLOAD_ID_SIZE = 16;
constexpr unsigned UPLOAD_ID_TEXT_SIZE = 2 * UPLOAD_ID_SIZE + 1;
constexpr unsigned UPLOAD_STEM_SIZE_MAX = 110;

struct upload_id {
    uint8_t bytes[UPLOAD_ID_SIZE];
};

struct upload_name {
    char text[NAME_MAX + 1];
};

struct upload_id upload_id_new(int64_t time_ns, uint64_t random);

/* Returns false if `text` is not an id. */
bool upload_id_parse(const char *text, struct upload_id *ret_id);

void upload_id_format(struct upload_id id, char ret_text[UPLOAD_ID_TEXT_SIZE]);

struct upload_name upload_name_of(const char *key, struct upload_id id);

/* The stem of any string, in hexadecimal. No upload whose key is at or above
 * `key` has a lower name, and the name of each one whose key starts with `key`
 * starts with the result. */
struct upload_name upload_name_stem(const char *key);

/* Whether the upload with this name certainly has a key above `key`. So do all
 * those with higher names. */
bool upload_name_is_above(const char *name, const char *key);

/* Get the id from a name. Returns false if it is not the name of an upload. */
bool upload_name_parse(const char *name, struct upload_id *ret_id);
