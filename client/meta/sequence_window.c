#include "client/meta/sequence_window.h"

#include <assert.h>
#include <string.h>

void sequence_window_init(struct sequence_window *window)
{
    memset(window, 0, sizeof *window);
    window->next = 1;
}

bool sequence_window_is_full(const struct sequence_window *window)
{
    return window->n_in_flight + window->n_given_up >= SEQUENCE_WINDOW_SIZE;
}

uint64_t sequence_window_begin(struct sequence_window *window)
{
    assert(!sequence_window_is_full(window));
    window->in_flight[window->n_in_flight++] = window->next;
    return window->next++;
}

void sequence_window_inherit(struct sequence_window *window, uint64_t sequence)
{
    size_t n = window->n_in_flight;

    assert(!sequence_window_is_full(window) && sequence < window->next);
    assert(n == 0 || window->in_flight[n - 1] < sequence);
    window->in_flight[window->n_in_flight++] = sequence;
}

/* Those up to the mark are refused by it. */
static void forget_acked(struct sequence_window *window)
{
    uint64_t acked = sequence_window_acked(window);
    size_t n = 0;

    for (size_t i = 0; i < window->n_given_up; i++) {
        if (window->given_up[i] > acked) {
            window->given_up[n++] = window->given_up[i];
        }
    }
    window->n_given_up = n;
}

void sequence_window_end(struct sequence_window *window, uint64_t sequence)
{
    size_t i = 0;

    while (i < window->n_in_flight && window->in_flight[i] != sequence) {
        i++;
    }
    assert(i < window->n_in_flight);
    window->n_in_flight--;
    memmove(&window->in_flight[i], &window->in_flight[i + 1],
            (window->n_in_flight - i) * sizeof window->in_flight[0]);
    forget_acked(window);
}

void sequence_window_abandon(struct sequence_window *window, uint64_t sequence)
{
    assert(window->n_given_up < SEQUENCE_WINDOW_SIZE);
    window->given_up[window->n_given_up++] = sequence;
    sequence_window_end(window, sequence);
}

void sequence_window_hold(struct sequence_window *window, uint64_t sequence)
{
    assert(sequence == 0 || sequence > sequence_window_acked(window));
    window->held = sequence;
    forget_acked(window);
}

uint64_t sequence_window_acked(const struct sequence_window *window)
{
    uint64_t first =
        window->n_in_flight > 0 ? window->in_flight[0] : window->next;

    return (window->held != 0 && window->held < first ? window->held : first) -
           1;
}
