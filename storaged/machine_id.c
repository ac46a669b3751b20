#include "storaged/machine_id.h"

#include <netinet/in.h>
#include <string.h>
#include <sys/stat.h>

#include "common/fd_io.h"
#include "common/mix64.h"
#include "common/rpc_address.h"

/* Unlike /etc/machine-id, the boot id differs between copies of a disk image.
 */
static uint64_t hash_boot_id(void)
{
    char id[64];
    ssize_t size =
        fd_read_file("/proc/sys/kernel/random/boot_id", id, sizeof id);
    uint64_t hash = 0;

    for (ssize_t i = 0; i < size; i++) {
        hash = mix64(hash + (unsigned char)id[i]);
    }
    return hash;
}

/* Returns 0 for the machine itself. */
static uint32_t find_simulated_host(const char *listen)
{
    struct sockaddr_storage address;
    struct sockaddr_in ip4;
    uint32_t offset;

    if (rpc_address_resolve(listen, &address, nullptr) != 0 ||
        address.ss_family != AF_INET) {
        return 0;
    }
    memcpy(&ip4, &address, sizeof ip4);
    offset = ntohl(ip4.sin_addr.s_addr) - INADDR_LOOPBACK;
    return offset < UINT8_MAX ? offset : 0;
}

uint64_t machine_id(const char *listen)
{
    uint64_t boot = hash_boot_id();
    struct stat network;

    if (boot == 0 || stat("/proc/self/ns/net", &network) != 0) {
        return 0;
    }
    return mix64(mix64(boot + network.st_ino) + find_simulated_host(listen));
}
