//go:build integration

// Package quotas measures how closely the gregor binary enforces client quotas, and how well quotas protect other
// clients. "make bench-quotas" runs it.
package quotas

import (
	"encoding/binary"
	"flag"
	"fmt"
	"io"
	"math"
	"net"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
	"github.com/gregorhq/gregor/internal/protocol/record"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/test/bench/targets"
)

var (
	gregor    = flag.String("gregor", "../../../bin/gregor", "path of the gregor binary")
	results   = flag.String("results", "../reports", "directory for the report")
	duration  = flag.Duration("duration", time.Minute, "how long the clients exceed their quotas")
	tolerance = flag.Float64("tolerance", 5, "percentage by which a rate may differ from its quota; short runs need more")
)

// greedy is a client that ignores throttle times, and sends its next request as soon as it has a response.
type greedy struct {
	what, entity, flag string
	limit              float64
	connections        int
	reconnects         bool // opens a new connection for each request
	// burst is how much unused quota the client can accumulate. It is set only if that exceeds one second's quota, and
	// it is subtracted from the measured usage.
	burst float64
	// use sends one request, and returns how much of the quota the request used.
	use func(c *client) (float64, error)
}

var clients = []greedy{
	{what: "produce, 8 connections", entity: "client-id=writer", flag: "produce", limit: 2e6, connections: 8, use: produce},
	{what: "produce, a new connection for each request", entity: "client-id=reconnector", flag: "produce", limit: 1e6, connections: 1, reconnects: true, use: produce},
	{what: "consume, 2 connections", entity: "client-id=reader", flag: "consume", limit: 2e6, connections: 2, use: fetch},
	{what: "processing time, in percent", entity: "client-id=worker", flag: "cpu", limit: 40, connections: 1,
		use: recompress},
	{what: "create partitions", entity: "client-id=creator", flag: "partitions", limit: 1, connections: 1, burst: 11, use: createTopic},
	{what: "connect", entity: "ip=127.0.0.2", flag: "connections", limit: 20, connections: 4, reconnects: true, use: greet},
}

func TestQuotas(t *testing.T) {
	address := connecttest.StartNode(t, *gregor).Address
	run := func(args ...string) string {
		out, err := exec.Command(*gregor, args...).CombinedOutput()
		if err != nil {
			t.Fatalf("%v: %v\n%s", args, err, out)
		}
		return string(out)
	}
	run("topic", "create", "noisy", "quiet", "-b", address)
	run("topic", "create", "gzipped", "-c", "compression.type=gzip", "-c", "message.timestamp.type=LogAppendTime",
		"-b", address)
	for _, g := range clients {
		run("quota", "set", g.entity, "--"+g.flag, strconv.FormatFloat(g.limit, 'f', -1, 64), "-b", address)
	}
	report := fmt.Sprintf("# Client quotas\n\nGregor %s. All clients run at once for %v, and ignore throttle times.\n\n"+
		"| client | quota per second | measured | difference |\n|--|--|--|--|\n", strings.Fields(run("version"))[1], *duration)
	rates := make([]float64, len(clients))
	var all sync.WaitGroup
	for i, g := range clients {
		all.Go(func() { rates[i] = g.run(address, *duration) })
	}
	all.Wait()
	for i, g := range clients {
		report += fmt.Sprintf("| %s | %.0f | %.2f | %+.1f%% |\n", g.what, g.limit, rates[i], 100*(rates[i]/g.limit-1))
		if math.Abs(rates[i]/g.limit-1) > *tolerance/100 {
			t.Errorf("%s: the rate is not within %g%% of the quota", g.what, *tolerance)
		}
	}

	// Measure alternately with and without the greedy clients, because the disk's latency changes over time.
	var alone, beside []float64
	for range 6 {
		alone = append(alone, quietLatencies(t, address, *duration/12)...)
		for _, g := range []greedy{clients[0], clients[2]} {
			all.Go(func() { g.run(address, *duration/12) })
		}
		beside = append(beside, quietLatencies(t, address, *duration/12)...)
		all.Wait()
	}
	report += fmt.Sprintf("\nA quiet producer has a p99 of %.2f ms alone, and %.2f ms beside the first producer and the consumer (%.2f×).\n",
		p99(alone), p99(beside), p99(beside)/p99(alone))
	fmt.Print(report)
	if err := targets.Save(*results, "quotas", report); err != nil {
		t.Fatal(err)
	}
}

