package main

// TLS and SCRAM settings, from the variables that the script "clients" describes. Sarama leaves SCRAM itself to a library.

import (
	"crypto/tls"
	"crypto/x509"
	"os"

	"github.com/IBM/sarama"
	"github.com/xdg-go/scram"
)

func secure(c *sarama.Config) {
	c.Net.TLS.Config = tlsConfig()
	c.Net.TLS.Enable = c.Net.TLS.Config != nil
	if user := os.Getenv("SCRAM_USER"); user != "" {
		c.Net.SASL.Enable, c.Net.SASL.Mechanism = true, sarama.SASLTypeSCRAMSHA512
		c.Net.SASL.User, c.Net.SASL.Password = user, os.Getenv("SCRAM_PASSWORD")
		c.Net.SASL.SCRAMClientGeneratorFunc = func() sarama.SCRAMClient { return &scramClient{} }
	}
}

type scramClient struct{ *scram.ClientConversation }

func (s *scramClient) Begin(user, password, authzID string) error {
	client, err := scram.SHA512.NewClient(user, password, authzID)
	if err == nil {
		s.ClientConversation = client.NewConversation()
	}
	return err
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
