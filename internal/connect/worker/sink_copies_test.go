package worker_test

import (
	"context"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/connect"
)

const changeEvent = `{"op":"c","source":{"schema":"public","table":"t"}}`

// keyedSink deletes by key if its option says so.
type keyedSink struct{ config connect.Config }

func (keyedSink) Put(context.Context, []*connect.Record) error { return nil }
func (keyedSink) Close() error                                 { return nil }

func (s keyedSink) DeletesByKey(context.Context, *connect.Record) (bool, error) {
	return s.config.Bool("deletes"), nil
}

type copyTest struct{ *gapTest }

func newCopyTest(t *testing.T) copyTest {
	open := func(_ context.Context, config connect.Config) (connect.Sink, error) { return keyedSink{config}, nil }
	options := []connect.Option{{Name: "deletes", Default: "true"}}
	return copyTest{newGapTest(t, &connect.Plugin{Class: "Keyed", Sink: open, Options: options})}
}

func (c copyTest) configure(options string) {
	c.until("PUT", "/connectors/sink/config", `{"connector.class":"Keyed","topics":"t"`+options+`}`, `"name":"sink"`)
}

func (c copyTest) write(value string, partitions ...int32) {
	client := c.client(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	for _, partition := range partitions {
		c.must(client.ProduceSync(c.t.Context(), &kgo.Record{Partition: partition, Key: []byte("k"), Value: []byte(value)}).First())
	}
}

// leaveHole compacts the topic, and takes three offsets: one without a record, a marker and an event.
func (c copyTest) leaveHole(retention string) {
	configs := []kadm.AlterConfig{{Name: "cleanup.policy", Value: new("compact")}, {Name: "delete.retention.ms", Value: &retention}}
	c.must(c.cluster.AlterTopicConfigs(c.t.Context(), configs, "t"))
	client := c.client(kgo.TransactionalID("writer"))
	c.must(nil, client.BeginTransaction())
	c.must(client.ProduceSync(c.t.Context(), kgo.KeyStringRecord("k", "aborted")).First())
	c.must(nil, client.EndTransaction(c.t.Context(), kgo.TryAbort))
	eventually(c.t, func() bool {
		stable, _ := c.cluster.ListCommittedOffsets(c.t.Context(), "t")
		return stable["t"][0].Offset%3 == 2
	}, func() string { return "the transaction has no marker" })
	c.write(changeEvent, 0)
}

func (c copyTest) commitAsEarlierRelease(offset int64) {
	offsets := kadm.Offsets{"t": {0: {Topic: "t", At: offset, LeaderEpoch: -1, Metadata: "gregor:past-markers"}}}
	c.must(nil, c.cluster.CommitAllOffsets(c.t.Context(), "connect-sink", offsets))
}

func (c copyTest) shows(text string) {
	c.t.Helper()
	c.until("GET", "/connectors/sink/status", "", text)
}

func TestCopyStopsOnlyIfTombstonesMayBeGone(t *testing.T) {
	c := newCopyTest(t)
	c.leaveHole("1") // a new copy needs no old tombstone
	c.configure("")
	c.committed(3)
	c.whileStopped(func() { c.leaveHole("3600000") })
	c.committed(6)
	c.whileStopped(func() {
		c.leaveHole("1")
		c.commitAsEarlierRelease(6)
	})
	c.committed(9)
	c.whileStopped(func() { c.leaveHole("1") })
	c.shows("may have missed tombstones")
	c.whileStopped(func() {})
	c.shows("may have missed tombstones")
	c.committed(9)
	c.configure(`,"data.loss.policy":"continue"`)
	c.committed(12)
}

func TestSinkWithoutDeletionsPassesHolesAndALostStart(t *testing.T) {
	c := newCopyTest(t)
	c.write(changeEvent, 0, 0, 0)
	c.trim(2)
	c.configure(`,"deletes":"false"`)
	c.committed(3)
	c.whileStopped(func() { c.leaveHole("1") })
	c.committed(6)
}

func TestNewCopyNeedsTheStartOnlyOfChangeEvents(t *testing.T) {
	for value, stops := range map[string]bool{changeEvent: true, `{"payload":` + changeEvent + `}`: true, `{"op":"sum"}`: false} {
		t.Run(value, func(t *testing.T) {
			c := newCopyTest(t)
			c.write(value, 0, 0)
			c.trim(1)
			c.configure("")
			if stops {
				c.shows("gregor connector snapshot SOURCE-OF-t public.t")
				c.configure(`,"data.loss.policy":"continue"`)
			}
			c.committed(2)
		})
	}
}

func TestCopyOfEarlierReleaseKeepsItsExpiredPartitions(t *testing.T) {
	c := newCopyTest(t)
	c.must(c.cluster.UpdatePartitions(t.Context(), 2, "t"))
	c.write(changeEvent, 0, 1, 1)
	c.must(c.cluster.DeleteRecords(t.Context(), kadm.Offsets{"t": {1: {Topic: "t", Partition: 1, At: 2}}}))
	c.commitAsEarlierRelease(0)
	c.configure("")
	c.committed(1)
	c.whileStopped(func() { c.write(changeEvent, 1) })
	c.committed(3)
}

func TestCopyThatRetentionOvertakesIsToldToRebuild(t *testing.T) {
	c := newCopyTest(t)
	c.write(changeEvent, 0)
	c.configure("")
	c.committed(1)
	c.whileStopped(func() {
		c.write(changeEvent, 0, 0)
		c.trim(3)
	})
	c.shows("were deleted before")
	if _, status := c.call("GET", "/connectors/sink/status", ""); !strings.Contains(status, "gregor group delete connect-sink --topic t") {
		t.Errorf("got %s", status)
	}
}
