package main

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"

	krb5 "github.com/jcmturner/gokrb5/v8/client"
	realms "github.com/jcmturner/gokrb5/v8/config"
	"github.com/jcmturner/gokrb5/v8/keytab"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/kerberos"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

// secure is the client for test/compat/secure.sh, which passes the credentials in environment variables. It writes the
// numbers 1 to 5 to the topic, reads them back and prints them.
func secure(topic string) {
	authority, err := os.ReadFile(os.Getenv("KAFKA_SSL_CA_LOCATION"))
	must(err)
	config := &tls.Config{RootCAs: x509.NewCertPool()}
	config.RootCAs.AppendCertsFromPEM(authority)
	if file := os.Getenv("KAFKA_SSL_CERTIFICATE_LOCATION"); file != "" {
		pair, err := tls.LoadX509KeyPair(file, file)
		must(err)
		config.Certificates = []tls.Certificate{pair}
	}
	user, password := os.Getenv("KAFKA_SASL_USERNAME"), os.Getenv("KAFKA_SASL_PASSWORD")
	mechanisms := map[string]sasl.Mechanism{
		"PLAIN":         plain.Auth{User: user, Pass: password}.AsMechanism(),
		"SCRAM-SHA-256": scram.Auth{User: user, Pass: password}.AsSha256Mechanism(),
		"SCRAM-SHA-512": scram.Auth{User: user, Pass: password}.AsSha512Mechanism(),
	}
	opts := []kgo.Opt{kgo.DialTLSConfig(config), kgo.DefaultProduceTopic(topic), kgo.ConsumeTopics(topic), kgo.ConsumerGroup("readers")}
	if os.Getenv("KAFKA_SECURITY_PROTOCOL") == "SASL_PLAINTEXT" {
		opts = opts[1:]
	}
	if os.Getenv("KAFKA_SASL_MECHANISM") == "GSSAPI" {
		mechanisms["GSSAPI"] = withKeytab()
	}
	if m := mechanisms[os.Getenv("KAFKA_SASL_MECHANISM")]; m != nil {
		opts = append(opts, kgo.SASL(m))
	}
	c := client(opts...)
	defer c.Close()
	must(c.Ping(ctx))
	for n := range 5 {
		must(c.ProduceSync(ctx, kgo.StringRecord(fmt.Sprint(n+1))).FirstErr())
	}
	for n := 0; n < 5; {
		fetches := c.PollFetches(ctx)
		must(fetches.Err())
		fetches.EachRecord(func(r *kgo.Record) { fmt.Println(string(r.Value)) })
		n += fetches.NumRecords()
	}
}

func withKeytab() sasl.Mechanism {
	table, err := keytab.Load("alice.keytab")
	must(err)
	settings, err := realms.Load(os.Getenv("KRB5_CONFIG"))
	must(err)
	user := krb5.NewWithKeytab("alice", "EXAMPLE.ORG", table, settings, krb5.DisablePAFXFAST(true))
	return kerberos.Auth{Client: user, Service: "kafka", PersistAfterAuth: true}.AsMechanism()
}
