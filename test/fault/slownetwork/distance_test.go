//go:build integration

// Package slownetwork moves 30 MB in 24 partitions over a line of 1 MB/s with a round trip of 100 ms, with each of Gregor's
// own clients. "make distance" runs it, and prints how much of the line each one uses.
package slownetwork

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/streams"
	"github.com/gregorhq/gregor/streams/serde"
	"github.com/gregorhq/gregor/test/harness"
)

func TestThinLine(t *testing.T) {
	cases := map[string]func(*site){"consume": consume, "produce": produce, "mirror": mirror, "sink": sink, "restore": restore}
	for name, run := range cases {
		for _, protocol := range []string{"PLAINTEXT", "SSL"} {
			t.Run(name+"/"+protocol, func(t *testing.T) {
				t.Parallel()
				run(startSite(t, protocol))
			})
		}
	}
}

func consume(s *site) {
	s.fill()
	s.measure(func() { s.Run("gregor consume t -e --command-config far.properties > output") })
	s.expectAll(s.output())
	start := time.Now()
	s.Run("gregor consume t --offset beginning -n 1 --command-config far.properties > output")
	file, err := os.Stat(s.path("output"))
	s.Check(err)
	s.Logf("result: one record after %.1f s, and the exit after %.1f s", file.ModTime().Sub(start).Seconds(), time.Since(start).Seconds())
}

func produce(s *site) {
	s.measure(func() { s.Run("gregor produce t -z none --key-delimiter : --command-config far.properties < input") })
	s.Run("gregor consume t -e > output")
	s.expectAll(s.output())
}

func mirror(s *site) {
	s.fill()
	target := harness.StartCluster(s.T, *binary, 1, "--set", "connector.files.dir="+s.Home)
	target.Run("gregor topic create t -p %d", partitions)
	s.measure(func() {
		target.Run("gregor connector create --connect http://%s/connect name=m connector.class=Mirror topics=t source.cluster.%s",
			target.Nodes[0].HTTP, strings.Join(s.properties, " source.cluster."))
		target.Run("gregor consume t --offset beginning --isolation committed -n %d > /dev/null", records)
	})
	target.Run("gregor consume t -e --isolation committed > %s", s.path("output"))
	s.expectAll(s.output())
}

func sink(s *site) {
	s.fill()
	s.write("worker.properties", strings.Join(s.properties, "\n")+"\ngroup.id=far\n"+
		"config.storage.topic=far-configs\noffset.storage.topic=far-offsets\nstatus.storage.topic=far-status\n")
	address := harness.Address()
	worker := exec.Command(s.Binary, "connect", "--config", s.path("worker.properties"), "--listen", address)
	worker.Env = s.Environment()
	harness.Launch(s.T, worker)
	s.Eventually("the worker answers", s.Succeeds("gregor connector list --connect http://"+address))
	s.measure(func() {
		s.Run("gregor connector create --connect http://%s name=s connector.class=FileStreamSinkConnector topics=t file=%s "+
			"key.converter=StringConverter value.converter=StringConverter", address, s.path("output"))
		s.await("the file is complete", func() bool {
			file, err := os.Stat(s.path("output"))
			return err == nil && file.Size() >= records*(valueBytes+1)
		})
	})
	s.expectAll(s.output())
}

func restore(s *site) {
	s.fill()
	near := streams.Config{Brokers: s.Addresses(), ClientOptions: []kgo.Opt{kgo.ProducerBatchCompression(kgo.NoCompression())}}
	_, stop := loadTable(s, near)
	stop()
	far := streams.Config{Brokers: []string{s.line.Address}, ClientOptions: []kgo.Opt{kgo.DialTLSConfig(s.tls)}}
	var values []string
	s.measure(func() { values, stop = loadTable(s, far) })
	stop()
	s.expectAll(values)
}

// loadTable starts an application without local state, and returns the values of its table once that is complete.
func loadTable(s *site, config streams.Config) (values []string, stop func()) {
	b, rows := streams.NewBuilder(), streams.NewKVStore("rows", serde.String, serde.String)
	streams.StreamFrom(b, streams.NewTopic("t", serde.String, serde.String)).ToTable(rows)
	topology, err := b.Build()
	s.Check(err)
	config.ApplicationID = "table"
	app, err := streams.NewApp(topology, config)
	s.Check(err)
	ctx, cancel := context.WithCancel(s.Context())
	ended := make(chan error, 1)
	go func() { ended <- app.Run(ctx) }()
	s.await(fmt.Sprint("the table has ", records, " rows"), func() bool {
		values = nil
		err := rows.QueryLocal(app, func(_, value string) bool {
			values = append(values, value)
			return true
		})
		return err == nil && len(values) >= records
	})
	return values, func() {
		cancel()
		s.Check(<-ended)
	}
}
