#include "plugins/passwd/scram.h"

#include "base/base64.h"
#include "base/error.h"

#include <assert.h>
#include <openssl/evp.h>

/* ---- reading */
/* Cuts what stands before the next comma off; what follows it is the rest. */
static bool cut_attribute(struct bytes *rest, struct bytes *out)
{
    if (rest->len == 0) {
        return false;
    }
    const uint8_t *comma = memchr(rest->p, ',', rest->len);
    *out = *rest;
    if (comma == NULL) {
        *rest = bytes_of(NULL, 0);
        return true;
    }
    out->len = (size_t)(comma - rest->p);
    *rest = bytes_of(comma + 1, rest->len - out->len - 1);
    return true;
}

/* "x=value": the value. */
static bool attribute_is(struct bytes attribute, char name, struct bytes *value)
{
    if (attribute.len < 2 || attribute.p[0] != name || attribute.p[1] != '=') {
        return false;
    }
    *value = bytes_of(attribute.p + 2, attribute.len - 2);
    return true;
}

/* saslname: ',' and '=' are written =2C and =3D. */
static bool decode_name(struct buf *out, struct bytes text)
{
    buf_clear(out);
    for (size_t i = 0; i < text.len; i++) {
        if (text.p[i] != '=') {
            buf_add_u8(out, text.p[i]);
            continue;
        }
        if (text.len - i < 3) {
            return false;
        }
        if (memcmp(text.p + i, "=2C", 3) == 0) {
            buf_add_u8(out, ',');
        } else if (memcmp(text.p + i, "=3D", 3) == 0) {
            buf_add_u8(out, '=');
        } else {
            return false;
        }
        i += 2;
    }
    return out->len > 0;
}

/* 1*(%x21-2B / %x2D-7E) */
static bool is_nonce(struct bytes text)
{
    for (size_t i = 0; i < text.len; i++) {
        if (text.p[i] < 0x21 || text.p[i] > 0x7E || text.p[i] == ',') {
            return false;
        }
    }
    return text.len > 0;
}

/* gs2-header: "n,," or "y,,", with a=NAME between the commas if need be. */
static int read_header(struct scram *s, struct bytes *rest,
                       struct bytes *authzid)
{
    const uint8_t *begin = rest->p;
    struct bytes flag;
    struct bytes acting;
    *authzid = bytes_of(NULL, 0);
    if (!cut_attribute(rest, &flag) || !cut_attribute(rest, &acting) ||
        rest->len == 0) {
        return ERR_SYNTAX;
    }
    if (flag.len >= 2 && flag.p[0] == 'p' && flag.p[1] == '=') {
        return ERR_DENIED; /* channel binding: we offered none */
    }
    /* "y": the client could bind and believes that we cannot: so it is. */
    if (!bytes_equal_str(flag, "n") && !bytes_equal_str(flag, "y")) {
        return ERR_SYNTAX;
    }
    if (acting.len > 0 && !attribute_is(acting, 'a', authzid)) {
        return ERR_SYNTAX;
    }
    buf_clear(&s->header);
    buf_add(&s->header, begin, (size_t)(rest->p - begin));
    return 0;
}

int scram_begin(struct scram *s, struct bytes message)
{
    struct bytes authzid;
    struct bytes attribute;
    struct bytes value;
    if (message.len > SCRAM_MESSAGE_MAX) {
        return ERR_SYNTAX;
    }
    int rc = read_header(s, &message, &authzid);
    if (rc != 0) {
        return rc;
    }
    buf_clear(&s->first_bare);
    buf_add(&s->first_bare, message.p, message.len);
    /* An attribute "m" before it would be a mandatory extension: none is known.
     * Others behind the nonce are passed over. */
    if (!cut_attribute(&message, &attribute) ||
        !attribute_is(attribute, 'n', &value) ||
        !decode_name(&s->name, value)) {
        return ERR_SYNTAX;
    }
    if (!cut_attribute(&message, &attribute) ||
        !attribute_is(attribute, 'r', &value) || !is_nonce(value)) {
        return ERR_SYNTAX;
    }
    buf_clear(&s->nonce);
    buf_add(&s->nonce, value.p, value.len);
    if (authzid.len > 0) {
        struct buf acting = {0};
        bool same = decode_name(&acting, authzid) &&
                    bytes_equal(buf_bytes(&acting), buf_bytes(&s->name));
        buf_close(&acting);
        return same ? 0 : ERR_DENIED;
    }
    return 0;
}

