/* Connections between nodes that can be cut: each goes through a small proxy, a
 * thread of this process. What is sent over a cut connection arrives when it is
 * whole again; nobody is told. All on loopback; what fails ends the process. */
#pragma once

#include <stdint.h>

struct cut_links;

/* Links from each node to each other one; node `i`, of 1 to `n`, listens on
 * `ports[i]` of loopback_address(). */
struct cut_links *cut_links_new(uint32_t n, const int *ports);

/* The port on which `from` reaches `to`. */
int cut_links_port(const struct cut_links *links, uint32_t from, uint32_t to);

/* Cut the node off from all others, or join it to them again. */
void cut_links_set(struct cut_links *links, uint32_t node, bool is_cut);

/* Hold back the first bytes of each new connection for `ms`. */
void cut_links_delay(struct cut_links *links, int64_t ms);

enum cut_links_fault {
    CUT_LINKS_NONE,
    CUT_LINKS_STALL,       /* it forwards nothing from then on */
    CUT_LINKS_RESET,       /* it is closed */
    CUT_LINKS_FLIP_BODY,   /* a bit of the last byte changes */
    CUT_LINKS_FLIP_LENGTH, /* a TLS record seems 8 KiB longer */
    CUT_LINKS_N_FAULTS
};

/* Let a fault strike the connection that next carries bytes in one direction.
 */
void cut_links_strike(struct cut_links *links,
                      enum cut_links_fault fault,
                      bool is_reply);

/* NULL is allowed. */
void cut_links_free(struct cut_links *links);
