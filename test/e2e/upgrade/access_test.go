//go:build integration && links

package main

// Since 0.10, wildcards do not cover Gregor's own state, and the role reader does not join every group. A secure cluster of 0.9
// is upgraded under clients that rely on wildcards and on that role.

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/service/kit"
	"github.com/gregorhq/gregor/test/harness"
)

var withWideWildcards = flag.String("wide-wildcards", "", "path of the binary of version 0.9")

// copying is all that a link or MirrorMaker has needed on 0.9.
const copying = `--consume '*' --right 'describeconfigs=*' --right 'describe=group:*' --right describe=cluster`

type guardedCluster struct {
	*harness.Cluster
	written, read atomic.Int64 // the highest order
}

func (c *guardedCluster) settings(user string) string {
	return filepath.Join(c.Home, user, "java.properties")
}

func (c *guardedCluster) login(file string) []kgo.Opt {
	text, err := os.ReadFile(file)
	c.Check(err)
	connection, err := kit.ParseClientProperties(string(text))
	c.Check(err)
	options, err := connection.Options()
	c.Check(err)
	return options
}

func startGuarded(t *testing.T) *guardedCluster {
	c := &guardedCluster{Cluster: harness.NewCluster(t, "../../../bin/gregor")}
	for range 3 {
		c.Add("--set", "offsets.topic.num.partitions=3", "--set", "transaction.state.log.num.partitions=3",
			"--set", "connector.files.dir="+filepath.Join(c.Home, "files")).Binary = *withWideWildcards
	}
	c.Run("mkdir files")
	first := c.Nodes[0].Start("--secure")
	admin := filepath.Join(first.Dir, "secrets", "admin.properties")
	c.Login, c.Env = c.login(admin), []string{"GREGOR_CLIENT=" + admin}
	for _, n := range c.Nodes[1:] {
		n.Start("--join", c.Find(c.Run("gregor cluster invite --data-dir %s", first.Dir), `--join (\S+)`))
	}
	c.AwaitHealthy()
	for _, user := range []string{"ann", "shop", "link", "mirror", "early"} {
		c.Run("%s user create %s", *withWideWildcards, user)
	}
	c.Run("gregor role add reader ann && gregor user allow shop --produce '*' && gregor topic create orders -p 3")
	c.Run("gregor user allow link %s && gregor user allow mirror %[1]s", copying)
	c.Run("%s role create gregor-standby && %[1]s role add gregor-standby early", *withWideWildcards)
	return c
}

func (c *guardedCluster) clientOf(user string, options ...kgo.Opt) *kgo.Client {
	options = append(options, kgo.SeedBrokers(c.Addresses()...), kgo.MetadataMinAge(100*time.Millisecond))
	client, err := kgo.NewClient(append(c.login(c.settings(user)), options...)...)
	c.Check(err)
	c.Cleanup(client.Close)
	return client
}

// startLoad produces with a wildcard, and consumes as a reader. The result stops the producer.
func (c *guardedCluster) startLoad() (stop func()) {
	producer := c.clientOf("shop", kgo.DefaultProduceTopic("orders"))
	consumer := c.clientOf("ann", kgo.ConsumerGroup("billing"), kgo.ConsumeTopics("orders"), kgo.HeartbeatInterval(200*time.Millisecond))
	producing, stopProducing := context.WithCancel(c.Context())
	var writer, reader sync.WaitGroup
	writer.Go(func() {
		for ; producing.Err() == nil; time.Sleep(20 * time.Millisecond) {
			order := kgo.StringRecord(fmt.Sprintf(`{"shop":"a","number":%d}`, c.written.Load()+1))
			if err := producer.ProduceSync(c.Context(), order).FirstErr(); err == nil {
				c.written.Add(1)
			} else if c.Context().Err() == nil {
				c.Errorf("produce: %v", err)
			}
		}
	})
	reader.Go(func() {
		seen := map[string]bool{}
		for c.Context().Err() == nil {
			fetches := consumer.PollFetches(c.Context())
			fetches.EachError(func(_ string, _ int32, err error) {
				if errors.Is(err, kerr.GroupAuthorizationFailed) || errors.Is(err, kerr.TopicAuthorizationFailed) {
					c.Errorf("consume: %v", err)
				}
			})
			fetches.EachRecord(func(r *kgo.Record) { seen[string(r.Value)] = true })
			c.read.Store(int64(len(seen)))
		}
	})
	c.Cleanup(writer.Wait)
	c.Cleanup(reader.Wait)
	return func() {
		stopProducing()
		writer.Wait()
	}
}

