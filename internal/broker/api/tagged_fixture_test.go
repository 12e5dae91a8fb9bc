package api_test

import (
	"cmp"
	"encoding/json"
	"log/slog"
	"reflect"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/app/host"
	"github.com/gregorhq/gregor/internal/base/bucket"
	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/broker/api"
	"github.com/gregorhq/gregor/internal/broker/archive"
	"github.com/gregorhq/gregor/internal/cluster/controller"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// taggedNode is a node with logins, an authorizer and a bucket, and with something to do for each tagged command.
type taggedNode struct {
	*host.Host
	t            *testing.T
	admin, alice *peer
	source       string // the address of another cluster
	ids          map[string]kafka.TopicID

	mu     sync.Mutex
	events []api.AuditEvent // those of alice
}

func startTaggedNode(t *testing.T) *taggedNode {
	source := connect(t, gregortest.Start(t))
	source.createTopic("moved", 1)
	source.createTopic("lost", 1)
	n := &taggedNode{t: t, source: source.broker.Addr(), ids: map[string]kafka.TopicID{}}
	disk, store := vfs.NewMemory(), bucket.NewMemory()
	n.start(disk, store)
	n.create("t-damaged")
	check(t, n.Close())
	check(t, disk.RemoveAll("/data/logs/t-damaged-0"))
	n.start(disk, store)
	t.Cleanup(func() { _ = n.Close() })
	n.create("t", "key.index.enable", "true")
	n.create("t-timed", config.TimedDelivery, "true")
	n.ids["t-restored"] = n.admin.createTopic("t-restored", 1, config.Restoring, "true")
	n.alice = dial(t, n.Addresses()[1])
	logIn(t, n.admin, n.alice, "alice")
	diagnostics := func(_ wire.DiagnosticsQuery, done func(wire.Diagnostics)) { done(wire.Diagnostics{}) }
	n.Node.API.Diagnostics.Store(new(api.DiagnosticsSource(diagnostics)))
	n.Node.API.Connectors.Store(new(api.ConnectorStates(func(_ bool, done func(json.RawMessage)) { done([]byte("[]")) })))
	return n
}

func (n *taggedNode) start(disk vfs.FS, store bucket.Store) {
	var err error
	n.Host, err = host.Start(n.t.Context(), host.Config{FS: disk, Dir: "/data", Logger: slog.New(slog.DiscardHandler),
		Bucket: &archive.Bucket{URL: "memory:", Run: bucket.Background(store)},
		Static: config.Static{"listeners": "PLAINTEXT://127.0.0.1:0,SASL_PLAINTEXT://127.0.0.1:0", "link.sync.interval.ms": "100",
			"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users": "User:ANONYMOUS"},
		Attach: func(h *host.Host) (host.Hooks, error) {
			return host.Hooks{Opened: func() { h.Node.API.Audit = n.audit }}, nil
		}})
	check(n.t, err)
	n.admin = dial(n.t, n.Addresses()[0])
}

// create creates a topic with one record, whose key is "private".
func (n *taggedNode) create(topic string, configs ...string) {
	n.ids[topic] = n.admin.createTopic(topic, 1, configs...)
	b := record.NewBuilder(record.DefaultBatchOptions())
	b.Add(time.Now().UnixMilli(), []byte("private"), []byte("v"))
	want(n.t, "Produce", n.admin.produce(topic, 0, b.Build()).ErrorCode, kafka.None)
}

// edit commits a record that depends on the metadata, and waits until the node has applied it.
func (n *taggedNode) edit(change func(*metadata.Image) metadata.Record) {
	done := make(chan error)
	n.Node.Controller.Edit(func(e *controller.Editor) error {
		e.Add(change(e.Image()))
		return nil
	}, func(_ int64, err error) { n.Node.API.AfterApplied(func() { done <- err }) })
	check(n.t, <-done)
}

// audit replaces the audit log, which writes in the background, so that a test can tell at once that there is no entry.
func (n *taggedNode) audit(e api.AuditEvent) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if e.Principal == "User:alice" && e.Type == api.AuditChange {
		n.events = append(n.events, e)
	}
}