void scram_challenge(struct scram *s, const struct record *r,
                     const uint8_t *random)
{
    assert(s->nonce.len > 0 && r->kind == RECORD_SCRAM);
    base64_encode(&s->nonce, bytes_of(random, SCRAM_NONCE_SIZE), true);
    buf_clear(&s->challenge);
    buf_add_str(&s->challenge, "r=");
    buf_add(&s->challenge, s->nonce.data, s->nonce.len);
    buf_add_str(&s->challenge, ",s=");
    base64_encode(&s->challenge, bytes_of(r->salt, r->salt_size), true);
    buf_printf(&s->challenge, ",i=%u", r->iterations);
}

/* ---- the proof */
struct final_message {
    struct bytes without_proof;
    uint8_t proof[SCRAM_KEY_SIZE];
};

/* "c=…,r=…[,extensions],p=…" */
static int read_final(const struct scram *s, struct bytes message,
                      struct final_message *out)
{
    struct bytes rest = message;
    struct bytes attribute;
    struct bytes value;
    struct buf binding = {0};
    if (message.len > SCRAM_MESSAGE_MAX || !cut_attribute(&rest, &attribute) ||
        !attribute_is(attribute, 'c', &value)) {
        return ERR_SYNTAX;
    }
    base64_encode(&binding, buf_bytes(&s->header), true);
    bool bound = bytes_equal(value, buf_bytes(&binding));
    buf_close(&binding);
    if (!cut_attribute(&rest, &attribute) ||
        !attribute_is(attribute, 'r', &value)) {
        return ERR_SYNTAX;
    }
    if (!bound || !bytes_equal(value, buf_bytes(&s->nonce))) {
        return ERR_DENIED; /* somebody changed messages on the way */
    }
    while (cut_attribute(&rest, &attribute)) {
        if (rest.len > 0) {
            continue; /* an extension */
        }
        out->without_proof =
            bytes_of(message.p, (size_t)(attribute.p - message.p) - 1);
        return attribute_is(attribute, 'p', &value) &&
                       base64_decode_exact(out->proof, SCRAM_KEY_SIZE, value,
                                           true) == (ssize_t)SCRAM_KEY_SIZE
                   ? 0
                   : ERR_SYNTAX;
    }
    return ERR_SYNTAX;
}

static int check_proof(const struct record *r, struct bytes auth_message,
                       const uint8_t *proof)
{
    uint8_t client_key[SCRAM_KEY_SIZE];
    uint8_t stored[SCRAM_KEY_SIZE];
    int rc =
        scram_hmac(client_key, bytes_of(r->hash, SCRAM_KEY_SIZE), auth_message);
    for (size_t i = 0; i < SCRAM_KEY_SIZE; i++) {
        client_key[i] ^= proof[i];
    }
    if (rc == 0 && (EVP_Digest(client_key, SCRAM_KEY_SIZE, stored, NULL,
                               EVP_sha256(), NULL) != 1 ||
                    !bytes_equal_secret(bytes_of(stored, SCRAM_KEY_SIZE),
                                        bytes_of(r->hash, SCRAM_KEY_SIZE)))) {
        rc = ERR_DENIED;
    }
    explicit_bzero(client_key, sizeof client_key);
    return rc;
}

int scram_finish(struct scram *s, const struct record *r, struct bytes message)
{
    assert(s->challenge.len > 0 && r->kind == RECORD_SCRAM);
    struct final_message final = {0};
    int rc = read_final(s, message, &final);
    if (rc != 0) {
        return rc;
    }
    struct buf auth = {0};
    buf_add(&auth, s->first_bare.data, s->first_bare.len);
    buf_add_u8(&auth, ',');
    buf_add(&auth, s->challenge.data, s->challenge.len);
    buf_add_u8(&auth, ',');
    buf_add(&auth, final.without_proof.p, final.without_proof.len);
    rc = check_proof(r, buf_bytes(&auth), final.proof);
    uint8_t signature[SCRAM_KEY_SIZE];
    if (rc == 0) {
        rc = scram_hmac(signature, bytes_of(r->server_key, SCRAM_KEY_SIZE),
                        buf_bytes(&auth));
    }
    if (rc == 0) {
        buf_clear(&s->proof);
        buf_add_str(&s->proof, "v=");
        base64_encode(&s->proof, bytes_of(signature, sizeof signature), true);
    }
    buf_close(&auth);
    return rc;
}

void scram_close(struct scram *s)
{
    buf_close(&s->name);
    buf_close(&s->header);
    buf_close(&s->first_bare);
    buf_close(&s->challenge);
    buf_close(&s->nonce);
    buf_close(&s->proof);
}
