/* IP addresses and networks in text. Pure. */
#pragma once

#include <stdint.h>

struct network {
    int family;
    uint8_t address[16];
    uint64_t n_bits; /* of the prefix */
};

/* Parse "ADDRESS" or "ADDRESS/BITS". */
bool network_parse(const char *text, struct network *ret_network);

/* Whether both texts are valid, and the address is in the network. */
bool network_contains(const char *network_text, const char *host_text);
