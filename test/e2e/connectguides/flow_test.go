//go:build integration

package connectguides

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
	"github.com/gregorhq/gregor/internal/service/flow"
	"github.com/gregorhq/gregor/streams"
	"github.com/gregorhq/gregor/streams/serde"
	"github.com/gregorhq/gregor/test/harness"
)

var keepPipeline = flag.Duration("keep-pipeline", 0, "let the pipeline of TestMapOfPipeline run for this long, to look at it")

// pipelineArrows has the records per second on each arrow. The Go application drops every other order.
var pipelineArrows = map[string]float64{
	"external shop > source shop":                     200,
	"source shop > topic shop.public.orders":          200,
	"topic shop.public.orders > application payments": 200,
	"topic shop.public.orders > sink archive":         200,
	"sink archive > external warehouse":               200,
	"application payments > topic paid":               100,
	"topic paid > application shipping":               100,
	"topic paid > consumer rdkafka":                   100,
	"application shipping > topic parcels":            100,
	"producer rdkafka > topic parcels":                50,
	"topic parcels > queue packers":                   150,
	"queue packers > dead_letters dlq.parcels":        15,
}

// TestMapOfPipeline follows docs/use/flow.md, with every kind of client on three nodes.
func TestMapOfPipeline(t *testing.T) {
	c := harness.StartCluster(t, *gregor, 3)
	c.Run("gregor topic create paid parcels -p 3")
	p := &pipeline{T: t, cluster: c, brokers: c.Addresses()}
	p.startDatabases()
	p.startGoApplication()
	p.startQueue()
	p.start("java", "-Xmx256m", "-XX:TieredStopAtLevel=1", "-cp", os.Getenv("GREGOR_STREAMS_JARS")+"/*", "testdata/Shipping.java",
		strings.Join(p.brokers, ","), t.TempDir())
	p.start("kcat", "-b", strings.Join(p.brokers, ","), "-C", "-E", "-q", "-t", "paid")
	kcat := p.start("kcat", "-b", strings.Join(p.brokers, ","), "-P", "-E", "-t", "parcels")
	p.repeat(50, func(int) { fmt.Fprintln(kcat, strings.Repeat("gift ", 400)) }) // long lines, because kcat reads in blocks

	c.Check(harness.AwaitEvery(t.Context(), 2*time.Second, 3*time.Minute, p.checkMaps))
	c.Run("gregor flow")
	c.Run("gregor flow paid")
	t.Logf("the console is at %s", c.Nodes[0].HTTP)
	time.Sleep(*keepPipeline)

	for _, node := range c.Nodes {
		node.Stop()
		node.Start()
		c.AwaitHealthy()
	}
	restarted := time.Now()
	c.Check(harness.AwaitEvery(t.Context(), 2*time.Second, 3*time.Minute, p.checkMaps))
	t.Logf("the map was right %v after the last restart", time.Since(restarted).Round(time.Second))
	if out := c.Run("gregor flow -o json"); !strings.Contains(out, "A node restarted") {
		t.Error("the map does not say that quiet clients may be missing")
	}
}

type pipeline struct {
	*testing.T
	cluster *harness.Cluster
	brokers []string
}

// background runs a function until the test ends.
func (p *pipeline) background(f func(context.Context)) {
	var running sync.WaitGroup
	running.Go(func() { f(p.Context()) })
	p.Cleanup(running.Wait)
}

// repeat calls a function a number of times per second. It catches up after a delay.
func (p *pipeline) repeat(perSecond int, f func(n int)) {
	p.background(func(ctx context.Context) {
		for n, began := 0, time.Now(); ctx.Err() == nil; n++ {
			time.Sleep(time.Until(began.Add(time.Duration(n) * time.Second / time.Duration(perSecond))))
			f(n)
		}
	})
}

// start runs a program until the test ends, and returns its input.
func (p *pipeline) start(name string, arguments ...string) io.Writer {
	return p.startCommand(exec.Command(name, arguments...))
}

func (p *pipeline) startCommand(command *exec.Cmd) io.Writer {
	input, err := command.StdinPipe()
	p.cluster.Check(err)
	command.Stdout = io.Discard
	process, err := harness.Start(command, filepath.Join(p.TempDir(), "log"))
	p.cluster.Check(err)
	p.Cleanup(process.Kill)
	return input
}

