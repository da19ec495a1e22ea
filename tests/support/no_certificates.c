/* Criterion starts a process for each test case, and initializes libgit2 there
 * to format differences. Debian's libgit2 then parses all CA certificates of
 * the system, which takes longer than most tests. This replaces that function
 * of Mbed TLS, a library that Avocet does not use. */
int mbedtls_x509_crt_parse_file(void *chain, const char *path);

int mbedtls_x509_crt_parse_file(void *chain, const char *path)
{
    return 0;
}
