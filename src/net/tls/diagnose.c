/* Explains common mistakes in certificate and key files. OpenSSL reports them as "no start line" or "unsupported". */
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

#include "net/tls/internal.h"

#define HEAD_BYTES   16384
#define DER_SEQUENCE 0x30

static bool contains(struct str text, const char *part)
{
    return memmem(text.p, text.n, part, strlen(part)) != NULL;
}

static const char *diagnose_key(struct str text)
{
    if (contains(text, "BEGIN ENCRYPTED") || contains(text, "4,ENCRYPTED")) {
        return "the key is encrypted; remove the passphrase with openssl pkey";
    }
    if (contains(text, "PRIVATE KEY-----")) {
        return NULL;
    }
    if (text.n == 0) {
        return "no PEM private key: the file is empty";
    }
    if (text.p[0] == DER_SEQUENCE) {
        return "no PEM private key; convert DER with openssl pkey, or PKCS#12 with openssl pkcs12 -nodes";
    }
    return contains(text, "CERTIFICATE-----") ? "no PEM private key: the file contains a certificate"
                                              : "no PEM private key";
}

static const char *diagnose_certificate(struct str text)
{
    if (contains(text, "CERTIFICATE-----")) {
        return NULL;
    }
    if (text.n == 0) {
        return "no PEM certificate: the file is empty";
    }
    if (text.p[0] == DER_SEQUENCE) {
        return "no PEM certificate; convert DER with openssl x509, or PKCS#12 with openssl pkcs12 -nokeys";
    }
    return contains(text, "PRIVATE KEY-----") ? "no PEM certificate: the file contains a private key"
                                              : "no PEM certificate";
}

const char *tls_diagnose_file(enum tls_file type, const char *path)
{
    char head[HEAD_BYTES];
    int fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    if (fd < 0) {
        return strerrordesc_np(errno);
    }
    ssize_t n = read(fd, head, sizeof head);
    int cause = errno;
    (void)close(fd);
    if (n < 0) {
        return strerrordesc_np(cause);
    }
    if (n == HEAD_BYTES) {
        return NULL; /* Only the start of the file was read, and the PEM block may come later. */
    }
    struct str text = str_from(head, (size_t)n);
    if (str_starts(text, STR("\xFF\xFE")) || str_starts(text, STR("\xFE\xFF"))) {
        return "the file is encoded as UTF-16; save it as ASCII";
    }
    return type == TLS_FILE_KEY ? diagnose_key(text) : diagnose_certificate(text);
}
