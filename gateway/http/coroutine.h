/* A function that runs on a stack of its own, so that it can pause in the
 * middle and return control to its caller. No thread is created: the function
 * runs only inside coroutine_start() and coroutine_resume(), which must all be
 * called on the same thread. */
#pragma once

#include "common/err.h"

struct coroutine;

/* Errors: -ENOMEM */
MUST_CHECK int coroutine_new(struct coroutine **ret_coroutine);

/* The coroutine must not be paused. NULL is allowed. */
void coroutine_free(struct coroutine *coroutine);

/* Call `run(context)` until it returns or pauses. The coroutine must not be
 * paused, and can be started again once `run` has returned. */
void coroutine_start(struct coroutine *coroutine,
                     void (*run)(void *),
                     void *context);

/* Continue a paused function until it returns or pauses again. */
void coroutine_resume(struct coroutine *coroutine);

/* Pause until coroutine_resume(). Only the running function may call this. */
void coroutine_pause(struct coroutine *coroutine);

/* Whether the function has been started and has not returned. */
bool coroutine_is_active(const struct coroutine *coroutine);