func (p *pipeline) startDatabases() {
	db := connecttest.StartPostgres(p.T)
	db.Run("CREATE DATABASE shop")
	db.Run("CREATE DATABASE warehouse")
	db.Script("shop", "CREATE TABLE orders (id serial PRIMARY KEY, paid boolean)")
	psql := p.startCommand(db.Command("psql", "-q", "-h", "127.0.0.1", "-p", fmt.Sprint(db.Port), "-U", "postgres", "shop"))
	p.repeat(10, func(int) {
		fmt.Fprintln(psql, "INSERT INTO orders (paid) SELECT n % 2 = 0 FROM generate_series(1, 20) n;")
	})
	const withSchemas = "value.converter=JsonConverter value.converter.schemas.enable=true"
	create := "gregor connector create --connect http://" + strings.TrimPrefix(p.cluster.Nodes[0].HTTP, "http://") + "/connect "
	p.cluster.Run(create+"name=shop connector.class=PostgresConnector topic.prefix=shop database.hostname=127.0.0.1 database.port=%d "+
		"database.user=postgres database.dbname=shop transforms=row transforms.row.type=ExtractNewRecordState "+withSchemas, db.Port)
	p.cluster.Eventually("the source has created its topic", p.cluster.Succeeds("gregor topic describe shop.public.orders"))
	p.cluster.Run(create+"name=archive connector.class=JdbcSinkConnector topics=shop.public.orders table.name.format=orders auto.create=true "+
		"connection.url=jdbc:postgresql://127.0.0.1:%d/warehouse connection.user=postgres "+withSchemas, db.Port)
}

func (p *pipeline) startGoApplication() {
	b := streams.NewBuilder()
	topic := func(name string) streams.Topic[string, string] {
		return streams.NewTopic(name, serde.String, serde.String)
	}
	paid := streams.StreamFrom(b, topic("shop.public.orders")).Filter(func(_, order string) bool { return strings.Contains(order, `"paid":true`) })
	paid.GroupByKey().Count(streams.NewKVStore("counts", serde.String, serde.Int64))
	paid.To(topic("paid"))
	topology, err := b.Build()
	p.cluster.Check(err)
	app, err := streams.NewApp(topology, streams.Config{ApplicationID: "payments", Brokers: p.brokers,
		Logger: slog.New(slog.DiscardHandler)})
	p.cluster.Check(err)
	p.background(func(ctx context.Context) {
		if err := app.Run(ctx); err != nil && ctx.Err() == nil {
			p.Error(err)
		}
	})
}

// startQueue starts a worker that rejects every tenth record.
func (p *pipeline) startQueue() {
	p.cluster.Run("gregor config set --group packers errors.deadletterqueue.topic.name=dlq.parcels")
	worker := p.cluster.Client(kgo.ShareGroup("packers"), kgo.ConsumeTopics("parcels"), kgo.FetchMaxWait(200*time.Millisecond))
	p.background(func(ctx context.Context) {
		defer worker.Close()
		for n := 0; ctx.Err() == nil; {
			worker.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
				if n++; n%10 == 0 {
					r.Ack(kgo.AckReject)
				}
			})
		}
	})
}

// checkMaps compares the maps of the command and of each node's console with pipelineArrows.
func (p *pipeline) checkMaps() error {
	command := exec.Command(p.cluster.Binary, "flow", "-o", "json")
	command.Env = p.cluster.Environment()
	out, err := command.Output()
	if err = errors.Join(err, checkMap(string(out))); err != nil {
		return err
	}
	for _, node := range p.cluster.Nodes {
		_, body := node.Get("/v1/flow")
		err = errors.Join(err, checkMap(body))
	}
	return err
}

func checkMap(text string) error {
	var m flow.Map
	if err := json.Unmarshal([]byte(text), &m); err != nil {
		return err
	}
	isAboutRestart := func(sentence string) bool { return strings.HasPrefix(sentence, "A node restarted") }
	wrong, missing := slices.DeleteFunc(m.Incomplete, isAboutRestart), maps.Clone(pipelineArrows)
	for _, a := range m.Arrows {
		from, to := m.Box(a.From), m.Box(a.To)
		name := fmt.Sprintf("%s %s > %s %s", from.Kind, from.Name, to.Kind, to.Name)
		want, expected := missing[name]
		delete(missing, name)
		switch {
		case !expected:
			wrong = append(wrong, name+" is unexpected")
		case a.Records == nil:
			wrong = append(wrong, name+" has no rate")
		case math.Abs(*a.Records-want) > want/10:
			wrong = append(wrong, fmt.Sprintf("%s has %v records a second, want %v", name, *a.Records, want))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(missing)) {
		wrong = append(wrong, name+" is missing")
	}
	if len(wrong) > 0 {
		return errors.New(strings.Join(wrong, "\n"))
	}
	return nil
}
