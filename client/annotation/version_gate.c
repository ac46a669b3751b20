#include "client/annotation/version_gate.h"

#include <assert.h>
#include <sys/stat.h>

#include "common/acl.h"

void version_gate_add(struct version_gate *gate, struct version_inode directory)
{
    const mode_t all = S_IXGRP | S_IXOTH;
    /* With an ACL, the group's permissions are only its mask. */
    bool admits_group =
        (directory.mode & S_IXGRP) != 0 && !directory.may_have_acl;
    uint32_t gid = admits_group ? directory.gid : ACL_NO_ID;
    uint32_t uid = directory.uid;

    if ((directory.mode & all) != all) {
        gate->uid = !gate->is_closed || gate->uid == uid ? uid : ACL_NO_ID;
        gate->gid = !gate->is_closed || gate->gid == gid ? gid : ACL_NO_ID;
        gate->is_closed = true;
    }
}

struct version_permissions version_gate_pass(const struct version_gate *gate,
                                             struct arena *arena,
                                             struct version_inode file,
                                             Gabion__S3__Admission *admission)
{
    struct version_permissions copy = { .mode = file.mode & S_IRWXU };
    bool for_group = !file.may_have_acl && (file.mode & S_IRGRP) != 0;
    bool for_all = for_group && (file.mode & S_IROTH) != 0;
    uint32_t uid = for_all && gate->uid != file.uid ? gate->uid : ACL_NO_ID;
    uint32_t gid =
        for_all || (for_group && gate->gid == file.gid) ? gate->gid : ACL_NO_ID;

    assert(gate->is_closed);
    if (uid != ACL_NO_ID || gid != ACL_NO_ID) {
        copy.mode |= S_IRGRP;
        copy.acl = arena_alloc(arena, ACL_READERS_SIZE);
        copy.acl_size = acl_for_readers(file.mode, uid, gid, copy.acl);
    }
    if (admission != nullptr) {
        admission->mode &= ~file.mode | copy.mode;
    }
    return copy;
}