// startMirrorMaker copies all topics and groups to a cluster without logins.
func (c *guardedCluster) startMirrorMaker(target *harness.Cluster) *harness.Process {
	lines := []string{"clusters=main,copy", "main.bootstrap.servers=" + strings.Join(c.Addresses(), ","),
		"copy.bootstrap.servers=" + target.Nodes[0].Address, "main->copy.enabled=true", "main->copy.topics=.*", "main->copy.groups=.*",
		"main->copy.offset-syncs.topic.location=target", "copy->main.emit.heartbeats.enabled=false", "sync.topic.acls.enabled=false",
		"emit.checkpoints.interval.seconds=2", "replication.factor=1"}
	for _, topic := range []string{"checkpoints.topic", "heartbeats.topic", "offset-syncs.topic", "offset.storage", "status.storage", "config.storage"} {
		lines = append(lines, topic+".replication.factor=1")
	}
	login, err := os.ReadFile(c.settings("mirror"))
	c.Check(err)
	for line := range strings.Lines(string(login)) {
		if strings.HasPrefix(line, "s") { // security.protocol, sasl.* and ssl.*
			lines = append(lines, "main."+strings.TrimSpace(line))
		}
	}
	file := filepath.Join(c.Home, "mm2.properties")
	c.Check(os.WriteFile(file, []byte(strings.Join(lines, "\n")), 0o600))
	return harness.Launch(c.T, exec.Command("java", "-XX:TieredStopAtLevel=1", "-Dorg.slf4j.simpleLogger.defaultLogLevel=error",
		"-cp", filepath.Join(os.Getenv("GREGOR_MIRROR_JARS"), "*"), "org.apache.kafka.connect.mirror.MirrorMaker", file))
}

func recordsOf(c *harness.Cluster, topic string) (records int64) {
	client := c.Client()
	defer client.Close()
	ends, _ := kadm.NewClient(client).ListEndOffsets(c.Context(), topic) // it is missing at first
	ends.Each(func(end kadm.ListedOffset) { records += max(end.Offset, 0) })
	return records
}

func TestUpgradeKeepsClientsWithWildcards(t *testing.T) {
	if *withWideWildcards == "" {
		t.Fatal(`run this test with "make upgrade-access"`)
	}
	c := startGuarded(t)
	stop := c.startLoad()
	c.Eventually("there are orders", func() bool { return c.read.Load() > 0 })
	c.Run(`echo '{"name":"archive","connector.class":"FileStreamSink","topics":"orders","file":"%s/files/orders",`+
		`"value.converter":"StringConverter"}' | gregor connector create -`, c.Home)
	c.Run(`gregor sql 'CREATE TABLE totals AS SELECT shop, COUNT(*) AS n FROM orders GROUP BY shop'`)
	c.Run(`gregor topic create _schemas && echo '"int"' >int.avsc && gregor schema register lost int.avsc`)
	c.Run("gregor topic trim _schemas --before latest --yes")

	standby := harness.StartCluster(t, c.Binary, 1, "--set", "link.sync.interval.ms=500")
	standby.Run("gregor link create main --from %s --source-config %s --topics '.*,_connect-configs,_connect-offsets,_connect-status'",
		strings.Join(c.Addresses(), ","), c.settings("link"))
	target := harness.StartCluster(t, c.Binary, 1)
	mirrorMaker := c.startMirrorMaker(target)
	keepUp := func() {
		want := c.written.Load()
		c.Eventually("the reader has the orders", func() bool { return c.read.Load() >= want })
		c.Eventually("the sink has them", func() bool {
			out, _ := c.Try("sort -u files/orders | wc -l")
			lines, _ := strconv.ParseInt(strings.TrimSpace(out), 10, 64)
			return lines >= want
		})
		c.Eventually("the standby has them", func() bool { return recordsOf(standby, "orders") >= want })
		c.Eventually("MirrorMaker has copied them", func() bool { return recordsOf(target, "main.orders") >= want })
	}
	keepUp()
	if recordsOf(target, "main._connect-configs") == 0 {
		t.Fatal("MirrorMaker does not copy the topic that it will lose")
	}

	for _, n := range c.Nodes {
		n.Stop()
		n.Binary = c.Binary
		n.Start()
		c.AwaitHealthy()
		keepUp()
	}
	c.Eventually("the reader has an ACL", c.Succeeds(`gregor acl list --user ann | grep -E 'ALLOW +Read +Group +\*'`))
	c.AwaitRefusal("gregor consume _connect-configs -e --command-config "+c.settings("mirror"), "TOPIC_AUTHORIZATION_FAILED")
	c.Run("gregor consume _connect-configs -e --command-config %s | grep FileStreamSink", c.settings("early"))
	c.Run("gregor user why ann read group:connect-archive | grep denied")
	c.Run("gregor user allow ann --group billing && gregor user revoke ann --group '*'")
	c.AwaitRefusal("gregor consume orders -n 1 --group other --command-config "+c.settings("ann"), "GROUP_AUTHORIZATION_FAILED")
	c.Run(`echo '"long"' >long.avsc && gregor schema register new long.avsc -o json | grep '"id": *5000'`)

	c.Run("gregor connector pause archive && gregor connector resume archive") // the standby lacks these changes
	var grant string
	standby.Eventually("the link prints the grant", func() bool {
		status, _ := standby.Try("gregor link status main")
		_, grant, _ = strings.Cut(strings.Join(strings.Fields(status), " "), "gregor role add ")
		return grant != ""
	})
	keepUp()
	c.Run("gregor role add %s", standby.Find(grant, `^([\w-]+ \w+)`))
	standby.Eventually("the link continues", func() bool {
		return recordsOf(standby, "_connect-configs") == recordsOf(c.Cluster, "_connect-configs")
	})

	stop()
	keepUp()
	c.Eventually("the query has counted each order once", c.Succeeds(
		fmt.Sprintf(`gregor sql 'SELECT n FROM totals' -o csv | grep -x %d`, c.written.Load())))
	if !mirrorMaker.Running() || strings.Contains(mirrorMaker.Log(), "Task threw an uncaught") {
		t.Errorf("MirrorMaker has failed:\n%s", mirrorMaker.Tail(4000))
	}
}
