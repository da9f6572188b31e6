/* Extracts the subject's names from a peer certificate, for authentication. */
#include <arpa/inet.h>
#include <ctype.h>

#include <openssl/x509v3.h>

#include "base/buf.h"
#include "net/tls/internal.h"

/* The maximum total size of the names taken from one certificate. Names that do not fit are ignored. */
#define NAMES_BYTES_MAX 4096

/*
 * Appends a name and a newline. Skips names that are not printable ASCII, because newlines separate the names
 * and the names appear in logs.
 */
static void add_text(struct buf *out, const unsigned char *text, int n)
{
    if (n <= 0 || out->n + (size_t)n + 1 > NAMES_BYTES_MAX) {
        return;
    }
    for (int i = 0; i < n; i++) {
        if (!isprint(text[i])) {
            return;
        }
    }
    buf_add(out, text, (size_t)n);
    buf_add(out, "\n", 1);
}

static void add_address(struct buf *out, const ASN1_OCTET_STRING *address)
{
    char text[INET6_ADDRSTRLEN];
    int family = ASN1_STRING_length(address) == 4 ? AF_INET : AF_INET6;

    if (ASN1_STRING_length(address) != 4 && ASN1_STRING_length(address) != 16) {
        return;
    }
    if (inet_ntop(family, ASN1_STRING_get0_data(address), text, sizeof text) != NULL) {
        add_text(out, (const unsigned char *)text, (int)strlen(text));
    }
}

static void add_name(struct buf *out, const GENERAL_NAME *name)
{
    int type;
    const void *value = GENERAL_NAME_get0_value(name, &type);

    if (type == GEN_DNS || type == GEN_URI || type == GEN_EMAIL) {
        add_text(out, ASN1_STRING_get0_data(value), ASN1_STRING_length(value));
    } else if (type == GEN_IPADD) {
        add_address(out, value);
    }
}

static void add_common_name(struct buf *out, const X509 *certificate)
{
    const X509_NAME *subject = X509_get_subject_name(certificate);
    int at = X509_NAME_get_index_by_NID(subject, NID_commonName, -1);

    if (at >= 0) {
        const ASN1_STRING *text = X509_NAME_ENTRY_get_data(X509_NAME_get_entry(subject, at));

        add_text(out, ASN1_STRING_get0_data(text), ASN1_STRING_length(text));
    }
}

char *tls_certificate_names(X509 *certificate)
{
    struct buf out = BUF_EMPTY;
    GENERAL_NAMES *names = X509_get_ext_d2i(certificate, NID_subject_alt_name, NULL, NULL);

    for (int i = 0; i < sk_GENERAL_NAME_num(names); i++) {
        add_name(&out, sk_GENERAL_NAME_value(names, i));
    }
    GENERAL_NAMES_free(names);
    if (out.n == 0) {
        add_common_name(&out, certificate);
    }
    buf_add(&out, "", 1);
    return out.p; /* The caller takes over the buffer and frees it with mem_free(). */
}
