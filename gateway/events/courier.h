/* What a gateway has for one webhook. Its *reader* thread turns the feed into
 * messages (delivery.h). During a turn, its *sender* thread, which is in this
 * module, takes them from the queue and repeats each until it is accepted.
 * Private to gateway/events/. */
#pragma once

#include "common/log.h"

#include "gateway/events/queue.h"
#include "gateway/events/webhook.h"
#include "gateway/events/webhook_client.h"

/* After failures for this long, another gateway may try. */
constexpr int COURIER_FAILING_MS_MAX = 60000;

enum courier_metric {
    COURIER_SENT,
    COURIER_FAILURES,
    COURIER_DROPPED,
    COURIER_GAPS,
    COURIER_GAP_TIME_S,
    COURIER_DELAY_S,
    COURIER_IS_DELIVERING,
    N_COURIER_METRICS
};

struct courier {
    struct store *store;           /* borrowed */
    struct users *users;           /* borrowed */
    const char *region;            /* borrowed */
    const struct webhook *webhook; /* borrowed */
    _Atomic uint64_t metrics[N_COURIER_METRICS];

    struct worker reader;
    int64_t next_search_ms; /* for subscribers, while it is not in use */
    struct log_limit reader_warnings;

    struct worker sender;
    struct queue queue;
    struct webhook_client *client; /* owned */
    _Atomic int64_t failing_ms;    /* how long the oldest message has failed */
    int64_t first_try_ms;          /* for that message */
    int64_t retry_ms;              /* 0: it has not failed */
    bool is_at_damage;             /* it stands for a damaged file */
    int64_t marked_ms;             /* of the last queue_mark() */
    struct log_limit sender_warnings;
};

/* Open the queue and start the sender. Call courier_stop_sender() also after an
 * error. Errors: those of queue_init() and worker_start() */
MUST_CHECK int courier_start_sender(struct courier *courier);

/* Cancel the request in flight, and close the queue. */
void courier_stop_sender(struct courier *courier);

/* Log and count that events may be lost. Thread-safe. */
void courier_report_gap(struct courier *courier, const char *cause);
