/* How the flush of a file ends, and what follows from that. Private to this
 * folder.
 *
 * An errno of the nodes or the shard becomes an outcome where it arises. From
 * there on only the outcome steers, and the errno is what programs are given.
 */
#pragma once

enum flush_outcome {
    FLUSH_OK,        /* the data is committed, or no step has failed so far */
    FLUSH_RESTART,   /* the file or the session has changed during the flush */
    FLUSH_NOT_READY, /* the shard does not accept these objects yet */
    FLUSH_POSTPONED, /* it would destroy data before an earlier promise (W2) */
    FLUSH_STALLED,   /* a LOG_WAIT_BRIEF for the nodes has ended (W4) */
    FLUSH_UNREACHABLE, /* the nodes or the shard have not replied in time */
    FLUSH_INTERRUPTED, /* the calling program has received a signal */
    FLUSH_NO_SPACE,    /* the nodes or the shard are full */
    FLUSH_FAILED,      /* any other error after which a retry may succeed */
    FLUSH_LOST,        /* the data can never be committed */
};

/* Zero-initialised, it is a success. */
struct flush_result {
    enum flush_outcome outcome;
    int error;        /* for programs; 0 only with FLUSH_OK */
    const char *loss; /* static: why the data is lost; NULL: its file is gone */
};

/* Whether the same call flushes the file again. */
enum flush_retry {
    RETRY_NEVER,
    RETRY_AT_ONCE,
    RETRY_AFTER_PAUSE,
    RETRY_IF_HARD, /* on a mount with the option `hard` */
};

/* When the data that is still pending becomes late (W3). */
enum flush_late {
    LATE_NEVER,
    LATE_IF_UNLEASED,  /* see file_left_behind_locked() */
    LATE_IF_TIMED_OUT, /* also if one of its stripes has timed out */
    LATE_ALWAYS,
};

/* Which other files of the same list are not flushed. */
enum flush_stops {
    STOPS_NONE,
    STOPS_LATER, /* those that would overtake this one */
    STOPS_SHARD, /* those of its shard, which would fail in the same way */
};

/* The consequences of an outcome. Unless that is FLUSH_OK or FLUSH_LOST, the
 * data stays pending, and background writeback retries it. */
struct flush_rule {
    enum flush_retry retry;
    enum flush_late late;
    enum flush_stops stops;
    bool splits_batch; /* the files of a batch are flushed again singly */
    bool is_failing;   /* no close promises data until a flush ends otherwise */
    bool is_refusal;   /* if the data is promised, later removals stop (W2) */
    bool is_reported; /* the file's next write, close or fsync gets the error */
    bool may_stick;   /* late data that is not pinned becomes stuck (W4) */
    bool keeps_hold;  /* other shards still wait for its promised cuts (W5) */
};

struct flush_rule flush_rule_of(enum flush_outcome outcome);

/* The result for 0, or for an error of the nodes, the session or the shard. */
struct flush_result flush_result_of(int rc);

/* A result that the mount has decided on. `reason` is static. */
struct flush_result flush_result_for(enum flush_outcome outcome);
struct flush_result flush_result_lost(const char *reason);

/* The result of two flushes together: the one that stops more files, otherwise
 * the first failure. */
struct flush_result flush_result_combine(struct flush_result first,
                                         struct flush_result next);
