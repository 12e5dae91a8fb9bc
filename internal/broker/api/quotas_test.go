package api_test

import (
	"errors"
	"fmt"
	"math"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
	"github.com/gregorhq/gregor/internal/security/quota"
)

func TestQuotaFiltersAreValidated(t *testing.T) {
	p := connect(t, gregortest.Start(t))
	any := func(entity string) kmsg.DescribeClientQuotasRequestComponent {
		return kmsg.DescribeClientQuotasRequestComponent{EntityType: entity, MatchType: kmsg.QuotasMatchTypeAny}
	}
	named := func(entity string, match kmsg.QuotasMatchType, name *string) kmsg.DescribeClientQuotasRequestComponent {
		return kmsg.DescribeClientQuotasRequestComponent{EntityType: entity, MatchType: match, Match: name}
	}
	for _, c := range []struct {
		name   string
		filter []kmsg.DescribeClientQuotasRequestComponent
		want   kafka.ErrorCode
	}{
		{"users", []kmsg.DescribeClientQuotasRequestComponent{any("user")}, kafka.None},
		{"users and client ids", []kmsg.DescribeClientQuotasRequestComponent{any("user"), any("client-id")}, kafka.None},
		{"one address", []kmsg.DescribeClientQuotasRequestComponent{named("ip", kmsg.QuotasMatchTypeExact, kmsg.StringPtr("10.0.0.1"))}, kafka.None},
		{"an empty type", []kmsg.DescribeClientQuotasRequestComponent{any("")}, kafka.InvalidRequest},
		{"an unknown type", []kmsg.DescribeClientQuotasRequestComponent{any("team")}, kafka.UnsupportedVersion},
		{"a type twice", []kmsg.DescribeClientQuotasRequestComponent{any("user"), any("user")}, kafka.InvalidRequest},
		{"addresses and users", []kmsg.DescribeClientQuotasRequestComponent{any("ip"), any("user")}, kafka.InvalidRequest},
		{"a match without a name", []kmsg.DescribeClientQuotasRequestComponent{named("user", kmsg.QuotasMatchTypeExact, nil)}, kafka.InvalidRequest},
		{"a name for any user", []kmsg.DescribeClientQuotasRequestComponent{named("user", kmsg.QuotasMatchTypeAny, kmsg.StringPtr("ann"))}, kafka.InvalidRequest},
		{"an unknown match type", []kmsg.DescribeClientQuotasRequestComponent{named("user", 3, nil)}, kafka.InvalidRequest},
	} {
		describe := kmsg.NewPtrDescribeClientQuotasRequest()
		describe.Components = c.filter
		resp := p.call(describe).(*kmsg.DescribeClientQuotasResponse)
		if got := kafka.ErrorCode(resp.ErrorCode); got != c.want || len(resp.Entries) != 0 || (resp.Entries == nil) != (c.want != kafka.None) {
			t.Errorf("%s: %v with entries %v", c.name, got, resp.Entries)
		}
	}
}

// quotaEntry returns a request entry for an entity such as "user=ann,client-id". A value of 0 removes the quota.
func quotaEntry(entity, key string, value float64) kmsg.AlterClientQuotasRequestEntry {
	entry := kmsg.AlterClientQuotasRequestEntry{Ops: []kmsg.AlterClientQuotasRequestEntryOp{{Key: key, Value: value, Remove: value == 0}}}
	for _, c := range quota.ParseEntity(entity) {
		entry.Entity = append(entry.Entity, kmsg.AlterClientQuotasRequestEntryEntity{Type: c.Type, Name: c.Name})
	}
	return entry
}

// setQuota changes a quota through a new connection, whose client id has no quotas.
func setQuota(t *testing.T, b *gregortest.Broker, entity, key string, value float64) {
	t.Helper()
	req := &kmsg.AlterClientQuotasRequest{Entries: []kmsg.AlterClientQuotasRequestEntry{quotaEntry(entity, key, value)}}
	p := connect(t, b)
	p.write(kmsg.NewRequestFormatter(kmsg.FormatterClientID("operator")).AppendRequest(nil, req, 1))
	want(t, "set a quota", p.receive(req, 1).(*kmsg.AlterClientQuotasResponse).Entries[0].ErrorCode, kafka.None)
}

func (p *peer) quotas(strict bool, filter ...kmsg.DescribeClientQuotasRequestComponent) string {
	var all []string
	for _, e := range p.call(&kmsg.DescribeClientQuotasRequest{Components: filter, Strict: strict}).(*kmsg.DescribeClientQuotasResponse).Entries {
		var entity quota.Entity
		for _, c := range e.Entity {
			entity = append(entity, quota.Component{Type: c.Type, Name: c.Name})
		}
		all = append(all, fmt.Sprint(entity, ":", e.Values[0].Value))
	}
	return strings.Join(all, " ")
}

