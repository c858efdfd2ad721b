package main

// TLS and SCRAM settings, from the variables that the script "clients" describes.

import (
	"crypto/tls"
	"crypto/x509"
	"os"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

func secured(opts ...kgo.Opt) []kgo.Opt {
	if c := tlsConfig(); c != nil {
		opts = append(opts, kgo.DialTLSConfig(c))
	}
	if user := os.Getenv("SCRAM_USER"); user != "" {
		opts = append(opts, kgo.SASL(scram.Auth{User: user, Pass: os.Getenv("SCRAM_PASSWORD")}.AsSha512Mechanism()))
	}
	return opts
}

// tlsConfig is nil for PLAINTEXT.
func tlsConfig() *tls.Config {
	if os.Getenv("TLS_CA") == "" {
		return nil
	}
	ca, err := os.ReadFile(os.Getenv("TLS_CA"))
	if err != nil {
		panic(err)
	}
	c := &tls.Config{RootCAs: x509.NewCertPool()}
	c.RootCAs.AppendCertsFromPEM(ca)
	if key := os.Getenv("TLS_KEY"); key != "" {
		pair, err := tls.LoadX509KeyPair(key, key)
		if err != nil {
			panic(err)
		}
		c.Certificates = []tls.Certificate{pair}
	}
	return c
}
