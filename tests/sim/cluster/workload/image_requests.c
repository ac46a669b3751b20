/* Part of the image: it reports the results of requests to contact.h, orphans.h
 * and setbacks.h, and changes nothing. */
#include <errno.h>

#include "common/clock.h"
#include "common/object/partial_sync.h"
#include "common/object/stripe_read.h"
#include "tests/sim/cluster/mount/orphans.h"
#include "tests/sim/cluster/os/replace.h"
#include "tests/sim/cluster/workload/contact.h"
#include "tests/sim/cluster/workload/setbacks.h"

#include "client/meta/meta_call.h"
#include "client/meta/meta_client.h"

#define OBSERVE(name) \
    REPLACE(name);    \
    typeof(name) real_##name __asm__("__real_" #name)

static void check_orphans(const struct meta_heartbeat *beat)
{
    const Gabion__HeartbeatRequest *request = &beat->request;
    const struct orphan_report report = { request->session, request->shard,
                                          request->orphans_seen, request->held,
                                          request->n_held };

    orphans_check_report(&report);
    for (size_t i = 0; beat->rc == 0 && i < beat->reply->n_orphan; i++) {
        orphans_note(&report, beat->reply->orphan[i]->number,
                     beat->reply->orphan[i]->ino);
    }
}

OBSERVE(meta_client_heartbeat);

void sim_meta_client_heartbeat(struct meta_client *client,
                               struct meta_heartbeat *beats,
                               size_t n,
                               int64_t deadline_ms)
{
    int64_t sent_ns = now_ns();

    real_meta_client_heartbeat(client, beats, n, deadline_ms);
    for (size_t i = 0; i < n; i++) {
        check_orphans(&beats[i]);
        contact_note(beats[i].request.shard, sent_ns, beats[i].rc == 0);
    }
}

OBSERVE(meta_call_run);

int sim_meta_call_run(struct meta_caller *caller,
                      struct meta_call *call,
                      ProtobufCMessage **ret_reply)
{
    int64_t begin_ns = now_ns();
    int rc = real_meta_call_run(caller, call, ret_reply);

    setbacks_note_call(begin_ns, rc);
    return rc;
}

OBSERVE(object_writer_put);

int sim_object_writer_put(struct object_writer *writer,
                          uint32_t stripe,
                          struct buf *buf,
                          size_t length)
{
    int64_t begin_ns = now_ns();
    int rc = real_object_writer_put(writer, stripe, buf, length);

    setbacks_note_put(begin_ns, rc);
    return rc;
}

OBSERVE(object_writer_sync);

int sim_object_writer_sync(struct object_writer *writer)
{
    int64_t begin_ns = now_ns();
    int rc = real_object_writer_sync(writer);

    setbacks_note_put(begin_ns, rc);
    return rc;
}

OBSERVE(object_writer_sync_before);

int sim_object_writer_sync_before(struct object_writer *writer, uint64_t mark)
{
    int64_t begin_ns = now_ns();
    int rc = real_object_writer_sync_before(writer, mark);

    setbacks_note_put(begin_ns, rc);
    return rc;
}

OBSERVE(stripe_read_close);

void sim_stripe_read_close(struct stripe_read *read)
{
    const struct object_id *id = &read->context->object->id;

    if (read->rc == -EIO) {
        setbacks_note_unreadable(
            now_ns() - (clock_mono_ms() - read->begin_ms + 1) * MILLISECOND,
            id->session, id->serial, read->stripe);
    } else if (read->rc != 0) {
        setbacks_note_call(now_ns() -
                               (clock_mono_ms() - read->begin_ms) * MILLISECOND,
                           read->rc);
    }
    real_stripe_read_close(read);
}