// silent waits briefly, and checks that the node sends no response during that time.
func (p *peer) silent() {
	p.t.Helper()
	_ = p.conn.SetReadDeadline(time.Now().Add(100 * time.Millisecond))
	if _, err := p.conn.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
		p.t.Fatalf("the connection is not muted: %v", err)
	}
	_ = p.conn.SetReadDeadline(time.Now().Add(patience))
}

func TestAlterAndDescribeQuotas(t *testing.T) {
	t.Parallel()
	b := gregortest.Start(t)
	p := connect(t, b)
	valid := []kmsg.AlterClientQuotasRequestEntry{
		quotaEntry("user=ann", "producer_byte_rate", 1), quotaEntry("client-id=app,user=ann", "request_percentage", 2.5),
		quotaEntry("user", "consumer_byte_rate", 3), quotaEntry("ip=10.0.0.1", "connection_creation_rate", 4), quotaEntry("user=bob", "producer_byte_rate", 0),
	}
	req := &kmsg.AlterClientQuotasRequest{ValidateOnly: true, Entries: append(valid,
		quotaEntry("user=ann", "consumer_byte_rate", 1), quotaEntry("user=a", "speed", 1), quotaEntry("user=b", "producer_byte_rate", -1),
		quotaEntry("user=c", "producer_byte_rate", 1.5), quotaEntry("user=d", "request_percentage", math.NaN()),
		quotaEntry("user=e", "connection_creation_rate", 1), quotaEntry("ip", "producer_byte_rate", 1), quotaEntry("team=x", "producer_byte_rate", 1))}
	if p.call(req); p.quotas(false) != "" {
		t.Error("a validate-only request changed quotas")
	}
	req.ValidateOnly = false
	for i, e := range p.call(req).(*kmsg.AlterClientQuotasResponse).Entries {
		want(t, fmt.Sprint("entry ", i), e.ErrorCode, map[bool]kafka.ErrorCode{false: kafka.InvalidRequest}[i < len(valid)])
	}
	b.Restart()
	p = connect(t, b)
	ann := kmsg.DescribeClientQuotasRequestComponent{EntityType: "user", Match: new("ann")}
	for got, want := range map[string]string{
		p.quotas(false):      "ip=10.0.0.1:4 user:3 user=ann:1 user=ann,client-id=app:2.5",
		p.quotas(false, ann): "user=ann:1 user=ann,client-id=app:2.5",
		p.quotas(true, ann):  "user=ann:1",
		p.quotas(false, kmsg.DescribeClientQuotasRequestComponent{EntityType: "user", MatchType: kmsg.QuotasMatchTypeDefault}): "user:3",
	} {
		if got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestProducerCannotEvadeItsQuota(t *testing.T) {
	t.Parallel()
	b := gregortest.Start(t)
	p := connect(t, b)
	id := p.createTopic("t", 1)
	setQuota(t, b, "client-id=test", "producer_byte_rate", 100)
	req := produceTo(9, "t", id, 0, batchOf(record.BatchOptions{}, strings.Repeat("x", 100_000)))
	first, second := p.send(req), p.send(req) // the client ignores the throttle time
	resp := p.receive(req, first).(*kmsg.ProduceResponse)
	if resp.Topics[0].Partitions[0].ErrorCode != 0 || resp.ThrottleMillis/100_000 != 10 {
		t.Fatalf("got %+v, want success and a throttle time of just over 1,000 seconds", resp)
	}
	p.silent()
	other := connect(t, b)
	other.topicID("t") // other requests are not affected
	third := other.send(req)
	other.silent()
	setQuota(t, b, "client-id=test", "producer_byte_rate", 0)
	if p.receive(req, second).(*kmsg.ProduceResponse).ThrottleMillis != 0 || other.receive(req, third).(*kmsg.ProduceResponse).ThrottleMillis != 0 {
		t.Error("the client is throttled without a quota")
	}
}

func TestFetchQuota(t *testing.T) {
	t.Parallel()
	b := gregortest.Start(t)
	p := connect(t, b)
	id := p.createTopic("t", 1)
	batch := batchOf(record.BatchOptions{}, strings.Repeat("x", 100_000))
	p.produce("t", 0, batch)
	p.produce("t", 0, batch)
	for i, version := range []int16{4, 17} {
		setQuota(t, b, []string{"client-id=test", "user"}[i], "consumer_byte_rate", 100) // usage is tracked per entity
		p := connect(t, b)
		resp := p.call(fetchFrom(version, "t", id, 0, 0)).(*kmsg.FetchResponse)
		if got := len(resp.Topics[0].Partitions[0].RecordBatches); got != len(batch) || resp.ThrottleMillis/100_000 != 10 {
			t.Errorf("version %d: got %d bytes and a throttle time of %d ms, want one batch and just over 1,000 seconds", version, got, resp.ThrottleMillis)
		}
		p.send(kmsg.NewPtrMetadataRequest())
		p.silent()
	}
}

func TestRequestTimeQuota(t *testing.T) {
	t.Parallel()
	b := gregortest.Start(t)
	setQuota(t, b, "client-id=test", "request_percentage", 1e-9)
	p, req := connect(t, b), &kmsg.MetadataRequest{Version: 9}
	p.call(req)
	if p.call(req).(*kmsg.MetadataResponse).ThrottleMillis == 0 {
		t.Error("the second response has no throttle time")
	}
	p.send(req)
	p.silent()
}

// TestMutationQuota runs on each of two nodes, so that one of them has to forward the requests.
func TestMutationQuota(t *testing.T) {
	t.Parallel()
	brokers := gregortest.StartCluster(t, 2).Brokers
	for i, b := range brokers {
		entity := []string{"client-id=test", "user"}[i]
		setQuota(t, b, entity, "controller_mutation_rate", 0.01)
		// The controller's node enforces the quota, and can apply it later than b. A node catches up before it describes quotas.
		if got := connect(t, brokers[1-i]).quotas(false); !strings.Contains(got, entity) {
			t.Fatalf("the other node has the quotas %q, want one for %s", got, entity)
		}
		topic := func(name string, partitions int32, replicas int16) kmsg.CreateTopicsRequestTopic {
			return kmsg.CreateTopicsRequestTopic{Topic: fmt.Sprint(name, i), NumPartitions: partitions, ReplicationFactor: replicas}
		}
		create := func(p *peer, version int16, topics ...kmsg.CreateTopicsRequestTopic) string {
			resp := p.call(&kmsg.CreateTopicsRequest{Version: version, TimeoutMillis: 10_000, Topics: topics}).(*kmsg.CreateTopicsResponse)
			text := fmt.Sprint(math.Round(float64(resp.ThrottleMillis) / 100_000)) // partitions over the quota
			for _, t := range resp.Topics {
				text += fmt.Sprint(" ", t.ErrorCode)
			}
			return text
		}
		p, old := connect(t, b), connect(t, b)
		for _, c := range [][2]string{
			{create(p, 7, topic("invalid", 500, 9)), "0 38"}, // a failed creation does not use up quota
			{create(p, 7, topic("a", 2, 1), topic("b", 1, 1)), "2 0 89"},
			{create(old, 5, topic("c", 1, 1)), "3 0"},
		} {
			if c[0] != c[1] {
				t.Errorf("node %d: got debt and errors %q, want %q", i, c[0], c[1])
			}
		}
		old.send(kmsg.NewPtrMetadataRequest())
		old.silent()
		name := fmt.Sprint("a", i)
		deleted := connect(t, b).call(&kmsg.DeleteTopicsRequest{Version: 5, TopicNames: []string{name}}).(*kmsg.DeleteTopicsResponse)
		want(t, "delete", deleted.Topics[0].ErrorCode, kafka.ThrottlingQuotaExceeded)
		grown := connect(t, b).call(&kmsg.CreatePartitionsRequest{Version: 3, Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: name, Count: 3}}})
		want(t, "add partitions", grown.(*kmsg.CreatePartitionsResponse).Topics[0].ErrorCode, kafka.ThrottlingQuotaExceeded)
	}
}

