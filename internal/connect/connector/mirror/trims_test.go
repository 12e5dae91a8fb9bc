package mirror_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/connect/connector/mirror"
	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
	"github.com/gregorhq/gregor/internal/connect/testkit/workertest"
	"github.com/gregorhq/gregor/internal/protocol/streamcommit"
	"github.com/gregorhq/gregor/internal/service/admin"
)

const (
	changelog   = "my-app-counts-changelog"
	repartition = "my-app-keys-repartition"
	incomplete  = "the state of the stream application my-app is incomplete"
)

// behindApplication returns a stopped migration that has copied 20 of the 50 records in one of an application's topics.
func behindApplication(t *testing.T, topic string) *migration {
	t.Parallel()
	source := gregortest.Start(t)
	createTopic(t, source, topic, 1)
	produce(t, source, topic, 1, 0, 20)
	m := migrate(t, source)
	wantOnce(t, m.target, topic, 1, 20)
	m.stop()
	produce(t, source, topic, 1, 20, 50)
	return m
}

func floorAt(floor int64) string {
	return streamcommit.Metadata{Time: 7, Emitted: map[string]int64{streamcommit.TimeKey(streamcommit.FloorName("counts")): floor}}.Encode()
}

func (m *migration) commit(topic string, offset int64, metadata string) {
	m.t.Helper()
	offsets := kadm.Offsets{}
	offsets.Add(kadm.Offset{Topic: topic, At: offset, LeaderEpoch: -1, Metadata: metadata})
	if err := kadm.NewClient(client(m.t, m.source)).CommitAllOffsets(m.t.Context(), "my-app", offsets); err != nil {
		m.t.Fatal(err)
	}
}

func (m *migration) trimTopic(topic string, before int64) {
	m.t.Helper()
	plan := []admin.Trim{{Topic: topic, After: before}}
	if done, err := admin.New(client(m.t, m.source), time.Minute).Trim(m.t.Context(), plan); err != nil || done[0].Error != "" {
		m.t.Fatal(done, err)
	}
}

// awaitComplete waits until the connector runs with no lag and no warning.
func (m *migration) awaitComplete() {
	m.t.Helper()
	connecttest.Eventually(m.t, func() bool {
		var offsets, status json.RawMessage
		_ = workertest.Call("GET", m.url+"/connectors/old/offsets?expand=lag", nil, &offsets)
		_ = workertest.Call("GET", m.url+"/connectors/old/status", nil, &status)
		if strings.Contains(string(status), "FAILED") {
			m.t.Fatalf("%s", status)
		}
		return strings.Contains(string(offsets), `"records":0`) && !strings.Contains(string(offsets), `"lag":null`) &&
			strings.Contains(string(status), "RUNNING") && !strings.Contains(string(status), "warnings")
	}, "the application's state stays incomplete")
}

// wantFirst checks the number of the first record in a topic on the target.
func (m *migration) wantFirst(topic string, want int) {
	m.t.Helper()
	first := client(m.t, m.target, fromStart(topic)...).PollRecords(m.t.Context(), 1).Records()[0]
	if string(first.Key) != fmt.Sprint("0-", want) {
		m.t.Fatalf("the copy starts with record %s, want number %d", first.Key, want)
	}
}

func TestTrimmedChangelogIsIncompleteWithoutItsRows(t *testing.T) {
	m := behindApplication(t, changelog)
	open := beginWith(t, m.source, record(changelog, 0, 50)) // holds the task back
	m.commit("orders", 20, floorAt(35))
	m.trimTopic(changelog, 35)
	m.call("PUT", "/resume", nil)
	m.await("/status", incomplete, "lacks records of topic "+changelog)
	m.await("/offsets?expand=lag", `"records":null`, incomplete)
	m.wantFirst(changelog, 0)
	if err := open.EndTransaction(t.Context(), kgo.TryCommit); err != nil {
		t.Fatal(err)
	}
	m.awaitComplete()
	m.wantFirst(changelog, 35) // the gap may have had tombstones for the older rows
}

func TestTrimmedChangelogIsIncompleteWithoutItsCommit(t *testing.T) {
	m := behindApplication(t, changelog)
	m.commit("orders", 20, floorAt(0))
	m.call("PUT", "/resume", nil)
	connecttest.Eventually(t, func() bool {
		offsets, _ := kadm.NewClient(client(t, m.target)).FetchOffsets(t.Context(), "my-app")
		return offsets["orders"][0].At >= 20
	}, "the first commit is not copied")
	m.await("/offsets", `"offset":49`)
	m.stop()
	m.call("PATCH", "/config", map[string]string{"groups.exclude": "my-app"})
	produce(t, m.source, changelog, 1, 50, 70)
	m.commit("orders", 20, floorAt(60)) // a rewrite moves the floor, but not the offset
	m.trimTopic(changelog, 60)
	m.call("PUT", "/resume", nil)
	m.await("/status", incomplete, "lacks the application's commit")
	m.wantFirst(changelog, 0)
	m.call("PATCH", "/config", map[string]string{"groups.exclude": "none"})
	m.awaitComplete()
	m.wantFirst(changelog, 60)
}

