#include "client/file/sync_route.h"

#include <assert.h>
#include <sys/param.h>

/* So many inline calls include a packing. Each failed trial multiplies them by
 * four. */
constexpr unsigned FIRST_TRIAL = 22;
constexpr unsigned FAILED_MAX = 5;

constexpr unsigned OBJECTS_MAX = 1024;

/* In average inline calls. One stall must not end a trial. */
constexpr int FIRST_CREDIT = 8;
constexpr int CREDIT_MAX = 32;
constexpr int LOSS_MAX = 3;

static void note_object(struct sync_route *route, int64_t took_ns)
{
    int64_t usual_ns;

    assert(route->n_inline > 0);
    usual_ns = route->inline_ns / route->n_inline;
    route->credit_ns -= MIN(took_ns - usual_ns, LOSS_MAX * usual_ns);
    if (route->credit_ns <= 0) {
        *route = (struct sync_route){ .n_failed = MIN(route->n_failed + 1,
                                                      FAILED_MAX) };
    } else if (route->credit_ns >= CREDIT_MAX * usual_ns) {
        route->credit_ns = CREDIT_MAX * usual_ns;
        route->n_failed = 0;
    }
}

void sync_route_note(struct sync_route *route, int64_t took_ns)
{
    if (sync_route_uses_objects(route)) {
        note_object(route, took_ns);
        /* The inline calls may have met a bad moment. */
        if (++route->n_objects >= OBJECTS_MAX) {
            *route = (struct sync_route){ 0 };
        }
        return;
    }
    route->inline_ns += took_ns;
    if (++route->n_inline >= FIRST_TRIAL << 2 * route->n_failed) {
        route->credit_ns = FIRST_CREDIT * (route->inline_ns / route->n_inline);
        route->n_objects = 0;
    }
}
