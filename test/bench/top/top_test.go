// Package top_test measures what counting the traffic of clients costs.
//
// A node does not count the requests that have the client id of nodes. So two connections send the same requests in short
// turns, one of them with that id, and the benchmark compares the CPU time of each pair of turns. The median is steady even on
// a busy machine. The time includes that of the client, which only writes prepared bytes and discards the responses.
package top_test

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/app/host"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/record"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/test/bench/cputime"
)

const (
	inFlight      = 5 // the default of the Java producer
	burstsPerTurn = 4
)

func BenchmarkCounting(b *testing.B) {
	for _, api := range []kmsg.Key{kmsg.Produce, kmsg.Fetch} {
		for _, records := range []int{1, 150} {
			for _, by := range []wire.Dimension{wire.ByClientID, wire.ByTopic} {
				b.Run(fmt.Sprintf("%s/records=%d/by=%s", api.Name(), records, by), func(b *testing.B) { compare(b, api, records, by) })
			}
		}
	}
}

func compare(b *testing.B, api kmsg.Key, records int, by wire.Dimension) {
	h, err := host.Start(b.Context(), host.Config{Dir: b.TempDir(), Static: config.Static{"listeners": "127.0.0.1:0"}})
	check(b, err)
	defer h.Close()
	topics := []kmsg.CreateTopicsRequestTopic{{Topic: "t", NumPartitions: 1, ReplicationFactor: 1}}
	connect(b, h, "setup", &kmsg.CreateTopicsRequest{Version: 4, TimeoutMillis: 30_000, Topics: topics})()
	request := produce(records, 1)
	if api == kmsg.Fetch {
		connect(b, h, "setup", produce(records, -1))()
		request = fetch()
	}
	measurement, err := h.Node.API.Usage.Begin(wire.UsageQuery{ForMs: 1000, By: []wire.Dimension{by}, Sort: wire.MeasureBytes})
	check(b, err)
	plain := connect(b, h, wire.NodeClientID, request)
	counted := connect(b, h, strings.ToUpper(wire.NodeClientID), request)
	var base, extra []float64
	for b.Loop() {
		var with, without float64
		if len(base)%2 == 0 {
			with, without = counted(), plain()
		} else {
			without, with = plain(), counted()
		}
		base, extra = append(base, without), append(extra, with-without)
	}
	rows := h.Node.API.Usage.End(measurement).Rows
	if len(rows) != 1 || rows[0].Usage.Errors > 0 || rows[0].Usage.Requests != int64(len(base)*inFlight*burstsPerTurn) {
		b.Fatalf("counted %+v", rows)
	}
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(median(base), "cpu-ns/request")
	b.ReportMetric(median(extra), "extra-ns/request")
	b.ReportMetric(100*median(extra)/median(base), "extra-%")
}

// connect returns a function that takes one turn, and returns the CPU time per request in nanoseconds.
func connect(b *testing.B, h *host.Host, clientID string, request kmsg.Request) func() float64 {
	conn, err := net.Dial("tcp", h.Addresses()[0].String())
	check(b, err)
	b.Cleanup(func() { _ = conn.Close() })
	burst := bytes.Repeat(wire.AppendRequest(nil, 1, clientID, request), inFlight)
	responses, pid := bufio.NewReaderSize(conn, 1<<17), os.Getpid()
	return func() float64 {
		began := cputime.Seconds(pid)
		for range burstsPerTurn {
			_, err := conn.Write(burst)
			check(b, err)
			for range inFlight {
				size, err := responses.Peek(4)
				check(b, err)
				_, err = responses.Discard(4 + int(binary.BigEndian.Uint32(size)))
				check(b, err)
			}
		}
		return (cputime.Seconds(pid) - began) * 1e9 / (inFlight * burstsPerTurn)
	}
}

func produce(records int, acks int16) kmsg.Request {
	batch := record.NewBuilder(record.DefaultBatchOptions())
	for range records {
		batch.Add(time.Now().UnixMilli(), nil, make([]byte, 100))
	}
	topic := kmsg.ProduceRequestTopic{Topic: "t", Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batch.Build()}}}
	return &kmsg.ProduceRequest{Version: 9, Acks: acks, TimeoutMillis: 30_000, Topics: []kmsg.ProduceRequestTopic{topic}}
}

// fetch returns a request for the first batch.
func fetch() kmsg.Request {
	request, partition := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopicPartition()
	request.Version, partition.PartitionMaxBytes = 12, 1
	request.Topics = []kmsg.FetchRequestTopic{{Topic: "t", Partitions: []kmsg.FetchRequestTopicPartition{partition}}}
	return request
}

func median(values []float64) float64 { return slices.Sorted(slices.Values(values))[len(values)/2] }

func check(b *testing.B, err error) {
	if err != nil {
		b.Helper()
		b.Fatal(err)
	}
}
