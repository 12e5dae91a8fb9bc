//go:build integration

package builtin_test

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/app/builtin"
	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
	"github.com/gregorhq/gregor/internal/connect/testkit/workertest"
	"github.com/gregorhq/gregor/test/harness"
	"github.com/gregorhq/gregor/test/harness/relay"
)

// withoutPeer are the connectors that talk only to their worker's own cluster.
var withoutPeer = []string{"DatagenConnector", "FileStreamSourceConnector", "FileStreamSinkConnector", "MirrorHeartbeatConnector", "SQL"}

// silencePatience is far below the quarter of an hour after which a kernel gives up.
const silencePatience = 3 * time.Minute

// peerCase is a connector whose peer is behind a relay. It copies numbered items.
type peerCase struct {
	*testing.T
	*peers
	name  string // of the connector, and of a sink's topic
	relay *relay.Relay

	target        string
	config        map[string]string
	keepsSessions bool          // the server does not learn that the connections are dead
	add           func(n int)   // gives a source an item
	topic         string        // that a source writes
	copied        func() string // what has arrived, unless that is in topic
}

func item(n int) string { return fmt.Sprint("item", n) }

// TestConnectorsOutliveSilentConnections uses the default limits, and logs how long each connector took.
func TestConnectorsOutliveSilentConnections(t *testing.T) {
	plugins := builtin.Plugins("4.4.0", 1<<30, 1<<30)
	p := startPeers(t)
	p.broker = gregortest.Start(t).Addr()
	p.worker, _ = workertest.Start(t, p.broker, plugins...)
	var cases sync.WaitGroup // they only wait, so all run at once
	for _, plugin := range plugins {
		short := plugin.Class[strings.LastIndexByte(plugin.Class, '.')+1:]
		if slices.Contains(withoutPeer, short) {
			continue
		}
		name := fmt.Sprint(strings.ToLower(short), slices.Index(plugins, plugin))
		if len(peerCases[short]) == 0 {
			t.Errorf("%s has no case", plugin.Class)
		}
		for i, setUp := range peerCases[short] {
			cases.Go(func() {
				t.Run(short, func(t *testing.T) {
					c := &peerCase{T: t, peers: p, name: fmt.Sprint(name, "v", i), relay: relay.Start(t, "")}
					setUp(c)
					c.run(plugin)
				})
			})
		}
	}
	cases.Wait()
}

func (c *peerCase) run(plugin *connect.Plugin) {
	c.relay.Redirect(c.target)
	config := map[string]string{"connector.class": plugin.Class}
	if plugin.Sink != nil {
		config["topics"], config["key.converter"], c.add = c.name, "StringConverter", func(n int) { c.produce(c.broker, n) }
	}
	maps.Copy(config, c.config)
	c.add(1)
	connecttest.Create(c, c.worker, c.name, config)
	defer func() { c.must(connecttest.Call("DELETE", c.worker+"/connectors/"+c.name, nil)) }()
	c.awaitItems(1)
	c.add(2)
	c.awaitItems(2)

	start := time.Now()
	if c.keepsSessions {
		c.relay.Silence()
	} else {
		c.relay.FailOver()
	}
	c.add(3)
	c.add(4)
	c.awaitItems(4)
	resumed := time.Since(start)
	c.awaitOutage(func(outage string) bool { return outage == "" })

	start = time.Now()
	c.relay.Vanish()
	if plugin.Sink != nil {
		c.add(5)
	}
	outage := c.awaitOutage(func(outage string) bool { return strings.Contains(outage, c.relay.Address) })
	c.Logf("%s resumed after %.0f s; without its peer, after %.0f s: %s", c.name, resumed.Seconds(), time.Since(start).Seconds(), outage)
}

func (c *peerCase) must(err error) {
	c.Helper()
	if err != nil {
		c.Fatal(err)
	}
}

func (c *peerCase) client(broker string, options ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers(broker), kgo.MetadataMinAge(100*time.Millisecond))...)
	c.must(err)
	return client
}

func (c *peerCase) produce(broker string, n int) {
	client := c.client(broker, kgo.AllowAutoTopicCreation())
	defer client.Close()
	value := fmt.Appendf(nil, `{"schema":{"type":"struct","fields":[{"field":"v","type":"string"}]},"payload":{"v":%q}}`, item(n))
	c.must(client.ProduceSync(c.Context(), &kgo.Record{Topic: c.name, Key: []byte(item(n)), Value: value}).FirstErr())
}

func (c *peerCase) awaitItems(last int) {
	c.Helper()
	copied := c.copied
	if copied == nil {
		reader := c.client(c.broker, kgo.ConsumeTopics(c.topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.MetadataMaxAge(time.Second))
		defer reader.Close()
		var text strings.Builder
		copied = func() string {
			ctx, cancel := context.WithTimeout(c.Context(), time.Second)
			defer cancel()
			for r := range reader.PollFetches(ctx).RecordsAll() {
				fmt.Fprintf(&text, "%s %s\n", r.Key, r.Value)
			}
			return text.String()
		}
	}
	c.must(harness.AwaitEvery(c.Context(), time.Second, silencePatience, func() error {
		text := copied()
		for n := 1; n <= last; n++ {
			if !strings.Contains(text, item(n)) {
				_, failed := c.outage()
				return cmp.Or(failed, fmt.Errorf("%s has not arrived", item(n)))
			}
		}
		return nil
	}))
}

func (c *peerCase) outage() (string, error) {
	var status struct{ State, Outage, Trace string }
	err := workertest.Call("GET", c.worker+"/connectors/"+c.name+"/tasks/0/status", nil, &status)
	if status.State == "FAILED" {
		err = harness.Permanent(fmt.Errorf("the task has failed: %s", status.Trace))
	}
	return status.Outage, err
}

func (c *peerCase) awaitOutage(isWanted func(string) bool) (outage string) {
	c.Helper()
	c.must(harness.AwaitEvery(c.Context(), time.Second, silencePatience, func() (err error) {
		if outage, err = c.outage(); err == nil && !isWanted(outage) {
			err = fmt.Errorf("the task's outage is %q", outage)
		}
		return err
	}))
	return outage
}
