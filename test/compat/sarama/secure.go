package main

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"

	"github.com/IBM/sarama"
	"github.com/xdg-go/scram"
)

// login is a sarama.SCRAMClient. Sarama itself does not implement SCRAM.
type login struct {
	hash scram.HashGeneratorFcn
	*scram.ClientConversation
}

func (l *login) Begin(user, password, authorization string) error {
	client, err := l.hash.NewClient(user, password, authorization)
	if err == nil {
		l.ClientConversation = client.NewConversation()
	}
	return err
}

// secure is the client for test/compat/secure.sh, which passes the credentials in environment variables. It writes the
// numbers 1 to 5 to the topic, reads them back and prints them.
func secure(topic string) {
	authority, err := os.ReadFile(os.Getenv("KAFKA_SSL_CA_LOCATION"))
	must(err)
	c := config(sarama.DefaultVersion)
	c.Net.TLS.Enable, c.Net.TLS.Config = true, &tls.Config{RootCAs: x509.NewCertPool()}
	c.Net.TLS.Config.RootCAs.AppendCertsFromPEM(authority)
	if file := os.Getenv("KAFKA_SSL_CERTIFICATE_LOCATION"); file != "" {
		pair, err := tls.LoadX509KeyPair(file, file)
		must(err)
		c.Net.TLS.Config.Certificates = []tls.Certificate{pair}
	}
	if mechanism := os.Getenv("KAFKA_SASL_MECHANISM"); mechanism != "" {
		c.Net.SASL.Enable, c.Net.SASL.Mechanism = true, sarama.SASLMechanism(mechanism)
		c.Net.SASL.User, c.Net.SASL.Password = os.Getenv("KAFKA_SASL_USERNAME"), os.Getenv("KAFKA_SASL_PASSWORD")
		hash := scram.SHA512
		if mechanism == sarama.SASLTypeSCRAMSHA256 {
			hash = scram.SHA256
		}
		c.Net.SASL.SCRAMClientGeneratorFunc = func() sarama.SCRAMClient { return &login{hash: hash} }
	}
	if c.Net.SASL.Mechanism == sarama.SASLTypeGSSAPI {
		c.Net.TLS.Enable = os.Getenv("KAFKA_SECURITY_PROTOCOL") == "SASL_SSL"
		c.Net.SASL.GSSAPI = sarama.GSSAPIConfig{AuthType: sarama.KRB5_KEYTAB_AUTH, KeyTabPath: "alice.keytab", Username: "alice",
			Realm: "EXAMPLE.ORG", ServiceName: "kafka", KerberosConfigPath: os.Getenv("KRB5_CONFIG"), DisablePAFXFAST: true}
	}
	client, err := sarama.NewClient(bootstrap, c)
	must(err)
	defer client.Close()
	producer, err := sarama.NewSyncProducerFromClient(client)
	must(err)
	for n := range 5 {
		_, _, err := producer.SendMessage(&sarama.ProducerMessage{Topic: topic, Value: sarama.StringEncoder(fmt.Sprint(n + 1))})
		must(err)
	}
	consumer, err := sarama.NewConsumerFromClient(client)
	must(err)
	records, err := consumer.ConsumePartition(topic, 0, sarama.OffsetOldest)
	must(err)
	for range 5 {
		fmt.Println(string((<-records.Messages()).Value))
	}
}
