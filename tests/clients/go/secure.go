package main

import (
	"crypto/tls"
	"crypto/x509"
	"os"
)

// secure has the files of with-tls.sh; it is nil without them. Connections resume earlier ones.
var secure = loadFiles(os.Getenv("ZK_FILES"))

func loadFiles(folder string) *tls.Config {
	if folder == "" {
		return nil
	}
	own, err := tls.LoadX509KeyPair(folder+"/alice.crt", folder+"/alice.key")
	must(err)
	ca, err := os.ReadFile(folder + "/ca.pem")
	must(err)
	roots := x509.NewCertPool()
	equal(true, roots.AppendCertsFromPEM(ca))
	return &tls.Config{
		ServerName: "localhost", RootCAs: roots, Certificates: []tls.Certificate{own},
		ClientSessionCache: tls.NewLRUClientSessionCache(1),
	}
}