func TestIncompleteStateShowsWithoutTheSource(t *testing.T) {
	t.Parallel()
	source := gregortest.Start(t)
	m := &migration{t: t, source: source, target: gregortest.Start(t)}
	createTopic(t, source, changelog, 1)
	createTopic(t, source, "orders", 1)
	url, stop := workertest.Start(t, m.target.Addr(), mirror.Plugins("1")...)
	m.url = url
	connecttest.Create(t, url, "old", fast(source, "Mirror", map[string]string{"groups.exclude": "my-app"}))
	m.await("/offsets", changelog)
	m.stop()
	produce(t, source, changelog, 1, 0, 20)
	m.commit("orders", 0, floorAt(10))
	m.trimTopic(changelog, 10)
	m.call("PUT", "/resume", nil)
	m.await("/offsets", `"offset":19`)
	stop()
	source.Stop()
	m.url, _ = workertest.Start(t, m.target.Addr(), mirror.Plugins("1")...)
	m.await("/status", incomplete, "connection refused")
}

func TestPurgedRepartitionTopicIsPassed(t *testing.T) {
	m := behindApplication(t, repartition)
	m.commit(repartition, 40, streamcommit.Metadata{Time: 7}.Encode())
	m.trimTopic(repartition, 35)
	m.call("PUT", "/resume", nil)
	m.await("/offsets", `"offset":49`)
	m.awaitComplete()
}

// No offset sync translates the commit.
func TestPurgeOfAllRecordsIsPassed(t *testing.T) {
	t.Parallel()
	m := migrate(t, gregortest.Start(t))
	createTopic(t, m.source, repartition, 1)
	m.await("/offsets", repartition)
	m.stop()
	produce(t, m.source, repartition, 1, 0, 50)
	m.commit(repartition, 50, streamcommit.Metadata{Time: 7}.Encode())
	m.trimTopic(repartition, 50)
	m.call("PUT", "/resume", nil)
	m.await("/offsets", `"offset":49`)
	m.awaitComplete()
}

func TestTrimOfAChangelogWhileRunningIsPassed(t *testing.T) {
	m := behindApplication(t, changelog)
	m.call("PUT", "/resume", nil)
	m.await("/offsets", `"offset":49`)
	open := beginWith(t, m.source, record(changelog, 0, 50)) // holds the task back
	produce(t, m.source, changelog, 1, 51, 70)
	m.commit("orders", 20, floorAt(60))
	m.trimTopic(changelog, 60)
	if err := open.EndTransaction(t.Context(), kgo.TryCommit); err != nil {
		t.Fatal(err)
	}
	m.await("/offsets", `"offset":70`)
	m.awaitComplete()
	m.wantFirst(changelog, 60)
}

// The task does not copy such a row back, so its original is among the target's older rows.
func TestRowFromTheTargetKeepsTheOlderRows(t *testing.T) {
	m := behindApplication(t, changelog)
	target, err := kadm.NewClient(client(t, m.target)).BrokerMetadata(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	own := record(changelog, 0, 50)
	own.Headers = []kgo.RecordHeader{{Key: "mirror.origin", Value: []byte(target.Cluster)}}
	if err := client(t, m.source).ProduceSync(t.Context(), own).FirstErr(); err != nil {
		t.Fatal(err)
	}
	m.commit("orders", 20, floorAt(35))
	m.trimTopic(changelog, 35)
	m.call("PUT", "/resume", nil)
	m.await("/status", incomplete, "keeps older rows")
	m.wantFirst(changelog, 0)
}

func TestTransformedChangelogKeepsItsRows(t *testing.T) {
	m := behindApplication(t, changelog)
	m.call("PATCH", "/config", map[string]string{"transforms": "a", "transforms.a.type": "org.apache.kafka.connect.transforms.DropHeaders",
		"transforms.a.headers": "h"})
	m.commit("orders", 20, floorAt(35))
	m.trimTopic(changelog, 35)
	m.call("PUT", "/resume", nil)
	m.await("/status", incomplete, "keeps older rows", "data.loss.policy=continue")
	m.accept(49)
	m.awaitComplete()
	m.wantFirst(changelog, 0)
}

func TestGapWithoutEvidenceFails(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ topic, input, metadata string }{
		"beyond the floor":   {changelog, "orders", floorAt(34)},
		"only the name":      {changelog, "", ""},
		"beyond the commit":  {repartition, repartition, streamcommit.Metadata{Time: 7}.Encode()},
		"ordinary committer": {changelog, changelog, ""},
	} {
		t.Run(name, func(t *testing.T) {
			m := behindApplication(t, c.topic)
			if c.input != "" {
				m.commit(c.input, 20, c.metadata)
			}
			m.trimTopic(c.topic, 35)
			m.call("PUT", "/resume", nil)
			m.fails("deleted offsets 20 to 34 of partition 0 of topic " + c.topic)
		})
	}
}
