/* What the tests of client/file/file share: a mount of the shards and nodes of
 * file_fake.h, and short ways to use its files. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include <check.h>

#include "tests/lib/file_fake.h"

#include "client/file/file.h"

constexpr unsigned INO = 7;
constexpr unsigned KIB = 1024;
constexpr unsigned MIB = 1u << 20;
constexpr unsigned CACHE = 32u * MIB; /* what the mount may have in memory */
constexpr unsigned PIECE = 128u * KIB;

/* How long to wait for what the background should do within about a second. */
constexpr int PATIENCE_MS = 20000;

/* For file_fake_set_timeout(), around a call that is to time out. */
constexpr int SHORT_MS = 50;

/* Where there are several. */
constexpr unsigned N_SHARDS = 3;

extern struct file_fake *fake;
extern uint8_t *bytes;  /* 8 MiB that differ everywhere */
extern uint8_t *buffer; /* 8 MiB */

/* Checked fixtures: one shard; N_SHARDS shards. */
void setup(void);
void setup_shards(void);

/* As setup(), but the background commits nothing. */
void setup_without_writeback(void);

/* As setup_without_writeback(), for a hard mount with this timeout. */
constexpr int HARD_TIMEOUT_MS = 200;
void setup_hard(void);

/* A case of the suite in which each test has such a world of its own. */
TCase *new_case(Suite *suite, const char *name, void (*fixture)(void));

/* The file as a mount opens it, which learns what the shard says of it. */
struct file *open_in(struct file_store *store, uint64_t ino);
struct file *open_file(uint64_t ino);
/* A file that the mount has just created. */
struct file *create_file(uint64_t ino);

int write_at(struct file *file, uint64_t offset, size_t length);
/* Whether the file reads back as write_at() has left it. */
bool reads_back(struct file *file, uint64_t offset, size_t length);

struct file_fake_counts counts_now(void);
struct file_attr shard_attr(uint64_t ino);
