#include "common/rpc/rpc_caller.h"

#include <ctype.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <grpc/grpc.h>
#include <grpc/grpc_security.h>
#include <grpc/support/alloc.h>

#include "common/tls/identity.h"

/* Errors: -EINVAL the URI is not a role */
static int parse_uri(const grpc_auth_property *uri, struct role *ret_role)
{
    size_t n = strlen(IDENTITY_URI_PREFIX);

    /* An embedded NUL would hide the rest of the URI. */
    if (strlen(uri->value) != uri->value_length ||
        strncmp(uri->value, IDENTITY_URI_PREFIX, n) != 0) {
        return -EINVAL;
    }
    return role_parse(uri->value + n, ret_role);
}

static int read_role(grpc_call *call, struct role *ret_role)
{
    grpc_auth_context *context = grpc_call_auth_context(call);
    grpc_auth_property_iterator uris =
        grpc_auth_context_find_properties_by_name(context,
                                                  GRPC_PEER_URI_PROPERTY_NAME);
    const grpc_auth_property *uri;
    int rc = -EACCES;

    while (rc != 0 &&
           (uri = grpc_auth_property_iterator_next(&uris)) != nullptr) {
        rc = parse_uri(uri, ret_role) == 0 ? 0 : -EACCES;
    }
    grpc_auth_context_release(context);
    return rc;
}

int rpc_caller_find(struct grpc_call *call,
                    const struct rpc_caller_record *record,
                    struct rpc_caller *ret_caller)
{
    *ret_caller = (struct rpc_caller){ .call = call, .record = record };
    if (record == nullptr) {
        return read_role(call, &ret_caller->role);
    }
    ret_caller->role = record->role;
    return record->is_authenticated ? 0 : -EACCES;
}

/* gRPC names a peer by a URI, such as "ipv6:%5B::1%5D:7700". Decode it in
 * place. A relay may have done so already, and a "%" then begins the zone. */
static void decode_address(char *text)
{
    const char *from = text;

    if (strchr(text, '[') != nullptr) {
        return;
    }
    while (*from != '\0') {
        if (from[0] == '%' && isxdigit((unsigned char)from[1]) &&
            isxdigit((unsigned char)from[2])) {
            const char digits[] = { from[1], from[2], '\0' };

            *text++ = (char)strtoul(digits, nullptr, 16);
            from += 3;
        } else {
            *text++ = *from++;
        }
    }
    *text = '\0';
}

void rpc_caller_peer(struct grpc_call *call, char *text, size_t size)
{
    char *peer = grpc_call_get_peer(call);

    decode_address(peer);
    (void)snprintf(text, size, "%s", peer);
    gpr_free(peer);
}

void rpc_caller_address(const struct rpc_caller *caller, char *text)
{
    size_t length = 0;

    if (caller->record != nullptr) {
        memcpy(text, caller->record->address, RPC_CALLER_ADDRESS_SIZE);
        return;
    }
    if (caller->forwarded_from != nullptr) {
        (void)snprintf(text, RPC_CALLER_ADDRESS_SIZE,
                       "%s,via=", caller->forwarded_from);
        decode_address(text);
        length = strlen(text);
    }
    rpc_caller_peer(caller->call, text + length,
                    RPC_CALLER_ADDRESS_SIZE - length);
}

static int read_certificate(grpc_call *call,
                            struct certificate *ret_certificate)
{
    grpc_auth_context *context = grpc_call_auth_context(call);
    grpc_auth_property_iterator all = grpc_auth_context_find_properties_by_name(
        context, GRPC_X509_PEM_CERT_PROPERTY_NAME);
    const grpc_auth_property *pem = grpc_auth_property_iterator_next(&all);
    int rc = pem != nullptr ? certificate_read(pem->value, ret_certificate)
                            : -EINVAL;

    grpc_auth_context_release(context);
    return rc;
}

int rpc_caller_certificate(const struct rpc_caller *caller,
                           struct certificate *ret_certificate)
{
    if (caller->record != nullptr) {
        *ret_certificate = caller->record->certificate;
        return caller->record->is_authenticated ? 0 : -EINVAL;
    }
    if (caller->forwarded_from == nullptr) {
        return read_certificate(caller->call, ret_certificate);
    }
    (void)snprintf(ret_certificate->serial, sizeof ret_certificate->serial,
                   "%s", caller->forwarded_serial);
    ret_certificate->ends_s = 0;
    return 0;
}

void rpc_caller_record(struct grpc_call *call,
                       struct rpc_caller_record *ret_record)
{
    memset(ret_record, 0, sizeof *ret_record);
    ret_record->is_authenticated =
        read_role(call, &ret_record->role) == 0 &&
        read_certificate(call, &ret_record->certificate) == 0;
    rpc_caller_peer(call, ret_record->address, sizeof ret_record->address);
}
