#include "plugins/passwd/bcrypt.h"

#include "base/error.h"
#include "base/mem.h"

#include <assert.h>
#include <crypt.h>
#include <ctype.h>

#define HEADER_SIZE  7u  /* "$2b$10$" */
#define SETTING_SIZE 29u /* header and salt */
#define HASH_SIZE    31u
#define PASSWORD_MAX 72u

bool bcrypt_has_prefix(struct bytes text)
{
    return text.len >= 4 && text.p[0] == '$' && text.p[1] == '2' &&
           (text.p[2] == 'a' || text.p[2] == 'b' || text.p[2] == 'y') &&
           text.p[3] == '$';
}

static bool is_well_formed(struct bytes text)
{
    if (text.len != SETTING_SIZE + HASH_SIZE || !bcrypt_has_prefix(text) ||
        !isdigit(text.p[4]) || !isdigit(text.p[5]) || text.p[6] != '$') {
        return false;
    }
    for (size_t i = HEADER_SIZE; i < text.len; i++) {
        uint8_t c = text.p[i];
        if (c >= 0x80 || (!isalnum(c) && c != '.' && c != '/')) {
            return false;
        }
    }
    return true;
}

const char *bcrypt_parse(struct record *out, struct bytes text)
{
    if (!is_well_formed(text)) {
        return "has a malformed bcrypt hash; expected 60 characters that start "
               "like $2b$10$";
    }
    *out = (struct record){
        .kind = RECORD_BCRYPT,
        .salt_size = SETTING_SIZE,
        .hash_size = HASH_SIZE,
        .iterations = (uint32_t)((text.p[4] - '0') * 10 + (text.p[5] - '0'))};
    if (out->iterations < BCRYPT_COST_MIN ||
        out->iterations > BCRYPT_COST_MAX) {
        return "has a bcrypt hash whose cost is not 4 to 16";
    }
    memcpy(out->salt, text.p, SETTING_SIZE);
    memcpy(out->hash, text.p + SETTING_SIZE, HASH_SIZE);
    return NULL;
}

int bcrypt_hash(const struct record *r, struct bytes password, uint8_t *out)
{
    assert(r->kind == RECORD_BCRYPT && r->salt_size == SETTING_SIZE);
    struct crypt_data *data = mem_zalloc(1, sizeof *data); /* 32 KiB */
    size_t used = password.len < PASSWORD_MAX ? password.len : PASSWORD_MAX;
    (void)bytes_put((uint8_t *)data->input, bytes_of(password.p, used));
    memcpy(data->setting, r->salt, SETTING_SIZE);
    bool has_zero_byte = strlen(data->input) < used;
    const char *text = crypt_rn(data->input, data->setting, data, sizeof *data);
    bool done = text != NULL && strlen(text) == SETTING_SIZE + HASH_SIZE;
    memset(out, 0, HASH_SIZE);
    if (done && !has_zero_byte) {
        memcpy(out, text + SETTING_SIZE, HASH_SIZE);
    }
    explicit_bzero(data, sizeof *data);
    mem_free(data);
    return done ? 0 : ERR_INVALID;
}
