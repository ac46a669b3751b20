/* Ask one node for the attributes of an inode, over and over, several requests
 * at a time and whatever it answers, until killed. For tests/mount/isolated.sh:
 * a mount would turn to another node.
 *
 *     read_register ADDRESS CLUSTER INO PAUSE_MS
 *
 * It is who the file in GABION_IDENTITY says. It pauses after each answer.
 *
 * For each answer a line: when the request began and when it was answered, in
 * seconds of the monotonic clock, and the mtime in microseconds, or below 0 the
 * errno of a refusal. */
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#include "common/clock.h"
#include "common/rpc/rpc_client.h"
#include "common/tls/identity.h"
#include "proto/metadata.pb-c.h"
#include "proto/services.pb-c.h"

#define IN_FLIGHT  16
#define TIMEOUT_MS 20000
#define PAUSE_MS   2 /* at least, after a call that found nobody */

struct reader {
    struct rpc_queue *queue; /* owned */
    struct rpc_peer *peer;   /* borrowed */
    uint64_t cluster;
    uint64_t ino;
    long pause_ms;
};

struct look {
    struct rpc_call call;
    struct reader *reader; /* borrowed */
    double began;          /* seconds */
};

static double now_seconds(void)
{
    struct timespec now;

    (void)clock_gettime(CLOCK_MONOTONIC, &now);
    return (double)now.tv_sec + (double)now.tv_nsec / 1e9;
}

static void answered(struct rpc_call *call);

static void begin(struct look *look)
{
    Gabion__GetAttrRequest request;

    gabion__get_attr_request__init(&request);
    request.cluster = look->reader->cluster;
    request.ino = look->reader->ino;
    look->call = (struct rpc_call){
        RPC_CALL(rpc_meta_get_attr, &request),
        .lane = RPC_CONTROL,
        .deadline_ms = clock_mono_ms() + TIMEOUT_MS,
        .done = answered,
        .context = look,
    };
    look->began = now_seconds();
    rpc_call_start(look->reader->queue, look->reader->peer, &look->call);
}

static void answered(struct rpc_call *call)
{
    struct look *look = call->context;
    const Gabion__AttrReply *reply = (const Gabion__AttrReply *)call->reply;
    long pause_ms = look->reader->pause_ms;
    int64_t value;

    if (call->rc != 0) {
        value = call->rc;
    } else if (reply->error != 0 || reply->attr == NULL) {
        value = -(int64_t)reply->error;
    } else {
        value = reply->attr->mtime_ns / 1000;
    }
    (void)printf("%.6f %.6f %" PRId64 "\n", look->began, now_seconds(), value);
    if (value < 0 && pause_ms < PAUSE_MS) {
        pause_ms = PAUSE_MS;
    }
    if (pause_ms > 0) {
        const struct timespec pause = { .tv_nsec = pause_ms * 1000000 };

        (void)nanosleep(&pause, NULL);
    }
    rpc_call_clear(call);
    begin(look);
}

int main(int argc, char **argv)
{
    static struct look looks[IN_FLIGHT];
    struct reader reader = { 0 };
    struct identity *identity = NULL;
    struct rpc_client *client;
    struct errmsg msg = { "" };

    if (identity_load(getenv("GABION_IDENTITY"), &identity, &msg) != 0) {
        (void)fprintf(stderr, "%s\n", msg.text);
        return 1;
    }
    if (argc != 5 || rpc_client_new(false, &client) != 0) {
        (void)fprintf(stderr, "usage: %s ADDRESS CLUSTER INO PAUSE_MS\n",
                      argv[0]);
        return 1;
    }
    rpc_client_set_identity(client, identity);
    if (rpc_client_peer(client, argv[1], &reader.peer) != 0 ||
        rpc_queue_new(client, &reader.queue) != 0) {
        (void)fprintf(stderr, "%s is not an address\n", argv[1]);
        return 1;
    }
    (void)setvbuf(stdout, NULL, _IOLBF, 0);
    reader.cluster = strtoull(argv[2], NULL, 16);
    reader.ino = strtoull(argv[3], NULL, 10);
    reader.pause_ms = strtol(argv[4], NULL, 10);
    for (size_t i = 0; i < IN_FLIGHT; i++) {
        looks[i].reader = &reader;
        begin(&looks[i]);
    }
    for (;;) {
        (void)rpc_queue_wait(reader.queue, INT64_MAX);
    }
}
