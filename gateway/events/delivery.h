/* One gateway's *turn* at delivering the events of a webhook: its place in the
 * feed, and the rules. Private to gateway/events/, and used by the reader.
 *
 * Any error ends the turn. The next one repeats all that followed the stored
 * Progress, so that must never pass a message that is only in memory. Besides
 * the errors of client/api/fs_whole.h, these functions return DELIVERY_OVER. */
#pragma once

#include "client/api/feed.h"
#include "gateway/events/courier.h"
#include "gateway/events/former_rules.h"
#include "gateway/events/open_changes.h"
#include "gateway/events/progress.h"
#include "gateway/events/subscribers.h"

/* The gateway is stopping, another one has taken over or should try to, or the
 * webhook is no longer in use. */
constexpr int DELIVERY_OVER = -ECANCELED;

/* With more bytes of open changes, the older progress stays in force. */
constexpr unsigned DELIVERY_SAVED_OPEN_MAX = FS_ANNOTATION_MAX / 4;

/* A client, and how many files it has removed from buckets with versions since
 * it last added to a history. */
struct remover {
    uint64_t client;
    uint64_t n_unmarked;
};

constexpr unsigned DELIVERY_REMOVERS = 251;

struct delivery {
    struct courier *courier; /* borrowed */
    struct feed *feed;       /* owned */
    struct subscribers subscribers;
    struct former_rules former;
    struct open_changes open;
    struct remover removers[DELIVERY_REMOVERS]; /* a cache, by client */
    /* Borrowed: the change that is being handled. NULL for the events of a scan
     * or of an overdue open change. */
    const struct feed_event *change;

    /* As in Progress. */
    uint64_t generation; /* that `subscribers` reflects */
    uint64_t turn;
    uint64_t sequencer;
    int64_t complete_ns;
    bool has_gap;

    uint64_t stored_turn; /* the next save replaces it with `turn` */
    uint64_t progress_ino;
    bool is_dirty;     /* a restart would repeat events */
    bool is_saved;     /* the last attempt to save has succeeded */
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

/* Read the rules of all buckets, and the former ones. */
MUST_CHECK int delivery_load_rules(struct delivery *delivery);

/* Store the progress, now or if that is due. */
MUST_CHECK int delivery_save(struct delivery *delivery);
MUST_CHECK int delivery_save_if_due(struct delivery *delivery);

/* End the use of the webhook, unless a bucket has rules for it, or a message is
 * due. */
MUST_CHECK int delivery_end_if_unused(struct delivery *delivery);

/* Log and count that changes are missing, and have the webhook notified and the
 * buckets scanned. */
void delivery_note_gap(struct delivery *delivery, const char *cause);

#define DELIVERY_FEED_GAP "the feed of changes has a gap"

/* A request for the functions of gateway/store/. */
struct s3_request delivery_request(const struct delivery *delivery,
                                   struct arena *arena);

/* Return the bucket of "BUCKET[/...]" if it was a subscriber at the time of the
 * change, or else NULL. It is valid until the next check or message. */
const struct bucket *delivery_find_bucket(const struct delivery *delivery,
                                          const char *path);

/* As delivery_find_bucket(), if the path is also a key that passes a filter. */
const struct bucket *delivery_find_key(const struct delivery *delivery,
                                       const char *path);

/* Queue a message for each rule that selects the event. This waits for the
 * webhook only if the queue cannot be stored. */
MUST_CHECK int delivery_send(struct delivery *delivery,
                             const struct object_event *event);

/* Queue the message that events may have been lost. */
MUST_CHECK int delivery_send_gap(struct delivery *delivery);
