/* The authenticated caller of an RPC to a server that has an identity. */
#pragma once

#include <stddef.h>

#include "common/err.h"
#include "common/tls/certificate.h"
#include "common/tls/role.h"

/* Buffer size for any address as text, including the NUL. */
constexpr int RPC_CALLER_ADDRESS_SIZE = 128;

struct grpc_call;

/* What is known of a direct caller, for use after its call has ended. */
struct rpc_caller_record {
    bool is_authenticated; /* the next two are valid */
    struct role role;
    struct certificate certificate;
    char address[RPC_CALLER_ADDRESS_SIZE];
};

struct rpc_caller {
    struct role role; /* from the certificate */
    /* Private and borrowed. One of the two is NULL. */
    struct grpc_call *call;
    const struct rpc_caller_record *record;
    /* Borrowed: the caller's address if a node has forwarded the call, and
     * vouches for `role`. NULL: the call is direct. */
    const char *forwarded_from;
    const char *forwarded_serial; /* private; borrowed */
};

/* Identify the caller of `call` or, if that is NULL, the one in `record`. This
 * and the next two are for the rpc_* modules only.
 *
 * Errors: -EACCES  There is no certificate, or it has no role. `*ret_caller` is
 *                  valid except for `role`. */
MUST_CHECK int rpc_caller_find(struct grpc_call *call,
                               const struct rpc_caller_record *record,
                               struct rpc_caller *ret_caller);

void rpc_caller_record(struct grpc_call *call,
                       struct rpc_caller_record *ret_record);

/* Format the address of the other end of `call`, as rpc_caller_address() does.
 */
void rpc_caller_peer(struct grpc_call *call, char *text, size_t size);

/* Format the caller's address, such as "ipv4:10.0.0.7:51234" or
 * "ipv6:[::1]:51234". For a forwarded call, ",via=" and the address of the
 * relay follow. */
void rpc_caller_address(const struct rpc_caller *caller, char *text);

/* Describe the caller's certificate. For a forwarded call, `ends_s` is 0,
 * because the relay has checked it, and the serial number is "" if the relay
 * does not support feature level 4. Errors: those of certificate_read() */
MUST_CHECK int rpc_caller_certificate(const struct rpc_caller *caller,
                                      struct certificate *ret_certificate);
