#include "common/tls/ca_bundle.h"

#include <stddef.h>
#include <unistd.h>

const char *ca_bundle_find(const char *built_in)
{
    static const char *const bundles[] = {
        "/etc/pki/tls/certs/ca-bundle.crt", /* Red Hat */
        "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem",
        "/etc/ssl/ca-bundle.pem", /* SUSE */
    };

    if (built_in == nullptr || access(built_in, F_OK) == 0) {
        return nullptr;
    }
    for (size_t i = 0; i < sizeof bundles / sizeof *bundles; i++) {
        if (access(bundles[i], F_OK) == 0) {
            return bundles[i];
        }
    }
    return nullptr;
}
