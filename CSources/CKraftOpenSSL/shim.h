#include <openssl/crypto.h>
#include <openssl/err.h>
#include <openssl/hmac.h>
#include <openssl/pem.h>
#include <openssl/rand.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>

// Keeps OpenSSL from freeing its state when the process exits, which would crash the threads that
// still use it. Only the first call of OpenSSL in a process can choose that, so this runs before
// `main` and before the program's own constructors. It loads no configuration.
__attribute__((constructor(101))) static inline void kraft_start_openssl(void) {
    OPENSSL_init_crypto(OPENSSL_INIT_NO_ATEXIT, NULL);
}

// What OpenSSL has only as macros, which Swift doesn't import.

// Without resumption, each connection is checked against the CAs that are in force.
static inline int kraft_ssl_restrict(SSL_CTX *context) {
    SSL_CTX_set_options(
        context, SSL_OP_NO_TICKET | SSL_OP_NO_RENEGOTIATION | SSL_OP_NO_COMPRESSION);
    SSL_CTX_set_session_cache_mode(context, SSL_SESS_CACHE_OFF);
    SSL_CTX_set_mode(context, SSL_MODE_RELEASE_BUFFERS | SSL_MODE_NO_AUTO_CHAIN);
    SSL_CTX_set_read_ahead(context, 1);
    SSL_CTX_set_max_cert_list(context, 32 << 10);
    // The cheapest cipher first, unless the client has no instructions for AES.
    SSL_CTX_set_options(context, SSL_OP_CIPHER_SERVER_PREFERENCE | SSL_OP_PRIORITIZE_CHACHA);
    const char *suites =
        "TLS_AES_128_GCM_SHA256:TLS_AES_256_GCM_SHA384:TLS_CHACHA20_POLY1305_SHA256";
    return SSL_CTX_set_num_tickets(context, 0) && SSL_CTX_set_ciphersuites(context, suites)
        && SSL_CTX_set_min_proto_version(context, TLS1_2_VERSION)
        && SSL_CTX_set_cipher_list(context, "ECDHE+AESGCM:ECDHE+CHACHA20");
}

static inline long kraft_ssl_add_issuer(SSL_CTX *context, X509 *issuer) {
    return SSL_CTX_add1_chain_cert(context, issuer);
}

static inline long kraft_ssl_set_host_name(SSL *ssl, const char *host) {
    return SSL_set_tlsext_host_name(ssl, host);
}

static inline void kraft_bio_retry_read(BIO *bio) { BIO_set_retry_read(bio); }
static inline void kraft_bio_clear_retry(BIO *bio) { BIO_clear_retry_flags(bio); }

static inline int kraft_is_end_of_pem(unsigned long error) {
    return ERR_GET_LIB(error) == ERR_LIB_PEM && ERR_GET_REASON(error) == PEM_R_NO_START_LINE;
}

static inline EVP_PKEY *kraft_new_key(void) { return EVP_EC_gen("P-256"); }
