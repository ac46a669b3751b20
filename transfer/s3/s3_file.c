#include "transfer/s3/s3_file.h"

#include <assert.h>
#include <errno.h>
#include <string.h>

#include "common/config/setting.h"
#include "common/crypto/access_key.h"
#include "common/tls/role.h"

#include "gateway/bucket/bucket_name.h"
#include "gateway/http/text.h"

#define NAME_RULE "must have up to 39 letters, digits and characters of -_."

static int keep_value(const struct setting_input *input);

#define KEY(name) SETTING_OTHER(name, keep_value, "VALUE", nullptr, nullptr)

static const struct setting policy_rows[] = { KEY("document") };
static const struct setting user_rows[] = {
    KEY("policy"),
    KEY("owner"),
    KEY("path"),
    KEY("mode"),
    KEY("access_key"),
    KEY("secret_key"),
    KEY("secret_key_file"),
};
static const struct setting key_rows[] = {
    KEY("user"),   KEY("secret_key"), KEY("secret_key_file"),
    KEY("policy"), KEY("expires"),
};
static const struct setting bucket_rows[] = {
    KEY("owner"),       KEY("versioning"),
    KEY("object_lock"), KEY("retention"),
    KEY("encryption"),  KEY("policy"),
    KEY("lifecycle"),   KEY("cors"),
    KEY("tags"),        KEY("public_access_block"),
};

static const struct setting_table tables[] = {
    [S3_KIND_POLICY] = SETTING_TABLE("policy ", SETTING_STYLE_KEY, policy_rows),
    [S3_KIND_USER] = SETTING_TABLE("user ", SETTING_STYLE_KEY, user_rows),
    [S3_KIND_KEY] = SETTING_TABLE("key ", SETTING_STYLE_KEY, key_rows),
    [S3_KIND_BUCKET] = SETTING_TABLE("bucket ", SETTING_STYLE_KEY, bucket_rows),
};

const struct s3_section *s3_file_find(const struct s3_file *file,
                                      enum s3_kind kind,
                                      const char *name)
{
    const struct s3_section *section = file->sections;

    while (section != nullptr &&
           (section->kind != kind || strcmp(section->name, name) != 0)) {
        section = section->next;
    }
    return section;
}

const struct s3_value *s3_file_get(const struct s3_section *section,
                                   const char *key)
{
    const struct s3_value *value = section->values;

    while (value != nullptr && strcmp(value->key, key) != 0) {
        value = value->next;
    }
    return value;
}

const char *s3_file_resolve(struct s3_file *file, const struct s3_value *value)
{
    const char *slash = strrchr(file->path, '/');

    if (slash == nullptr || value->text[0] == '/' ||
        text_starts_with(file->path, "/dev/")) {
        return value->text;
    }
    return arena_printf(&file->arena, "%.*s/%s", (int)(slash - file->path),
                        file->path, value->text);
}

int s3_file_fail(const struct s3_file *file,
                 unsigned line,
                 const char *format,
                 ...)
{
    struct arena arena = { 0 };
    const char *reason;
    va_list args;

    va_start(args, format);
    reason = arena_vprintf(&arena, format, args);
    va_end(args);
    errmsg_set(file->msg, "%s:%u: %s", file->path, line, reason);
    arena_close(&arena);
    return -EINVAL;
}

/* ----------------------------------------------------------------- reading */

static const char *name_defect(enum s3_kind kind, const char *name)
{
    switch (kind) {
    case S3_KIND_KEY:
        return access_key_is_importable(name)
                   ? nullptr
                   : "must have 3 to 64 letters, digits and characters of -_.@";
    case S3_KIND_BUCKET:
        return bucket_name_defect(name);
    case S3_KIND_POLICY:
        if (config_is_word(name, "none")) {
            return "is reserved";
        }
        break;
    case S3_KIND_USER:
        break;
    }
    return role_is_name(name) ? nullptr : NAME_RULE;
}

static int add_section(struct s3_file *file,
                       struct s3_section wanted,
                       struct errmsg *msg)
{
    const char *kind = tables[wanted.kind].section;
    const char *defect = name_defect(wanted.kind, wanted.name);
    const struct s3_section *first =
        s3_file_find(file, wanted.kind, wanted.name);
    struct s3_section *section;

    if (defect != nullptr) {
        errmsg_set(msg, "the %sname '%s' %s", kind, wanted.name, defect);
        return -EINVAL;
    }
    if (first != nullptr) {
        errmsg_set(msg, "the %s'%s' is already in line %u", kind, wanted.name,
                   first->line);
        return -EINVAL;
    }
    if (++file->n_sections > S3_FILE_SECTIONS_MAX) {
        errmsg_set(msg, "a file may have at most %u sections",
                   S3_FILE_SECTIONS_MAX);
        return -EINVAL;
    }
    section = ARENA_NEW(&file->arena, struct s3_section, 1);
    *section = wanted;
    *(file->last != nullptr ? &file->last->next : &file->sections) = section;
    file->last = section;
    return 0;
}

static void add_value(struct s3_file *file, struct s3_value wanted)
{
    struct s3_value *value = ARENA_NEW(&file->arena, struct s3_value, 1);

    assert(file->last != nullptr);
    *value = wanted;
    value->next = file->last->values;
    file->last->values = value;
}

/* config_format.begin_section */
static int begin_section(const struct setting_table *table,
                         const struct setting_input *input)
{
    struct s3_file *file = input->target;
    struct s3_section section = {
        .kind = (enum s3_kind)(table - tables),
        .name = text_trim(&file->arena, input->suffix, "\"'"),
        .line = input->line,
    };

    return add_section(file, section, input->msg);
}

/* An empty value is usually a variable that a template has failed to fill. */
static int keep_value(const struct setting_input *input)
{
    struct s3_file *file = input->target;

    if (input->text[0] == '\0') {
        errmsg_set(input->msg, "the value is empty: omit the line, or quote a "
                               "value that starts with '#' or ';'");
        return -EINVAL;
    }
    add_value(file, (struct s3_value){
                        .key = input->setting->name,
                        .text = arena_strdup(&file->arena, input->text),
                        .line = input->line });
    return 0;
}

static int split_key(struct s3_file *file, const struct s3_section *user)
{
    const struct s3_value *id = s3_file_get(user, "access_key");

    if (id != nullptr) {
        struct s3_section key = { .kind = S3_KIND_KEY,
                                  .name = id->text,
                                  .line = id->line };

        if (add_section(file, key, file->msg) != 0) {
            return s3_file_fail(file, id->line, "%s", file->msg->text);
        }
        add_value(file, (struct s3_value){ .key = "user",
                                           .text = user->name,
                                           .line = id->line });
    }
    for (const struct s3_value *value = user->values; value != nullptr;
         value = value->next) {
        if (!text_starts_with(value->key, "secret_key")) {
            continue;
        }
        if (id == nullptr) {
            return s3_file_fail(file, value->line, "%s needs an access_key",
                                value->key);
        }
        add_value(file, *value);
    }
    return 0;
}

int s3_file_read(struct s3_file *file)
{
    const struct config_format format = {
        .tables = { &tables[S3_KIND_USER], &tables[S3_KIND_KEY],
                    &tables[S3_KIND_POLICY], &tables[S3_KIND_BUCKET] },
        .has_long_values = true,
        .has_documents = true,
        .begin_section = begin_section,
    };
    int rc = config_read(file->path, &format, file, file->msg);

    for (const struct s3_section *section = file->sections;
         section != nullptr && rc == 0; section = section->next) {
        rc = section->kind == S3_KIND_USER ? split_key(file, section) : 0;
    }
    return rc;
}
