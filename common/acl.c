#include "common/acl.h"

#include <assert.h>
#include <errno.h>
#include <string.h>
#include <sys/stat.h>

constexpr unsigned ACL_VERSION = 2;
constexpr unsigned ACL_HEADER_SIZE = 4;
constexpr unsigned ACL_ENTRY_SIZE = 8;

/* Tags, ascending in the order of the entries. */
enum acl_tag {
    ACL_OWNER = 0x01,
    ACL_USER = 0x02,
    ACL_GROUP = 0x04,
    ACL_NAMED_GROUP = 0x08,
    ACL_MASK = 0x10,
    ACL_OTHER = 0x20
};

static unsigned get_u16(const uint8_t *bytes)
{
    return bytes[0] | (unsigned)bytes[1] << 8;
}

static size_t n_entries(size_t size)
{
    assert(size >= ACL_HEADER_SIZE);
    return (size - ACL_HEADER_SIZE) / ACL_ENTRY_SIZE;
}

static unsigned entry_tag(const uint8_t *value, size_t i)
{
    return get_u16(value + ACL_HEADER_SIZE + i * ACL_ENTRY_SIZE);
}

static uint32_t entry_permissions(const uint8_t *value, size_t i)
{
    return get_u16(value + ACL_HEADER_SIZE + i * ACL_ENTRY_SIZE + 2);
}

static uint32_t entry_id(const uint8_t *value, size_t i)
{
    const uint8_t *id = value + ACL_HEADER_SIZE + i * ACL_ENTRY_SIZE + 4;

    return get_u16(id) | get_u16(id + 2) << 16;
}

static void set_entry_permissions(uint8_t *value,
                                  size_t i,
                                  uint32_t permissions)
{
    value[ACL_HEADER_SIZE + i * ACL_ENTRY_SIZE + 2] = (uint8_t)permissions;
    value[ACL_HEADER_SIZE + i * ACL_ENTRY_SIZE + 3] = 0;
}

static bool has_known_header(const uint8_t *value, size_t size)
{
    return size >= ACL_HEADER_SIZE && get_u16(value) == ACL_VERSION &&
           get_u16(value + 2) == 0 &&
           (size - ACL_HEADER_SIZE) % ACL_ENTRY_SIZE == 0;
}

static size_t append_entry(uint8_t *value,
                           size_t size,
                           enum acl_tag tag,
                           uint32_t permissions,
                           uint32_t id)
{
    const uint64_t entry = tag | permissions << 16 | (uint64_t)id << 32;

    for (unsigned i = 0; i < ACL_ENTRY_SIZE; i++) {
        value[size + i] = (uint8_t)(entry >> 8 * i);
    }
    return size + ACL_ENTRY_SIZE;
}

size_t acl_for_readers(uint32_t mode,
                       uint32_t uid,
                       uint32_t gid,
                       uint8_t ret_value[static ACL_READERS_SIZE])
{
    size_t size = ACL_HEADER_SIZE;

    assert(uid != ACL_NO_ID || gid != ACL_NO_ID);
    memcpy(ret_value, (uint8_t[ACL_HEADER_SIZE]){ ACL_VERSION }, size);
    size = append_entry(ret_value, size, ACL_OWNER, mode >> 6 & 7, ACL_NO_ID);
    if (uid != ACL_NO_ID) {
        size = append_entry(ret_value, size, ACL_USER, S_IROTH, uid);
    }
    size = append_entry(ret_value, size, ACL_GROUP, 0, ACL_NO_ID);
    if (gid != ACL_NO_ID) {
        size = append_entry(ret_value, size, ACL_NAMED_GROUP, S_IROTH, gid);
    }
    size = append_entry(ret_value, size, ACL_MASK, S_IROTH, ACL_NO_ID);
    size = append_entry(ret_value, size, ACL_OTHER, 0, ACL_NO_ID);
    assert(acl_check(ret_value, size) == 0);
    return size;
}

bool acl_is_empty(const uint8_t *value, size_t size)
{
    return size == 0 ||
           (size == ACL_HEADER_SIZE && has_known_header(value, size));
}