// changes returns the entries since the last call, as JSON.
func (n *taggedNode) changes() (all []string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, e := range n.events {
		text, err := json.Marshal(e.Change)
		check(n.t, err)
		all = append(all, string(text))
	}
	n.events = nil
	return all
}

// tagsIn returns the tagged fields of a request or a response, or those of its first topic or partition.
func tagsIn(message any, place string) *kmsg.Tags {
	v := reflect.ValueOf(message).Elem()
	if place != "request" {
		v = v.FieldByName("Topics").Index(0)
	}
	if place == "partition" {
		v = v.FieldByName("Partitions").Index(0)
	}
	return v.FieldByName("UnknownTags").Addr().Interface().(*kmsg.Tags)
}

// request returns a new request for a case.
func (c taggedCase) request(row api.Tagged) kmsg.Request {
	req := row.Carrier.Request()
	req.SetVersion(firstVersion(row))
	if c.carrier != nil {
		c.carrier.SetVersion(req.GetVersion())
		_ = req.ReadFrom(c.carrier.AppendTo(nil)) // it has just been encoded
	}
	c.addTo(req, row)
	return req
}

func (c taggedCase) addTo(req kmsg.Request, row api.Tagged) {
	tags := tagsIn(req, row.Place)
	wire.SetTag(tags, row.Tag, c.value)
	switch value := c.value.(type) {
	case [][2]int64:
		wire.SetCounts(tags, value)
	case wire.Import:
		tags.Set(wire.ImportDataTag, value.Batches)
	}
}

// verdict returns why a response is no success, or "", and whether the client should repeat the request.
func verdict(row api.Tagged, response kmsg.Response) (failure string, again bool) {
	describe := func(code int16) (string, bool) {
		return strings.TrimSuffix(kafka.ErrorCode(code).Error(), "NONE"), false
	}
	switch resp := response.(type) {
	case *kmsg.CreateTopicsResponse:
		return describe(resp.Topics[0].ErrorCode)
	case *kmsg.CreatePartitionsResponse:
		return describe(resp.Topics[0].ErrorCode)
	case *kmsg.AlterPartitionAssignmentsResponse:
		return describe(resp.ErrorCode)
	case *kmsg.DeleteTopicsResponse:
		return describe(resp.Topics[0].ErrorCode)
	case *kmsg.DeleteRecordsResponse:
		if row.Command == nil {
			return describe(resp.Topics[0].Partitions[0].ErrorCode)
		}
	case *kmsg.FetchResponse:
		return describe(resp.Topics[0].Partitions[0].ErrorCode)
	}
	tags := tagsIn(response, row.Place)
	if row.Command == nil && tags.Len() > 0 {
		return "", false
	}
	var answer struct {
		Error, Refused, Message string
		Again                   bool
		Done                    *bool
		Code                    kafka.ErrorCode
	}
	if !wire.Tag(tags, row.Tag, &answer) {
		return "no answer", false
	}
	erasing := answer.Done != nil && !*answer.Done && answer.Refused == ""
	return cmp.Or(answer.Error, answer.Refused, answer.Message), answer.Again || erasing || answer.Code == kafka.OffsetNotAvailable
}

// state describes what the commands can change.
func (n *taggedNode) state() string {
	image := n.Node.Image()
	backup := image.Archive()
	state := []any{backup.Running, backup.Held, backup.RetentionMs, image.BucketEpoch().Term, image.Links(),
		image.Ledger().Number, image.PartitionCount(), len(n.Node.Replicas.Faults()), image.TrashCount()}
	for _, topic := range []string{"t", "t-restored"} {
		p := n.Node.Replicas.TopicNamed(topic).Partition(0)
		state = append(state, p.LogStart(), p.Log().End())
	}
	text, err := json.Marshal(state)
	check(n.t, err)
	return string(text)
}
