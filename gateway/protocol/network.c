#include "gateway/protocol/network.h"

#include <arpa/inet.h>
#include <string.h>

#include "gateway/protocol/encoding.h"

bool network_parse(const char *text, struct network *ret_network)
{
    char address[INET6_ADDRSTRLEN] = "";
    size_t size = strcspn(text, "/");

    if (size >= sizeof(address)) {
        return false;
    }
    memcpy(address, text, size);
    *ret_network = strchr(address, ':') != nullptr
                       ? (struct network){ .family = AF_INET6, .n_bits = 128 }
                       : (struct network){ .family = AF_INET, .n_bits = 32 };
    return inet_pton(ret_network->family, address, ret_network->address) == 1 &&
           (text[size] == '\0' ||
            decimal_parse(text + size + 1, ret_network->n_bits,
                          &ret_network->n_bits));
}

bool network_contains(const char *network_text, const char *host_text)
{
    struct network network, host;

    if (!network_parse(network_text, &network) ||
        !network_parse(host_text, &host) || network.family != host.family) {
        return false;
    }
    for (unsigned i = 0; i < network.n_bits; i++) {
        if ((network.address[i / 8] ^ host.address[i / 8]) & (0x80 >> i % 8)) {
            return false;
        }
    }
    return true;
}
