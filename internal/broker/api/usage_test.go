package api_test

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/app/host"
	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

func TestUsageMatchesTheWire(t *testing.T) {
	h, err := host.Start(t.Context(), host.Config{FS: vfs.NewMemory(), Dir: "/data",
		Static: config.Static{"listeners": "127.0.0.1:0"}})
	check(t, err)
	defer h.Close()
	p, ledger := dial(t, h.Addresses()[0]), h.Node.API.Usage
	id, batch := p.createTopic("t", 1), batchOf(record.DefaultBatchOptions(), "value")
	byAddress, err := ledger.Begin(wire.UsageQuery{ForMs: 100, By: []wire.Dimension{wire.ByAddress}, Sort: wire.MeasureBytes,
		Only: wire.UsageKey{ClientID: "measured"}})
	check(t, err)
	byTopic, err := ledger.Begin(wire.UsageQuery{ForMs: 100, By: []wire.Dimension{wire.ByTopic}, Sort: wire.MeasureBytes})
	check(t, err)

	sent := wire.Usage{Errors: 2}
	for _, request := range []kmsg.Request{
		produceTo(9, "t", id, 0, batch), produceTo(13, "t", id, 0, batch), produceTo(9, "absent", kafka.TopicID{}, 0, batch),
		fetchFrom(11, "t", id, 0, 0), fetchFrom(16, "t", id, 0, 1), fetchFrom(16, "t", id, 0, 99), &kmsg.MetadataRequest{Version: 9},
	} {
		frame := wire.AppendRequest(nil, 1, "measured", request)
		p.write(frame)
		sent.Add(wire.Usage{Requests: 1, BytesIn: int64(len(frame)), BytesOut: int64(4 + len(p.frame()))})
	}
	p.call(&kmsg.MetadataRequest{Version: 9}) // with another client id

	if rows := ledger.End(byAddress).Rows; len(rows) != 1 || rows[0].Key.Address != "127.0.0.1" || rows[0].Usage != sent {
		t.Errorf("counted %+v, want %+v", rows, sent)
	}
	size := int64(len(batch))
	known := wire.UsageRow{Key: wire.UsageKey{Topic: "t"},
		Usage: wire.Usage{BytesIn: 2 * size, BytesOut: 3 * size, Requests: 5, Errors: 1}}
	unknown := wire.UsageRow{Key: wire.UsageKey{Topic: wire.UnknownTopics},
		Usage: wire.Usage{BytesIn: size, Requests: 1, Errors: 1}}
	if rows := ledger.End(byTopic).Rows; len(rows) != 2 || rows[0] != known || rows[1] != unknown {
		t.Errorf("counted %+v, want %+v and %+v", rows, known, unknown)
	}
}

func TestUsageHidesTopicsThatTheUserMayNotDescribe(t *testing.T) {
	admin, alice := startAuthorized(t)
	admin.createTopic("t", 1)
	setACLs(t, admin, grants{"Describe Cluster"})
	measure := func(only string) (report wire.UsageReport) {
		request := &kmsg.DescribeLogDirsRequest{Version: 4}
		wire.SetTag(&request.UnknownTags, wire.UsageTag,
			wire.UsageQuery{ForMs: 100, By: wire.Dimensions, Sort: wire.MeasureBytes, Only: wire.UsageKey{Topic: only}})
		correlation := alice.send(request)
		for range 20 {
			admin.produce("t", 0, batchOf(record.DefaultBatchOptions(), "v"))
		}
		wire.Tag(&alice.receive(request, correlation).(*kmsg.DescribeLogDirsResponse).UnknownTags, wire.UsageTag, &report)
		return report
	}
	if report := measure("t"); report.Error == "" {
		t.Errorf("got %+v", report)
	}
	var rows []wire.UsageRow
	for len(rows) == 0 { // until the connection's deadline
		rows = measure("").Rows
	}
	if rows[0].Key.Topic != wire.HiddenTopics {
		t.Errorf("got %+v", rows)
	}
}
