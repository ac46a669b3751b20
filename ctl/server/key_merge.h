/* Joins the texts of two key files (common/crypto/key_file.h), and loses no key
 * of either. A number has one key in use. Any other key with that number is
 * *retired*: its line becomes a comment, which counts as a key here. */
#pragma once

#include "common/memory/arena.h"

/* Whether `text` has each key of `other`, in use or retired. */
bool key_merge_has_all(const char *text, const char *other);

/* Return `text` with the keys of `other`. If a number has different keys in
 * use, that of `text` stays in use. With `other_prevails` it is retired
 * instead, with a warning, unless `text` has retired the other one. */
const char *key_merge(const char *text,
                      const char *other,
                      bool other_prevails,
                      struct arena *arena);
