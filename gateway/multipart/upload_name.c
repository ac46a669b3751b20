#include "gateway/multipart/upload_name.h"

#include <endian.h>
#include <string.h>

#include "common/encoding.h"

static_assert(2 * UPLOAD_STEM_SIZE_MAX + UPLOAD_ID_TEXT_SIZE <= NAME_MAX,
              "a stem, a dot and an id fit a name");

struct upload_id upload_id_new(int64_t time_ns, uint64_t random)
{
    uint64_t halves[2] = { htobe64((uint64_t)time_ns), htobe64(random) };
    struct upload_id id;

    memcpy(id.bytes, halves, sizeof id.bytes);
    return id;
}

bool upload_id_parse(const char *text, struct upload_id *ret_id)
{
    return encoding_from_hex(text, sizeof ret_id->bytes, ret_id->bytes) == 0;
}

void upload_id_format(struct upload_id id, char ret_text[UPLOAD_ID_TEXT_SIZE])
{
    encoding_to_hex(id.bytes, sizeof id.bytes, ret_text);
}

struct upload_name upload_name_stem(const char *key)
{
    struct upload_name name = { "" };

    encoding_to_hex(key, strnlen(key, UPLOAD_STEM_SIZE_MAX), name.text);
    return name;
}

struct upload_name upload_name_of(const char *key, struct upload_id id)
{
    struct upload_name name = upload_name_stem(key);
    size_t size = strlen(name.text);

    name.text[size] = '.';
    upload_id_format(id, name.text + size + 1);
    return name;
}

bool upload_name_is_above(const char *name, const char *key)
{
    struct upload_name stem = upload_name_stem(key);
    size_t size = strlen(stem.text);
    int order = strncmp(name, stem.text, size);

    return order > 0 || (order == 0 && name[size] > '.');
}

bool upload_name_parse(const char *name, struct upload_id *ret_id)
{
    const char *dot = strchr(name, '.');

    return dot != nullptr && upload_id_parse(dot + 1, ret_id);
}
