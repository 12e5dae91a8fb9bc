package mirror_test

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"
	"software.sslmate.com/src/go-pkcs12"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/connect/connector/mirror"
	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
	"github.com/gregorhq/gregor/internal/connect/testkit/workertest"
	"github.com/gregorhq/gregor/internal/connect/worker"
	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/service/admin"
)

// broker is a broker in any Kafka cluster.
type broker interface{ Addr() string }

func client(t *testing.T, b broker, options ...kgo.Opt) *kgo.Client {
	t.Helper()
	c, err := kgo.NewClient(append([]kgo.Opt{kgo.SeedBrokers(b.Addr()), kgo.MetadataMinAge(10 * time.Millisecond), kgo.UnknownTopicRetries(-1)}, options...)...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

func createTopic(t *testing.T, b broker, name string, partitions int32, configs ...string) {
	t.Helper()
	set := map[string]*string{}
	for i := 0; i < len(configs); i += 2 {
		set[configs[i]] = &configs[i+1]
	}
	if _, err := kadm.NewClient(client(t, b)).CreateTopic(t.Context(), partitions, 1, set, name); err != nil {
		t.Fatal(err)
	}
}

// record returns a record whose key contains its partition and its number i.
func record(topic string, partition int32, i int) *kgo.Record {
	r := &kgo.Record{Topic: topic, Partition: partition, Key: fmt.Appendf(nil, "%d-%d", partition, i), Value: fmt.Appendf(nil, "value %d", i), Timestamp: time.UnixMilli(1_700_000_000_000 + int64(i)),
		Headers: []kgo.RecordHeader{{Key: "h", Value: []byte{0, byte(i)}}, {Key: "null"}}}
	switch i % 10 {
	case 3:
		r.Value = nil
	case 4:
		r.Value = []byte{}
	}
	return r
}

// produce writes the records with numbers in [from, to) to each partition of a topic.
func produce(t *testing.T, b broker, topic string, partitions int32, from, to int) {
	t.Helper()
	for p := range partitions {
		produceTo(t, b, topic, p, from, to)
	}
}

func produceTo(t *testing.T, b broker, topic string, partition int32, from, to int) {
	t.Helper()
	c := client(t, b, kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.MaxBufferedRecords(70)) // many small batches
	for i := from; i < to; i++ {
		c.Produce(t.Context(), record(topic, partition, i), func(_ *kgo.Record, err error) {
			if err != nil {
				t.Error(err)
			}
		})
	}
	if err := c.Flush(t.Context()); err != nil {
		t.Fatal(err)
	}
}

// text returns the parts of a record that must be the same on both clusters.
func text(r *kgo.Record) string {
	var headers []string
	for _, h := range r.Headers {
		if h.Key != "mirror.origin" {
			headers = append(headers, fmt.Sprintf("%s=%v %v", h.Key, h.Value, h.Value == nil))
		}
	}
	return fmt.Sprintf("%d %s %q %v %v %v", r.Partition, r.Key, r.Value, r.Value == nil, r.Timestamp.UnixMilli(), headers)
}

// consume reads a topic until it has seen count distinct records. It returns how often each of them arrived.
func consume(t *testing.T, c *kgo.Client, count int) map[string]int {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	found := map[string]int{}
	for len(found) < count {
		fetches := c.PollFetches(ctx)
		if ctx.Err() != nil {
			t.Fatalf("got %d of %d records", len(found), count)
		}
		fetches.EachRecord(func(r *kgo.Record) { found[text(r)]++ })
	}
	return found
}

func fromStart(topic string) []kgo.Opt {
	return []kgo.Opt{kgo.ConsumeTopics(topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.FetchIsolationLevel(kgo.ReadCommitted())}
}

// wantOnce checks that each partition of a topic contains every record with a number in [0, to) exactly once.
func wantOnce(t *testing.T, b broker, topic string, partitions int32, to int) {
	t.Helper()
	found := consume(t, client(t, b, fromStart(topic)...), int(partitions)*to)
	for p := range partitions {
		for i := range to {
			r := record(topic, p, i)
			if found[text(r)] != 1 {
				t.Fatalf("%s: the record %s arrived %d times", topic, text(r), found[text(r)])
			}
		}
	}
}

// fast returns the configuration of a connector with the shortest intervals.
func fast(source broker, class string, more map[string]string) map[string]string {
	config := map[string]string{"connector.class": class, "source.cluster.bootstrap.servers": source.Addr(), "refresh.topics.interval.seconds": "1",
		"sync.topic.configs.interval.seconds": "1", "emit.checkpoints.interval.seconds": "1"}
	maps.Copy(config, more)
	return config
}

// TestMoveToAnotherCluster moves a consumer group while producers still write to the old cluster.
func TestMoveToAnotherCluster(t *testing.T) { testMove(t, gregortest.Start(t)) }

func testMove(t *testing.T, before broker) {
	after := gregortest.Start(t)
	createTopic(t, before, "orders", 3, "retention.ms", "-1", "max.message.bytes", "2000000")
	produce(t, before, "orders", 3, 0, 1000)
	group := []kgo.Opt{kgo.ConsumerGroup("billing"), kgo.DisableAutoCommit()}
	reader := client(t, before, append(group, fromStart("orders")...)...)
	read := map[string]int{}
	for len(read) < 1500 {
		reader.PollRecords(t.Context(), 100).EachRecord(func(r *kgo.Record) { read[text(r)]++ })
	}
	if err := reader.CommitUncommittedOffsets(t.Context()); err != nil {
		t.Fatal(err)
	}
	reader.Close()

	url, stop := workertest.Start(t, after.Addr(), mirror.Plugins("1")...)
	connecttest.Create(t, url, "old", fast(before, "Mirror", map[string]string{"tasks.max": "2"}))
	wantOnce(t, after, "orders", 3, 1000)
	target := kadm.NewClient(client(t, after))
	connecttest.Eventually(t, func() bool {
		offsets, err := target.FetchOffsets(t.Context(), "billing")
		sum := int64(0)
		offsets.Each(func(o kadm.OffsetResponse) { sum += o.At })
		return err == nil && sum >= int64(len(read)-300)
	}, "the group's offsets were not copied")

	stop() // the next worker continues without duplicating records
	_, _ = workertest.Start(t, after.Addr(), mirror.Plugins("1")...)
	produce(t, before, "orders", 3, 1000, 1200)
	twice := 0
	for one := range consume(t, client(t, after, append(group, fromStart("orders")...)...), 3600-len(read)) {
		if read[one]++; read[one] > 1 {
			twice++
		}
	}
	if twice > 3*120 {
		t.Errorf("the group received %d records twice", twice)
	}
	wantOnce(t, after, "orders", 3, 1200)

	configs, err := target.DescribeTopicConfigs(t.Context(), "orders")
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range configs[0].Configs {
		if want := map[string]string{"retention.ms": "-1", "max.message.bytes": "2000000"}[c.Key]; want != "" && c.MaybeValue() != want {
			t.Errorf("%s is %s, want %s", c.Key, c.MaybeValue(), want)
		}
	}
	if _, err := kadm.NewClient(client(t, before)).UpdatePartitions(t.Context(), 4, "orders"); err != nil {
		t.Fatal(err)
	}
	createTopic(t, before, "later", 1)
	produce(t, before, "later", 1, 0, 10)
	wantOnce(t, after, "later", 1, 10)
	connecttest.Eventually(t, func() bool {
		topics, err := target.ListTopics(t.Context(), "orders")
		return err == nil && len(topics["orders"].Partitions) == 4
	}, "the new partition is missing")
}

// TestClustersMirrorEachOther checks that no record is copied back to the cluster that it came from.
func TestClustersMirrorEachOther(t *testing.T) {
	t.Parallel()
	a, b := gregortest.Start(t), gregortest.Start(t)
	toB, _ := workertest.Start(t, b.Addr(), mirror.Plugins("1")...)
	toA, _ := workertest.Start(t, a.Addr(), mirror.Plugins("1")...)
	for _, topic := range []string{"same", "renamed"} {
		createTopic(t, a, topic, 2)
		createTopic(t, b, topic, 2)
	}
	for class, options := range map[string]map[string]string{"Mirror": {"topics": "same"}, "MirrorSource": {"topics": ".*renamed"}} {
		options["source.cluster.alias"], options["target.cluster.alias"] = "a", "b"
		connecttest.Create(t, toB, class, fast(a, class, options))
		options["source.cluster.alias"], options["target.cluster.alias"] = "b", "a"
		connecttest.Create(t, toA, class, fast(b, class, options))
	}
	for round := range 3 {
		from, to := round*100, round*100+100
		produceTo(t, a, "same", 0, from, to)
		produceTo(t, b, "same", 1, from, to)
		produce(t, a, "renamed", 2, from, to)
		produce(t, b, "renamed", 2, from, to)
		wantOnce(t, a, "same", 2, to)
		wantOnce(t, b, "same", 2, to)
		wantOnce(t, a, "b.renamed", 2, to)
		wantOnce(t, b, "a.renamed", 2, to)
	}
	for _, cluster := range []broker{a, b} {
		topics, err := kadm.NewClient(client(t, cluster)).ListTopics(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		for _, name := range topics.Names() {
			if strings.Contains(name, "a.b.") || strings.Contains(name, "b.a.") {
				t.Errorf("the topic %s was mirrored back to the cluster that it came from", name)
			}
		}
	}
}

// TestSeparateConnectors uses the three MirrorMaker connectors, and checks the heartbeat and checkpoint topics, which
// Kafka's RemoteClusterUtils reads.
func TestSeparateConnectors(t *testing.T) {
	t.Parallel()
	source, target := gregortest.Start(t), gregortest.Start(t)
	createTopic(t, source, "orders", 1)
	produce(t, source, "orders", 1, 0, 50)
	offsets := kadm.Offsets{}
	offsets.AddOffset("orders", 0, 50, -1)
	if err := kadm.NewClient(client(t, source)).CommitAllOffsets(t.Context(), "billing", offsets); err != nil {
		t.Fatal(err)
	}
	url, _ := workertest.Start(t, target.Addr(), mirror.Plugins("1")...)
	for _, class := range []string{"Source", "Checkpoint", "Heartbeat"} {
		connecttest.Create(t, url, class, fast(source, "org.apache.kafka.connect.mirror.Mirror"+class+"Connector", map[string]string{"source.cluster.alias": "old"}))
	}
	wantOnce(t, target, "old.orders", 1, 50)
	for topic, want := range map[string]string{
		"heartbeats":               "\x00\x03old\x00\x06target",
		"old.checkpoints.internal": "\x00\x07billing\x00\x0aold.orders\x00\x00\x00\x00",
	} {
		c := client(t, target, fromStart(topic)...)
		for fetches := c.PollFetches(t.Context()); ; fetches = c.PollFetches(t.Context()) {
			if records := fetches.Records(); len(records) > 0 {
				if string(records[0].Key) != want {
					t.Errorf("%s: got %q", topic, records[0].Key)
				}
				break
			}
		}
	}
}

// TestOnlyNewRecords checks that consumer.auto.offset.reset=latest skips only the records that exist when the connector
// first starts.
func TestOnlyNewRecords(t *testing.T) {
	t.Parallel()
	source, target := gregortest.Start(t), gregortest.Start(t)
	createTopic(t, source, "orders", 1)
	produce(t, source, "orders", 1, 0, 10)
	url, stop := workertest.Start(t, target.Addr(), mirror.Plugins("1")...)
	connecttest.Create(t, url, "old", fast(source, "Mirror", map[string]string{"consumer.auto.offset.reset": "latest"}))
	connecttest.Eventually(t, func() bool {
		response, err := http.Get(url + "/connectors/old/offsets")
		if err != nil {
			return false
		}
		defer response.Body.Close()
		body, err := io.ReadAll(response.Body)
		return err == nil && strings.Contains(string(body), "orders")
	}, "the connector did not start")
	stop()
	produce(t, source, "orders", 1, 10, 20)
	createTopic(t, source, "later", 1)
	produce(t, source, "later", 1, 0, 10)
	_, _ = workertest.Start(t, target.Addr(), mirror.Plugins("1")...)
	wantOnce(t, target, "later", 1, 10)
	found := consume(t, client(t, target, fromStart("orders")...), 10)
	for i := 10; i < 20; i++ {
		if r := record("orders", 0, i); found[text(r)] != 1 {
			t.Errorf("the record %s arrived %d times", text(r), found[text(r)])
		}
	}
}

// TestRefusedTopic checks that if the target cluster refuses to add a partition to one topic, the connector still
// copies the other topics.
func TestRefusedTopic(t *testing.T) {
	t.Parallel()
	source := gregortest.Start(t)
	target := gregortest.Start(t, gregortest.With("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"), gregortest.With("allow.everyone.if.no.acl.found", "true"))
	createTopic(t, target, "orders", 1)
	acl := auth.ACL{Type: auth.Topic, Pattern: auth.Literal, Name: "orders", Principal: "User:*", Host: "*", Operation: auth.AllOperations, Permission: auth.Allow}
	denied := acl
	denied.Operation, denied.Permission = auth.Alter, auth.Deny
	if err := admin.New(client(t, target), time.Minute).Access.CreateACLs(t.Context(), []auth.ACL{acl, denied}); err != nil {
		t.Fatal(err)
	}
	createTopic(t, source, "orders", 2) // so the connector has to add a partition
	createTopic(t, source, "others", 1)
	produce(t, source, "others", 1, 0, 10)
	url, _ := workertest.Start(t, target.Addr(), mirror.Plugins("1")...)
	connecttest.Create(t, url, "old", fast(source, "Mirror", nil))
	wantOnce(t, target, "others", 1, 10)
}

func TestACLsAreCopied(t *testing.T) {
	t.Parallel()
	checked := []gregortest.Option{gregortest.With("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"), gregortest.With("super.users", "User:ANONYMOUS")}
	source, target := gregortest.Start(t, checked...), gregortest.Start(t, checked...)
	createTopic(t, source, "orders", 1)
	acl := func(topic string, o auth.Operation, p auth.Permission) auth.ACL {
		return auth.ACL{Type: auth.Topic, Pattern: auth.Literal, Name: topic, Principal: "User:ann", Host: "*", Operation: o, Permission: p}
	}
	err := admin.New(client(t, source), time.Minute).Access.CreateACLs(t.Context(), []auth.ACL{acl("orders", auth.Write, auth.Allow), acl("orders", auth.Delete, auth.Deny),
		acl("orders", auth.AllOperations, auth.Allow), acl("*", auth.Describe, auth.Allow), acl("__internal", auth.Read, auth.Allow)})
	if err != nil {
		t.Fatal(err)
	}
	url, _ := workertest.Start(t, target.Addr(), mirror.Plugins("1")...)
	connecttest.Create(t, url, "old", fast(source, "Mirror", nil))
	var got []auth.ACL
	connecttest.Eventually(t, func() bool {
		got, err = admin.New(client(t, target), time.Minute).Access.ACLs(t.Context(), auth.Topic)
		return err == nil && len(got) > 0
	}, "there are no ACLs")
	for _, want := range []auth.ACL{acl("orders", auth.Delete, auth.Deny), acl("orders", auth.Read, auth.Allow)} {
		if len(got) != 2 || !slices.Contains(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
	}
}

func TestMistakesAreExplained(t *testing.T) {
	t.Parallel()
	source, target := gregortest.Start(t, gregortest.Secure()), gregortest.Start(t)
	url, _ := workertest.Start(t, target.Addr(), mirror.Plugins("1")...)
	for _, c := range []struct{ option, value, want string }{
		{"source.cluster.bootstrap.servers", "127.0.0.1:1", "connection refused; check the address"},
		{"source.cluster.bootstrap.servers", source.Addr(), "check the address, source.cluster.security.protocol and the credentials"},
		{"source.cluster.bootstrap.servers", target.Addr(), "this is the worker's own cluster"},
		{"source.cluster.ssl.truststore.location", "/etc/passwd", "connectors may not use files"},
		{"topics", "(", "use names or regular expressions"},
		{"replication.policy.class", "org.example.Policy", "use DefaultReplicationPolicy or IdentityReplicationPolicy"},
	} {
		body, _ := json.Marshal(fast(source, "Mirror", map[string]string{c.option: c.value}))
		request, _ := http.NewRequestWithContext(t.Context(), "PUT", url+"/connectors/old/config", strings.NewReader(string(body)))
		response, err := http.DefaultClient.Do(request)
		if err != nil {
			t.Fatal(err)
		}
		var answer struct{ Message string }
		err = json.NewDecoder(response.Body).Decode(&answer)
		response.Body.Close()
		if err != nil || response.StatusCode != http.StatusBadRequest || !strings.Contains(answer.Message, c.want) {
			t.Errorf("%s=%s: got %s %v, want %s", c.option, c.value, answer.Message, err, c.want)
		}
	}
}

// TestSourceWithJavaSettings connects with a PKCS#12 trust store, and with a login in single quotes.
func TestSourceWithJavaSettings(t *testing.T) {
	t.Parallel()
	source, target, dir := gregortest.Start(t, gregortest.Secure()), gregortest.Start(t), t.TempDir()
	conn, err := tls.Dial("tcp", source.Addr(), source.TLS())
	if err != nil {
		t.Fatal(err)
	}
	chain := conn.ConnectionState().VerifiedChains[0]
	conn.Close()
	store, err := pkcs12.Modern.EncodeTrustStore(chain[len(chain)-1:], "changeit")
	if err = cmp.Or(err, os.WriteFile(dir+"/trust.p12", store, 0o600)); err != nil {
		t.Fatal(err)
	}
	user, password := source.Login()
	own := client(t, source, kgo.DialTLSConfig(source.TLS()), kgo.SASL(scram.Auth{User: user, Pass: password}.AsSha512Mechanism()))
	if _, err := kadm.NewClient(own).CreateTopic(t.Context(), 1, 1, nil, "orders"); err != nil {
		t.Fatal(err)
	} else if err := own.ProduceSync(t.Context(), record("orders", 0, 0)).FirstErr(); err != nil {
		t.Fatal(err)
	}
	url, _ := workertest.StartWith(t, target.Addr(), func(o *worker.Options) { o.Plugins, o.Files = mirror.Plugins("1"), dir })
	connecttest.Create(t, url, "old", fast(source, "Mirror", map[string]string{
		"source.cluster.security.protocol": "SASL_SSL", "source.cluster.sasl.mechanism": "SCRAM-SHA-512",
		"source.cluster.sasl.jaas.config":    fmt.Sprintf("org.apache.kafka.common.security.scram.ScramLoginModule required username='%s' password='%s';", user, password),
		"source.cluster.ssl.truststore.type": "PKCS12", "source.cluster.ssl.truststore.location": dir + "/trust.p12", "source.cluster.ssl.truststore.password": "changeit",
	}))
	wantOnce(t, target, "orders", 1, 1)
}

func TestConditionsAreRemovedOnlyForTopicsWithKeyIndex(t *testing.T) {
	before, after := gregortest.Start(t), gregortest.Start(t)
	createTopic(t, before, "events", 1, "key.index.enable", "true")
	createTopic(t, before, "plain", 1)
	createTopic(t, after, "events", 1, "key.index.enable", "true")
	produce(t, after, "events", 1, 0, 1) // the copies get other offsets
	for _, topic := range []string{"events", "plain"} {
		for _, version := range []string{"none", "0", "1"} {
			r := &kgo.Record{Topic: topic, Key: []byte("ann"), Value: []byte(version),
				Headers: []kgo.RecordHeader{{Key: "expected-offset", Value: []byte(version)}, {Key: "h"}}}
			if err := client(t, before).ProduceSync(t.Context(), r).FirstErr(); err != nil {
				t.Fatal(err)
			}
		}
	}
	url, _ := workertest.Start(t, after.Addr(), mirror.Plugins("1")...)
	connecttest.Create(t, url, "old", fast(before, "Mirror", nil))
	for topic, count := range map[string]int{"events": 4, "plain": 3} {
		for got := range consume(t, client(t, after, fromStart(topic)...), count) {
			if strings.Contains(got, "expected-offset") != (topic == "plain") || !strings.Contains(got, "h=") {
				t.Errorf("%s has %s", topic, got)
			}
		}
	}
}