int acl_check(const uint8_t *value, size_t size)
{
    unsigned seen = 0;
    unsigned last = 0;

    if (!has_known_header(value, size)) {
        return -EINVAL;
    }
    for (size_t i = 0; i < n_entries(size); i++) {
        unsigned tag = entry_tag(value, i);
        bool named = tag == ACL_USER || tag == ACL_NAMED_GROUP;

        if (tag == 0 || tag > ACL_OTHER || (tag & (tag - 1)) != 0 ||
            tag < last || (tag == last && !named) ||
            entry_permissions(value, i) > 7) {
            return -EINVAL;
        }
        seen |= tag;
        last = tag;
    }
    if ((seen & ACL_OWNER) == 0 || (seen & ACL_GROUP) == 0 ||
        (seen & ACL_OTHER) == 0) {
        return -EINVAL;
    }
    if ((seen & (ACL_USER | ACL_NAMED_GROUP)) != 0 && (seen & ACL_MASK) == 0) {
        return -EINVAL;
    }
    return 0;
}

bool acl_is_minimal(const uint8_t *, size_t size)
{
    return n_entries(size) == 3;
}

/* Index of the entry that the group bits of the mode stand for: the mask, or
 * without one the owning group. */
static size_t group_class(const uint8_t *value, size_t size)
{
    size_t found = 0;

    for (size_t i = 0; i < n_entries(size); i++) {
        unsigned tag = entry_tag(value, i);

        if (tag == ACL_GROUP || tag == ACL_MASK) {
            found = i;
        }
    }
    return found;
}

uint32_t acl_mode(const uint8_t *value, size_t size)
{
    return entry_permissions(value, 0) << 6 |
           entry_permissions(value, group_class(value, size)) << 3 |
           entry_permissions(value, n_entries(size) - 1);
}

void acl_chmod(uint8_t *value, size_t size, uint32_t mode)
{
    set_entry_permissions(value, 0, mode >> 6 & 7);
    set_entry_permissions(value, group_class(value, size), mode >> 3 & 7);
    set_entry_permissions(value, n_entries(size) - 1, mode & 7);
}

uint32_t acl_inherit(uint8_t *value, size_t size, uint32_t mode)
{
    uint32_t permissions = acl_mode(value, size) & mode & 0777;

    acl_chmod(value, size, permissions);
    return (mode & ~0777u) | permissions;
}

/* The algorithm of acl(5). The mode has the owner's entry, the mask, and the
 * entry of others. */
bool acl_allows(const uint8_t *value,
                size_t size,
                const struct acl_request *request,
                uint32_t wanted)
{
    uint32_t mode = request->file_mode;
    bool is_member = false;

    if (request->uid == request->file_uid) {
        return (mode >> 6 & wanted) == wanted;
    }
    if (size == 0) {
        is_member = request->is_in_group(request->context, request->file_gid);
        return (mode >> (is_member ? 3 : 0) & wanted) == wanted;
    }
    for (size_t i = 0; i < n_entries(size); i++) {
        unsigned tag = entry_tag(value, i);
        uint32_t id = tag == ACL_GROUP ? request->file_gid : entry_id(value, i);
        bool allows =
            (entry_permissions(value, i) & mode >> 3 & wanted) == wanted;

        if (tag == ACL_USER && id == request->uid) {
            return allows;
        }
        if ((tag == ACL_GROUP || tag == ACL_NAMED_GROUP) &&
            request->is_in_group(request->context, id)) {
            if (allows) {
                return true;
            }
            is_member = true;
        }
    }
    return !is_member && (mode & wanted) == wanted;
}

bool acl_denies(const uint8_t *value,
                size_t size,
                const struct acl_request *request,
                uint32_t wanted)
{
    struct acl_request unmasked = *request;
    bool is_named = false;

    if (size == 0 || request->uid == request->file_uid) {
        return false;
    }
    for (size_t i = 0; !is_named && i < n_entries(size); i++) {
        unsigned tag = entry_tag(value, i);
        uint32_t id = entry_id(value, i);

        is_named = (tag == ACL_USER && id == request->uid) ||
                   (tag == ACL_NAMED_GROUP &&
                    request->is_in_group(request->context, id));
    }
    unmasked.file_mode |= S_IRWXG;
    return is_named && !acl_allows(value, size, &unmasked, wanted);
}
