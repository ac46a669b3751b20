/* The storage nodes of file_fake.h: blocks in memory. Thread-safe. */
#pragma once

#include <stdint.h>

#include "tests/lib/file_fake.h"

struct file_nodes;

/* Never fails: asserts. `discard`: nodes forget what is put. */
struct file_nodes *file_nodes_new(bool discard);
void file_nodes_free(struct file_nodes *nodes);

/* The way to them. */
struct block_io *file_nodes_io(struct file_nodes *nodes);

void file_nodes_set(struct file_nodes *nodes,
                    uint32_t node,
                    enum file_fake_mode mode);
void file_nodes_set_delay(struct file_nodes *nodes, int64_t delay_ms);

/* See file_fake_take_waited_ms(). */
int64_t file_nodes_take_waited_ms(struct file_nodes *nodes);
/* As file_fake_restart_all(). */
void file_nodes_restart(struct file_nodes *nodes, bool lose);
/* Delete all blocks of an object. */
void file_nodes_delete(struct file_nodes *nodes, const struct object_id *id);

/* Add what the nodes have counted. */
void file_nodes_count(struct file_nodes *nodes,
                      struct file_fake_counts *counts);
