#include "transfer/store/s3_access.h"

#include <ctype.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "common/config/setting.h"

#define DEFAULT_REGION "us-east-1"

/* Keep the first value of a setting that is not empty. */
static int offer(char **field, const char *value, struct errmsg *msg)
{
    if (*field != nullptr || value == nullptr || *value == '\0') {
        return 0;
    }
    for (const char *c = value; *c != '\0'; c++) {
        if (iscntrl((unsigned char)*c)) {
            errmsg_set(msg, "an S3 setting contains a control character");
            return -EINVAL;
        }
    }
    *field = strdup(value);
    return *field != nullptr ? 0 : -ENOMEM;
}

static int set_first(const struct setting_input *input)
{
    return offer(setting_text(input), input->text, input->msg);
}

#define SETTING_TARGET struct s3_access
#define KEY(key, index) \
    SETTING_TEXT(key, values[index], set_first, "TEXT", nullptr, nullptr)

/* The variables of the environment are also keys without a section. */
static const struct setting variables[] = {
    KEY("AWS_ACCESS_KEY_ID", S3_SETTING_ACCESS_KEY),
    KEY("AWS_SECRET_ACCESS_KEY", S3_SETTING_SECRET_KEY),
    KEY("AWS_SESSION_TOKEN", S3_SETTING_TOKEN),
    KEY("AWS_ENDPOINT_URL_S3", S3_SETTING_ENDPOINT),
    KEY("AWS_ENDPOINT_URL", S3_SETTING_ENDPOINT),
    KEY("AWS_REGION", S3_SETTING_REGION),
    KEY("AWS_DEFAULT_REGION", S3_SETTING_REGION),
    KEY("AWS_CA_BUNDLE", S3_SETTING_CA_FILE),
};

constexpr unsigned N_SECRET_KEYS = 3; /* the first ones */

static const struct setting profile_keys[] = {
    KEY("aws_access_key_id", S3_SETTING_ACCESS_KEY),
    KEY("aws_secret_access_key", S3_SETTING_SECRET_KEY),
    KEY("aws_session_token", S3_SETTING_TOKEN),
    KEY("endpoint_url", S3_SETTING_ENDPOINT),
    KEY("region", S3_SETTING_REGION),
    KEY("ca_bundle", S3_SETTING_CA_FILE),
};

static const struct setting_table environment =
    SETTING_TABLE("", SETTING_STYLE_KEY, variables);
static const struct setting_table profile =
    SETTING_TABLE("default", SETTING_STYLE_KEY, profile_keys);

static int gather(struct s3_access *access,
                  const struct store_config *config,
                  struct errmsg *msg)
{
    const struct config_format format = { .tables = { &environment, &profile },
                                          .ignores_unknown = true,
                                          .has_long_values = true };
    char **region = &access->values[S3_SETTING_REGION];
    size_t first = config->credentials != nullptr ? N_SECRET_KEYS : 0;
    int rc = offer(&access->values[S3_SETTING_ENDPOINT], config->endpoint, msg);

    if (rc == 0) {
        rc = offer(region, config->region, msg);
    }
    if (rc == 0 && config->credentials != nullptr) {
        rc = config_read(config->credentials, &format, access, msg);
    }
    for (size_t i = first; rc == 0 && i < environment.n_rows; i++) {
        rc = setting_set(&variables[i], environment.style, access,
                         secure_getenv(variables[i].name), msg);
    }
    return rc != 0 ? rc : offer(region, DEFAULT_REGION, msg);
}

int s3_access_init(struct s3_access *access,
                   const struct store_config *config,
                   struct errmsg *msg)
{
    int rc;

    *access = (struct s3_access){ .file = config->credentials };
    rc = gather(access, config, msg);
    if (rc != 0) {
        return rc;
    }
    if (access->values[S3_SETTING_ENDPOINT] == nullptr) {
        errmsg_set(msg, "no S3 server is specified: use --endpoint URL, or set "
                        "AWS_ENDPOINT_URL");
        return -EINVAL;
    }
    if (access->values[S3_SETTING_ACCESS_KEY] == nullptr ||
        access->values[S3_SETTING_SECRET_KEY] == nullptr) {
        errmsg_set(msg,
                   "no S3 keys are specified: set AWS_ACCESS_KEY_ID and "
                   "AWS_SECRET_ACCESS_KEY in %s",
                   config->credentials != nullptr
                       ? config->credentials
                       : "the environment, or in the file of --credentials");
        return -EINVAL;
    }
    return 0;
}

bool s3_access_renew(struct s3_access *access)
{
    const struct store_config config = {
        .endpoint = access->values[S3_SETTING_ENDPOINT],
        .credentials = access->file
    };
    struct s3_access fresh = { 0 };
    bool has_changed = false;
    struct stat status;

    /* A pipe can be read only once. */
    if (access->file != nullptr && stat(access->file, &status) == 0 &&
        S_ISREG(status.st_mode) &&
        s3_access_init(&fresh, &config, nullptr) == 0) {
        for (size_t i = 0; i < N_SECRET_KEYS; i++) {
            char *old = access->values[i];
            char *value = fresh.values[i];

            has_changed |= strcmp(old != nullptr ? old : "",
                                  value != nullptr ? value : "") != 0;
            access->values[i] = value;
            fresh.values[i] = old;
        }
    }
    s3_access_close(&fresh);
    return has_changed;
}

void s3_access_close(struct s3_access *access)
{
    for (size_t i = 0; i < S3_SETTINGS; i++) {
        if (access->values[i] != nullptr) {
            explicit_bzero(access->values[i], strlen(access->values[i]));
        }
        free(access->values[i]);
        access->values[i] = nullptr;
    }
}
