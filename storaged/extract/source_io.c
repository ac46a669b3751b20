#include "storaged/extract/source_io.h"

#include <errno.h>
#include <stdlib.h>

#include "common/object/ec.h"

/* Block i is assigned to node i + 1, which stands for all directories. Reads
 * from the spare nodes would find nothing more. */
static bool is_home(const struct block_op *op)
{
    return op->node == op->key.index + 1;
}

/* Read from the first directory that has an intact copy of the block. */
static int get(struct source_io *io, struct block_op *op)
{
    int rc = -ENOENT;

    for (size_t i = 0; i < io->n_sources; i++) {
        struct block_read read;
        int one_rc = block_source_get(io->sources[i], &op->key, op->offset,
                                      op->length, op->target, &read);

        if (one_rc == 0) {
            op->result_length = read.length;
            op->result_block_size = read.block_size;
            return 0;
        }
        if (one_rc != -ENOENT) {
            io->n_damaged++;
            rc = one_rc;
        }
    }
    return rc;
}

static void start(struct block_io *base,
                  struct block_queue *,
                  struct block_op *op)
{
    struct source_io *io = (struct source_io *)base;

    for (size_t i = 0;
         i < io->n_sources && op->type == BLOCK_GET && is_home(op); i++) {
        block_source_prefetch(io->sources[i], &op->key, op->offset, op->length);
    }
    op->impl = nullptr;
    *io->last = op;
    io->last = (struct block_op **)&op->impl;
}

static int wait(struct block_io *base, struct block_queue *, int64_t)
{
    struct source_io *io = (struct source_io *)base;
    struct block_op *op = io->first;

    if (op == nullptr) {
        return -ETIMEDOUT;
    }
    io->first = op->impl;
    if (io->first == nullptr) {
        io->last = &io->first;
    }
    op->rc = op->type != BLOCK_GET ? -EIO : is_home(op) ? get(io, op) : -ENOENT;
    op->done(op);
    return 0;
}

static void cancel(struct block_io *, struct block_op *)
{
}

static bool is_up(struct block_io *, uint32_t)
{
    return true;
}

/* The only queue is the io itself. */
static struct block_queue *get_queue(struct block_io *base)
{
    return (struct block_queue *)base;
}

void source_io_init(struct source_io *io,
                    struct block_source **sources,
                    size_t n_sources)
{
    *io = (struct source_io){ .io = { .start = start,
                                      .wait = wait,
                                      .cancel = cancel,
                                      .is_up = is_up,
                                      .queue = get_queue },
                              .sources = sources,
                              .n_sources = n_sources };
    io->last = &io->first;
}

int source_io_placement(struct placement **ret_placement)
{
    uint32_t *table =
        calloc((size_t)PLACEMENT_PARTITIONS * EC_BLOCKS_MAX, sizeof *table);
    int rc;

    if (table == nullptr) {
        return -ENOMEM;
    }
    for (uint32_t i = 0; i < PLACEMENT_PARTITIONS * EC_BLOCKS_MAX; i++) {
        table[i] = i % EC_BLOCKS_MAX + 1;
    }
    rc = placement_decode(table, EC_BLOCKS_MAX, ret_placement);
    free(table);
    return rc;
}
