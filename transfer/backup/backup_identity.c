#include "transfer/backup/backup_identity.h"

#include "common/tls/certificate.h"
#include "common/tls/identity.h"

int backup_identity_read(const struct command_run *run,
                         struct backup_identity *ret_identity)
{
    struct identity *identity;
    int rc;

    *ret_identity = (struct backup_identity){ 0 };
    if (run->call->identity == nullptr) {
        return 0;
    }
    rc = identity_load(run->call->identity, &identity, run->msg);
    if (rc != 0) {
        return rc;
    }
    ret_identity->is_client = identity_role(identity)->kind == ROLE_CLIENT;
    ret_identity->authority =
        certificate_authority_id(identity_certificate(identity));
    identity_unref(identity);
    return 0;
}
