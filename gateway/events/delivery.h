/* One gateway's *turn* at delivering the events of a webhook: its place in the
 * feed, and the requests. Private to gateway/events/, and used by one thread.
 *
 * Any error ends the turn. The next one repeats all that followed the stored
 * Progress, so that must never be ahead of the webhook's responses. Besides the
 * errors of client/api/fs_whole.h, these functions return DELIVERY_OVER. */
#pragma once

#include "common/log.h"

#include "client/api/feed.h"
#include "gateway/events/former_rules.h"
#include "gateway/events/message.h"
#include "gateway/events/open_changes.h"
#include "gateway/events/progress.h"
#include "gateway/events/subscribers.h"
#include "gateway/events/webhook_client.h"

/* The gateway is stopping, another one has taken over or should try to, or the
 * webhook is no longer in use. */
#define DELIVERY_OVER (-ECANCELED)

enum courier_metric {
    COURIER_SENT,
    COURIER_FAILURES,
    COURIER_DROPPED,
    COURIER_GAPS,
    COURIER_IS_DELIVERING,
    N_COURIER_METRICS
};

/* The thread of one webhook. */
struct courier {
    struct store *store;           /* borrowed */
    struct users *users;           /* borrowed */
    const char *region;            /* borrowed */
    const struct webhook *webhook; /* borrowed */
    struct webhook_client *client; /* owned */
    struct worker worker;
    int64_t next_search_ms; /* for subscribers, while it is not in use */
    struct log_limit warnings;
    uint64_t metrics[N_COURIER_METRICS]; /* atomic */
};

struct delivery {
    struct courier *courier; /* borrowed */
    struct feed *feed;       /* owned */
    struct subscribers subscribers;
    struct former_rules former;
    struct open_changes open;
    /* Borrowed: the change that is being handled. NULL for the events of a scan
     * or of an overdue open change. */
    const struct feed_event *change;

    /* As in Progress. */
    uint64_t generation; /* that `subscribers` reflects */
    uint64_t turn;
    uint64_t sequencer;
    int64_t complete_ns;
    bool has_gap;

    uint64_t stored_turn; /* differs from `turn` until the first save */
    uint64_t progress_ino;
    bool is_dirty;     /* a restart would repeat events */
    uint64_t n_passed; /* changes of any kind since the last save */
    int64_t saved_ms;
    int64_t newest_ns;    /* of the changes so far */
    int64_t next_scan_ms; /* the earliest time to make up for a gap */
};

/* Continue from the stored Progress. The caller holds its mutex, and calls
 * delivery_close() also after an error. */
MUST_CHECK int delivery_init(struct delivery *delivery,
                             struct courier *courier);
void delivery_close(struct delivery *delivery);

/* Check that the turn goes on, and read the rules again if any have changed.
 * This normally costs no RPC. */
MUST_CHECK int delivery_check(struct delivery *delivery);

/* Store the progress, now or if that is due. */
MUST_CHECK int delivery_save(struct delivery *delivery);
MUST_CHECK int delivery_save_if_due(struct delivery *delivery);

/* End the use of the webhook, unless a bucket has rules for it. */
MUST_CHECK int delivery_end_if_unused(struct delivery *delivery);

/* Log and count that changes are missing, and have the buckets scanned. */
void delivery_note_gap(struct delivery *delivery);

/* A request for the functions of gateway/store/. */
struct s3_request delivery_request(const struct delivery *delivery,
                                   struct arena *arena);

/* Return the bucket of "BUCKET[/...]" if it was a subscriber at the time of the
 * change, or else NULL. It is valid until the next check or request. */
const struct bucket *delivery_find_bucket(const struct delivery *delivery,
                                          const char *path);

/* As delivery_find_bucket(), if the path is also a key that passes a filter. */
const struct bucket *delivery_find_key(const struct delivery *delivery,
                                       const char *path);

/* Send a message for each rule that selects the event, and repeat it until the
 * webhook accepts it. */
MUST_CHECK int delivery_send(struct delivery *delivery,
                             const struct object_event *event);
