#include "tests/lib/identity_files.h"

#include <stdio.h>
#include <stdlib.h>

#include <check.h>

#define DAY_S 86400

static char dir[64];
static unsigned n_issued;

const char *identity_file(const char *name)
{
    static char paths[2][128];
    static unsigned turn;
    char *path = paths[turn++ % 2];

    (void)snprintf(path, sizeof paths[0], "%s/%s", dir, name);
    return path;
}

void identity_files_make(void)
{
    struct errmsg msg = { "" };

    (void)snprintf(dir, sizeof dir, "/tmp/gabion-test-identity-XXXXXX");
    ck_assert_ptr_nonnull(mkdtemp(dir));
    ck_assert_msg(authority_create(identity_file("ours.pem"), &msg) == 0, "%s",
                  msg.text);
    ck_assert_msg(authority_create(identity_file("other.pem"), &msg) == 0, "%s",
                  msg.text);
}

void identity_files_remove(void)
{
    char command[128];

    (void)snprintf(command, sizeof command, "rm -rf %s", dir);
    ck_assert_int_eq(system(command), 0);
}

const char *identity_issue(const char *authority,
                           const char *role,
                           int64_t valid_s)
{
    struct authority *issuer = NULL;
    struct errmsg msg = { "" };
    struct role parsed;
    const char *path;
    char name[64];

    ck_assert_int_eq(role_parse(role, &parsed), 0);
    (void)snprintf(name, sizeof name, "%s.pem", authority);
    ck_assert_msg(authority_load(identity_file(name), &issuer, &msg) == 0, "%s",
                  msg.text);
    (void)snprintf(name, sizeof name, "identity-%u.pem", n_issued++);
    path = identity_file(name);
    ck_assert_msg(authority_issue(issuer, &parsed, valid_s, path, &msg) == 0,
                  "%s", msg.text);
    authority_free(issuer);
    return path;
}

struct identity *identity_make(const char *authority, const char *role)
{
    struct identity *identity = NULL;
    struct errmsg msg = { "" };
    int rc =
        identity_load(identity_issue(authority, role, DAY_S), &identity, &msg);

    ck_assert_msg(rc == 0, "%s", msg.text);
    return identity;
}