func TestConnectionQuota(t *testing.T) {
	t.Parallel()
	b := gregortest.Start(t)
	setQuota(t, b, "ip=127.0.0.1", "connection_creation_rate", 1)
	peers := make([]*peer, 30)
	for i := range peers {
		peers[i] = connect(t, b)
	}
	served := 0
	for _, p := range peers {
		_, _ = p.conn.Write(kmsg.NewRequestFormatter().AppendRequest(nil, kmsg.NewPtrApiVersionsRequest(), 1))
		if _, err := p.conn.Read(make([]byte, 1)); err == nil {
			served++
		}
	}
	if served < 2 || served == len(peers) {
		t.Errorf("the node served %d of %d connections, want at least the first two, but not all", served, len(peers))
	}
}

// The permissions of a name that occurs twice are not checked, because the controller refuses it.
func TestMutationQuotaDoesNotLetOneOfTwoEqualNamesPass(t *testing.T) {
	admin, alice := startAuthorized(t)
	limit := quotaEntry("user=alice", "controller_mutation_rate", 0.01)
	set := admin.call(&kmsg.AlterClientQuotasRequest{Entries: []kmsg.AlterClientQuotasRequestEntry{limit}})
	want(t, "AlterClientQuotas", set.(*kmsg.AlterClientQuotasResponse).Entries[0].ErrorCode, kafka.None)
	twin := kmsg.CreateTopicsRequestTopic{Topic: "t", NumPartitions: 2, ReplicationFactor: 1}
	alice.call(&kmsg.CreateTopicsRequest{Version: 7, Topics: []kmsg.CreateTopicsRequestTopic{twin, twin}})
	if !admin.topicID("t").IsZero() {
		t.Error("a user without permissions has created a topic")
	}
}
