/* The bytes that programs write. Each piece begins with a unique number, its
 * *stamp*, which determines the rest. Stamp 0 stands for zeros. */
#pragma once

#include <stddef.h>
#include <stdint.h>

constexpr int STAMP_SIZE_MIN = 16;
constexpr int STAMP_SIZE_MAX = 1 << 20;

/* A new stamp, for a piece of `size` bytes. */
uint32_t stamp_new(size_t size);
size_t stamp_size(uint32_t stamp);
void stamp_fill(uint32_t stamp, char *ret_bytes);

/* The stamp of the intact piece with which the bytes begin, or 0. */
uint32_t stamp_find(const char *bytes, size_t size);

/* Whether the bytes are exactly one piece, or all zeros. */
bool stamp_parse(const char *bytes, size_t size, uint32_t *ret_stamp);
