package kit_test

import (
	"bytes"
	"context"
	"crypto/tls"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/security/pki/pkitest"
	"github.com/gregorhq/gregor/internal/service/kit"
	"github.com/gregorhq/gregor/test/harness/relay"
)

func TestRecordOutlastsRequestTimeoutInBothDirections(t *testing.T) {
	t.Parallel()
	authority := pkitest.NewAuthority(t)
	keystore := filepath.Join(t.TempDir(), "server.pem")
	certificate := authority.Issue(t, pkitest.CertificateFor("server", time.Now().Add(time.Hour)))
	if err := os.WriteFile(keystore, []byte(certificate), 0o600); err != nil {
		t.Fatal(err)
	}
	config := authority.Client(t, "")
	for _, c := range []struct {
		name, protocol string
		option         kgo.Opt
	}{
		{"plain", "PLAINTEXT", kgo.DialTimeout(time.Minute)},
		{"TLS config", "SSL", kgo.DialTLSConfig(config)},
		{"own dialer", "SSL", kgo.Dialer((&tls.Dialer{Config: config}).DialContext)},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			line := relay.Start(t, "")
			line.SetBandwidth(400_000)
			settings := []gregortest.Option{gregortest.With("advertised.listeners", c.protocol+"://"+line.Address)}
			if c.protocol == "SSL" {
				settings = append(settings, gregortest.With("listeners", "SSL://127.0.0.1:0"))
				settings = append(settings, gregortest.With("ssl.keystore.location", keystore))
			}
			line.Redirect(gregortest.Start(t, settings...).Addr())
			echoLargeRecord(t, kgo.SeedBrokers(line.Address), c.option)
		})
	}
}

func echoLargeRecord(t *testing.T, options ...kgo.Opt) {
	const short = 100 * time.Millisecond
	options = append(options, kgo.RequestTimeoutOverhead(time.Second), kgo.ProduceRequestTimeout(short), kgo.FetchMaxWait(short))
	options = append(options, kgo.AllowAutoTopicCreation(), kgo.MetadataMinAge(short), kgo.ProducerBatchCompression(kgo.NoCompression()))
	client, err := kit.NewClient(append(options, kgo.ConsumeTopics("t"))...)
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	value := bytes.Repeat([]byte("123456789"), 100_000)
	client.Produce(ctx, &kgo.Record{Topic: "t", Value: value}, nil)
	if err := client.Flush(ctx); err != nil {
		t.Fatalf("produce: %v", err)
	}
	var got []*kgo.Record
	for len(got) == 0 && ctx.Err() == nil {
		got = client.PollFetches(ctx).Records()
	}
	if len(got) != 1 || !bytes.Equal(got[0].Value, value) {
		t.Fatalf("got %d records, want the one that was produced", len(got))
	}
}
