//go:build integration

package slownetwork

import (
	"context"
	"crypto/tls"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/security/pki/pkitest"
	"github.com/gregorhq/gregor/test/harness"
	"github.com/gregorhq/gregor/test/harness/relay"
)

var binary = flag.String("gregor", "../../../bin/gregor", "path of the gregor binary, which must be called gregor")

const (
	records, valueBytes, partitions = 30_000, 1000, 24
	bandwidth, roundTrip            = 1_000_000, 100 * time.Millisecond
)

// site is a node with a topic t, and a second listener behind a thin line. Its home has the files input and far.properties.
type site struct {
	*harness.Cluster
	line       *relay.Relay
	properties []string    // for clients that use the line
	tls        *tls.Config // nil for none
}

func startSite(t *testing.T, protocol string) *site {
	near, far := harness.Address(), harness.Address()
	s := &site{Cluster: harness.NewCluster(t, *binary), line: relay.Start(t, far)}
	s.Seeds = []string{near}
	s.line.SetBandwidth(bandwidth)
	s.line.SetRoundTrip(roundTrip)
	s.properties = []string{"bootstrap.servers=" + s.line.Address, "security.protocol=" + protocol}
	n := s.Add()
	n.Address = ""
	n.Set("listeners=NEAR://"+near+",FAR://"+far, "advertised.listeners=NEAR://"+near+",FAR://"+s.line.Address,
		"listener.security.protocol.map=NEAR:PLAINTEXT,FAR:"+protocol, "inter.broker.listener.name=NEAR")
	if protocol == "SSL" {
		authority := pkitest.NewAuthority(t)
		s.write("server.pem", authority.Issue(t, pkitest.CertificateFor("server", time.Now().Add(time.Hour))))
		s.write("authority.pem", authority.PEM)
		n.Set("ssl.keystore.location=" + s.path("server.pem"))
		s.properties = append(s.properties, "ssl.truststore.type=PEM", "ssl.truststore.location="+s.path("authority.pem"))
		s.tls = authority.Client(t, "")
	}
	n.Start()
	s.Run("gregor topic create t -p %d", partitions)
	var input strings.Builder
	for i := range records {
		fmt.Fprintf(&input, "%d:%s\n", i, value(i))
	}
	s.write("input", input.String())
	s.write("far.properties", strings.Join(s.properties, "\n"))
	return s
}

func value(i int) string { return fmt.Sprintf("%0*d", valueBytes, i) }

func (s *site) path(name string) string { return filepath.Join(s.Home, name) }

func (s *site) write(name, text string) { s.Check(os.WriteFile(s.path(name), []byte(text), 0o600)) }

func (s *site) fill() { s.Run("gregor produce t -z none --key-delimiter : < input") }

func (s *site) output() []string {
	text, err := os.ReadFile(s.path("output"))
	s.Check(err)
	return strings.Fields(string(text))
}

func (s *site) await(what string, condition func() bool) {
	s.Helper()
	s.Check(harness.AwaitEvery(s.Context(), 200*time.Millisecond, 2*time.Minute, harness.Until(what, condition)))
}

// measure reports how well a job uses the line, and fails the test if much crosses it twice.
func (s *site) measure(job func()) {
	const payload = records * valueBytes
	start := time.Now()
	ctx, stop := context.WithCancel(s.Context())
	rates := make(chan []int64, 1)
	go func() { rates <- s.sample(ctx) }()
	job()
	stop()
	seconds := time.Since(start).Seconds()
	crossed := s.crossed()
	s.Logf("percent of the line in each second: %v", <-rates)
	s.Logf("result: %.1f s, %.0f%% of the line; %.1f MB crossed it", seconds, 100*payload/bandwidth/seconds, float64(crossed)/1e6)
	if crossed > payload*5/4 {
		s.Errorf("%d bytes crossed the line for %d bytes of values", crossed, payload)
	}
}

// crossed returns the bytes of the busier direction.
func (s *site) crossed() int64 {
	up, down := s.line.Bytes()
	return max(up, down)
}

func (s *site) sample(ctx context.Context) (percents []int64) {
	for {
		before := s.crossed()
		select {
		case <-ctx.Done():
			return percents
		case <-time.After(time.Second):
		}
		percents = append(percents, (s.crossed()-before)*100/bandwidth)
	}
}

// expectAll ends the test unless each value is there once.
func (s *site) expectAll(values []string) {
	s.Helper()
	if len(values) != records {
		s.Fatalf("got %d of %d records", len(values), records)
	}
	slices.Sort(values)
	for i, got := range values {
		if got != value(i) {
			s.Fatalf("record %d is missing or changed", i)
		}
	}
}
