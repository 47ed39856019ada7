/* TLS and SASL by the options of a handle. */
#include "common.h"

/* secure HOST:PORT CA CERTIFICATE KEY */
int main(int argc, char **argv) {
  CHECK(argc == 5);
  zkc_options_t options = options_for(argv[1]);
  zkc_client_t *client = NULL;
  options.call_timeout_ms = 1500;
  options.tls_ca = argv[2];
  CODE(ZKC_OPERATION_TIMEOUT, zkc_connect(&options, &client)); /* the server wants a certificate */

  options.call_timeout_ms = 60000;
  options.tls_certificate = argv[3];
  options.tls_key = argv[4];
  OK(zkc_connect(&options, &client));
  OK(zkc_create(client, "/tls", "x", 1, NULL, 0, ZKC_PERSISTENT, 0, NULL, NULL));
  OK(zkc_close(client));

  options.tls_key = "/no/such/file";
  CODE(ZKC_BAD_ARGUMENTS, zkc_connect(&options, &client));
  options.tls_key = NULL; /* and the certificate's file has none */
  CODE(ZKC_BAD_ARGUMENTS, zkc_connect(&options, &client));
  options.tls_ca = NULL;
  CODE(ZKC_BAD_ARGUMENTS, zkc_connect(&options, &client));
  options.tls_certificate = NULL;
  options.sasl_user = "bob";
  CODE(ZKC_BAD_ARGUMENTS, zkc_connect(&options, &client));
  options.sasl_password = "secret";
  options.kerberos_service = "zookeeper";
  CODE(ZKC_BAD_ARGUMENTS, zkc_connect(&options, &client));
  CHECK(client == NULL);

  /* A program that was built before these members were there. */
  options.size = offsetof(zkc_options_t, tls_ca);
  options.tls_ca = "/no/such/file";
  CODE(ZKC_OPERATION_TIMEOUT, (options.call_timeout_ms = 500, zkc_connect(&options, &client)));
  puts("done");
  return 0;
}