// run returns how much of its quota the client has used per second.
func (g greedy) run(address string, d time.Duration) float64 {
	kind, name, _ := strings.Cut(g.entity, "=")
	var dialer net.Dialer
	if kind == "ip" {
		dialer.LocalAddr = &net.TCPAddr{IP: net.ParseIP(name)}
	}
	end, used := time.Now().Add(d), make([]float64, g.connections)
	var all sync.WaitGroup
	for i := range used {
		all.Go(func() {
			for time.Now().Before(end) {
				conn, err := dialer.Dial("tcp", address)
				if err != nil {
					continue
				}
				_ = conn.SetDeadline(end)
				c := &client{conn, name}
				for amount, first := 0.0, true; err == nil && (first || !g.reconnects); first = false {
					if amount, err = g.use(c); err == nil {
						used[i] += amount
					}
				}
				conn.Close()
			}
		})
	}
	all.Wait()
	total := -g.burst
	for _, amount := range used {
		total += amount
	}
	return total / d.Seconds()
}

// quietLatencies writes 200 small records per second, and returns their latencies in milliseconds.
func quietLatencies(t *testing.T, address string, d time.Duration) (latencies []float64) {
	conn, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	c, request := &client{conn, "quiet"}, produceRequest("quiet", 100)
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(5 * time.Millisecond) {
		began := time.Now()
		if _, _, err := c.call(request); err != nil {
			t.Fatal(err)
		}
		latencies = append(latencies, time.Since(began).Seconds()*1000)
	}
	return latencies
}

func p99(values []float64) float64 { return slices.Sorted(slices.Values(values))[len(values)*99/100] }

type client struct {
	conn net.Conn
	id   string
}

// call returns the response, and the total size of request and response.
func (c *client) call(request kmsg.Request) (kmsg.Response, float64, error) {
	sent, err := c.conn.Write(wire.AppendRequest(nil, 1, c.id, request))
	var size uint32
	if err == nil {
		err = binary.Read(c.conn, binary.BigEndian, &size)
	}
	if err != nil {
		return nil, 0, err
	}
	frame, response := make([]byte, size), request.ResponseKind()
	if _, err := io.ReadFull(c.conn, frame); err != nil {
		return nil, 0, err
	}
	return response, float64(sent + len(frame)), wire.ReadResponse(frame, 1, response)
}

func produceRequest(topic string, size int) kmsg.Request {
	b := record.NewBuilder(record.BatchOptions{})
	b.Add(time.Now().UnixMilli(), nil, make([]byte, size))
	return &kmsg.ProduceRequest{Version: 9, Acks: -1, TimeoutMillis: 10_000,
		Topics: []kmsg.ProduceRequestTopic{{Topic: topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: b.Build()}}}}}
}

func produce(c *client) (float64, error) {
	_, size, err := c.call(produceRequest("noisy", 64<<10))
	return size, err
}

// costlyRequest has a small batch that takes the node tens of milliseconds to compress with another codec.
var costlyRequest = sync.OnceValue(func() kmsg.Request {
	options := record.DefaultBatchOptions()
	options.Codec = record.Zstd
	b := record.NewBuilder(options)
	b.Add(time.Now().UnixMilli(), nil, make([]byte, 30<<20))
	return &kmsg.ProduceRequest{Version: 9, Acks: 1, TimeoutMillis: 10_000, Topics: []kmsg.ProduceRequestTopic{{
		Topic: "gzipped", Partitions: []kmsg.ProduceRequestTopicPartition{{Records: b.Build()}}}}}
})

// recompress sends costlyRequest and measures its processing time, without relying on the node's own accounting. The
// log append time in the response says when the node began to handle the request.
func recompress(c *client) (percentSeconds float64, err error) {
	response, _, err := c.call(costlyRequest())
	if err != nil {
		return 0, err
	}
	p := response.(*kmsg.ProduceResponse).Topics[0].Partitions[0]
	if p.ErrorCode != 0 {
		return 0, fmt.Errorf("produce: error %d", p.ErrorCode)
	}
	const rounding = time.Millisecond / 2 // the timestamp is rounded down
	return 100 * (time.Since(time.UnixMilli(p.LogAppendTime)) - rounding).Seconds(), nil
}

func fetch(c *client) (float64, error) {
	request, partition := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopicPartition()
	partition.PartitionMaxBytes = 256 << 10
	request.Version, request.MinBytes, request.MaxWaitMillis = 11, 1, 100
	request.Topics = []kmsg.FetchRequestTopic{{Topic: "noisy", Partitions: []kmsg.FetchRequestTopicPartition{partition}}}
	_, size, err := c.call(request)
	return size, err
}

func createTopic(c *client) (float64, error) {
	response, _, err := c.call(&kmsg.CreateTopicsRequest{Version: 7, TimeoutMillis: 10_000,
		Topics: []kmsg.CreateTopicsRequestTopic{{Topic: fmt.Sprint("t", time.Now().UnixNano()), NumPartitions: 1, ReplicationFactor: 1}}})
	if err != nil || response.(*kmsg.CreateTopicsResponse).Topics[0].ErrorCode != 0 {
		return 0, err
	}
	return 1, nil
}

func greet(c *client) (float64, error) {
	_, _, err := c.call(kmsg.NewPtrApiVersionsRequest())
	return 1, err
}
