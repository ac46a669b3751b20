/* Make another identity for whom one is, valid for SECONDS from now on, or
 * until so many ago: for tests of what expires.
 *
 *     expire_identity AUTHORITY-FILE IDENTITY-FILE SECONDS NEW-FILE */
#include <stdio.h>
#include <stdlib.h>

#include "common/tls/authority.h"
#include "common/tls/identity.h"

int main(int argc, char **argv)
{
    struct authority *authority = NULL;
    struct identity *identity = NULL;
    struct errmsg msg = { "usage: expire_identity AUTHORITY-FILE IDENTITY-FILE "
                          "SECONDS NEW-FILE" };
    int rc = argc == 5 ? authority_load(argv[1], &authority, &msg) : -1;

    if (rc == 0) {
        rc = identity_load(argv[2], &identity, &msg);
    }
    if (rc == 0) {
        rc = authority_issue(authority, identity_role(identity),
                             strtoll(argv[3], NULL, 10), argv[4], &msg);
    }
    identity_unref(identity);
    authority_free(authority);
    if (rc != 0) {
        (void)fprintf(stderr, "%s\n", msg.text);
    }
    return rc == 0 ? 0 : 1;
}
