/* The messages that a webhook has not accepted yet, in their order. The newest
 * are the *tail*, which is in memory. The others are in the numbered files of
 * ROOT/.gabion-s3/queues/NAME, so a webhook that keeps up needs no file.
 *
 * One thread, the reader, adds messages, and another one, the sender, removes
 * them. Errors are those of client/api/fs_whole.h. */
#pragma once

#include <pthread.h>

#include "gateway/events/message.h"
#include "gateway/events/webhook.h"
#include "gateway/store/store.h"

/* All members are private. */
struct queue {
    const struct store *store;     /* borrowed */
    const struct webhook *webhook; /* borrowed */

    pthread_mutex_t lock; /* for the next group */
    pthread_cond_t emptied;
    uint64_t first; /* the number of the oldest file, or `end` */
    uint64_t end;   /* the number that the tail gets as a file */
    size_t offset;  /* of the oldest message, in that file or the tail */
    char *tail;     /* owned; only the reader changes it */
    size_t tail_size;
    size_t tail_capacity;

    /* The sender's. */
    struct arena arena; /* has all of `file` */
    struct {
        const char *data; /* of the file `first`; NULL: it is not loaded */
        struct fs_name name;
        struct fs_info info;
        uint64_t marked;  /* lower sequencers are stored as accepted */
        uint64_t reached; /* the sequencer of the oldest message */
        bool is_damaged;
    } file;
    size_t peeked_size;
};

/* Find the files of a webhook. Call queue_close() also after an error. */
MUST_CHECK int queue_init(struct queue *queue,
                          const struct store *store,
                          const struct webhook *webhook);
void queue_close(struct queue *queue);

/* -------------------------------------------------------------- the reader */

/* Append a copy. Sequencers must not fall. Errors: -ENOMEM */
MUST_CHECK int queue_add(struct queue *queue, const struct message *message);

/* Whether the tail is so long that queue_flush() is due. */
bool queue_is_full(const struct queue *queue);
bool queue_is_empty(struct queue *queue);

/* Whether no message is only in memory. */
bool queue_is_stored(const struct queue *queue);

/* Ensure that each message is either accepted or in a file. After an error,
 * the sender still gets the tail.
 * Errors: FS_CONDITION_FAILED the queue has an unknown file, so close it;
 * -EFBIG the files have reached the webhook's `queue_size` */
MUST_CHECK int queue_flush(struct queue *queue);

/* -------------------------------------------------------------- the sender */

/* Copy the oldest message into the arena.
 * Errors: -ENODATA the queue is empty; -EILSEQ the rest of a file is damaged
 * or missing, and counts as one message */
MUST_CHECK int queue_peek(struct queue *queue,
                          struct arena *arena,
                          struct message *ret_message);

/* Remove the message of the last queue_peek(). */
void queue_pop(struct queue *queue);

/* Try to store how far the oldest file has been sent. Without that, the next
 * turn repeats all of it. */
void queue_mark(struct queue *queue);
