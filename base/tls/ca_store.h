/* The host's trusted CAs. The portable archive has Debian's OpenSSL and
 * libcurl, whose built-in paths do not exist on other distributions. */
#ifndef BASE_TLS_CA_STORE_H
#define BASE_TLS_CA_STORE_H

/* Sets SSL_CERT_FILE to the host's CA bundle, unless the variable is set or
 * OpenSSL's default file exists. Call it before any thread starts. */
void ca_store_locate(void);

#endif
