/* Part of the image: it reports heartbeats to contact.h, and changes nothing.
 */
#include "tests/sim/cluster/os/replace.h"
#include "tests/sim/cluster/workload/contact.h"

#include "client/meta/meta_client.h"

REPLACE(meta_client_heartbeat);
__typeof__(meta_client_heartbeat) real_heartbeat __asm__(
    "__real_meta_client_heartbeat");

void sim_meta_client_heartbeat(struct meta_client *client,
                               struct meta_heartbeat *beats,
                               size_t n,
                               int64_t deadline_ms)
{
    int64_t sent_ns = now_ns();

    real_heartbeat(client, beats, n, deadline_ms);
    for (size_t i = 0; i < n; i++) {
        contact_note(beats[i].request.shard, sent_ns, beats[i].rc == 0);
    }
}
