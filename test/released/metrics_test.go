package released

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"iter"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/streams/streamsprom"
)

// An entry is a query of /metrics, and the name, type and labels of a metric in the answer. Metrics of the page without a
// query are listed only once. Many metrics appear only after some activity, so the test keeps the node busy until it has
// seen all entries.
func TestMetricsAreKept(t *testing.T) {
	t.Parallel()
	dir := unpack(t, 2)
	n := startToday(t, 2, dir, "--listen", "SSL://127.0.0.1:0", "--set", "ssl.keystore.type=PEM", "--set", "ssl.keystore.location="+certificate(t, dir),
		"--set", "audit.log.max.bytes=1000000", "--set", "console.lag.warning.ms=1")
	if _, err := n.asAlice().CreateTopic(n.ctx(), 1, 1, nil, "denied"); err == nil {
		t.Fatal("alice may create topics")
	}
	if n.client.ProduceSync(n.ctx(), &kgo.Record{Topic: "compacted"}).FirstErr() == nil {
		t.Fatal("a compacted topic accepts a record without a key")
	}
	n.call("PUT /connect/connectors/file/config", fmt.Sprintf(`{"connector.class":"FileStreamSinkConnector","topics":"late","file":%q,
		"key.converter":"StringConverter","value.converter":"StringConverter"}`, filepath.Join(dir, "sink.txt")))
	n.call("PUT /connect/connectors/query/config", `{"connector.class":"SQL","sql":"CREATE TABLE offsets AS SELECT _offset AS n FROM late"}`)
	producer := n.connect(kgo.ClientID("measured"), kgo.ProducerLinger(0), kgo.UserMetricsFn(steadyMetrics))
	listed, found := readLines(t, "metrics.txt"), streamsMetrics()
	// With -update, the test cannot know what to wait for, so it gives new metrics a few seconds to appear.
	for began := time.Now(); ; time.Sleep(100 * time.Millisecond) {
		for range 20 {
			check(t, producer.ProduceSync(n.ctx(), &kgo.Record{Topic: "late"}).FirstErr())
		}
		plain := n.metrics("")
		for _, m := range plain {
			found = append(found, "/metrics "+m)
		}
		for _, query := range []string{"?detail=partition", "?names=cluster", "?names=kafka_exporter",
			"?names=strimzi", "?names=confluent", "?names=redpanda"} {
			for _, m := range without(n.metrics(query), append(plain, n.metrics("")...)) {
				found = append(found, "/metrics"+query+" "+m)
			}
		}
		if waited := time.Since(began); waited > patience || len(without(listed, found)) == 0 && (!*update || waited > 8*time.Second) {
			break
		}
	}
	// A client's metrics can appear between two reads of the plain page, and then seem to belong to a query.
	found = slices.DeleteFunc(found, func(entry string) bool {
		_, metric, _ := strings.Cut(entry, " ")
		return !slices.Contains(listed, entry) && slices.Contains(listed, "/metrics "+metric)
	})
	keep(t, "metrics.txt", found, nil)
}

// steadyMetrics puts a gauge and a counter into each push of a client. The client leaves out its own metrics unless they have
// just changed, so a slow reader of the page could miss them every time.
func steadyMetrics() iter.Seq[kgo.Metric] {
	return slices.Values([]kgo.Metric{
		{Name: "gauge", Type: kgo.MetricTypeGauge, ValueInt: 1},
		{Name: "counter", Type: kgo.MetricTypeSum, ValueInt: time.Now().UnixMilli()},
	})
}

var labelName = regexp.MustCompile(`(\w+)="(?:[^"\\]|\\.)*"`)

// metrics returns the metrics on a page, apart from those of the Go runtime, which depend on the platform.
func (n *node) metrics(query string) (all []string) {
	name, kind := "", ""
	for line := range strings.Lines(n.call("GET /metrics"+query, "")) {
		if rest, ok := strings.CutPrefix(line, "# TYPE "); ok {
			name, kind, _ = strings.Cut(strings.TrimSpace(rest), " ")
		} else if line[0] != '#' && !strings.HasPrefix(name, "go_") && !strings.HasPrefix(name, "process_") {
			var labels []string
			for _, match := range labelName.FindAllStringSubmatch(line, -1) {
				if match[1] != "le" {
					labels = append(labels, match[1])
				}
			}
			all = append(all, fmt.Sprintf("%s %s {%s}", name, kind, strings.Join(labels, ",")))
		}
	}
	return slices.Compact(all)
}

// streamsMetrics returns the names and labels of the metrics of streams applications.
func streamsMetrics() (all []string) {
	descriptions := make(chan *prometheus.Desc)
	go func() {
		streamsprom.NewCollector(nil).Describe(descriptions)
		close(descriptions)
	}()
	parts := regexp.MustCompile(`fqName: "(\w+)".*variableLabels: (\{.*?\})`)
	for d := range descriptions {
		all = append(all, "streamsprom "+strings.Join(parts.FindStringSubmatch(d.String())[1:], " "))
	}
	return all
}

// certificate writes a key with a self-signed certificate, and returns the file's name.
func certificate(t *testing.T, dir string) string {
	public, private, err := ed25519.GenerateKey(rand.Reader)
	check(t, err)
	template := &x509.Certificate{NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().AddDate(1, 0, 0)}
	name := filepath.Join(dir, "node.pem")
	check(t, os.WriteFile(name, slices.Concat(
		pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: must(x509.MarshalPKCS8PrivateKey(private))(t)}),
		pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: must(x509.CreateCertificate(rand.Reader, template, template, public, private))(t)}),
	), 0o600))
	return name
}
