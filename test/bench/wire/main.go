// Command wire measures a Kafka broker with a minimal client that needs little CPU. The client encodes its batches
// before the measurement. It either sends pipelined produce requests, or fetches records and discards them.
//
// It prints a line of JSON with the requests, records and bytes per second, latency percentiles, and the broker's CPU
// time per GB (1e9 bytes) of record batches.
package main

import (
	"bufio"
	"context"
	"encoding/binary"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/record"
	"github.com/gregorhq/gregor/test/bench/cputime"
	"github.com/gregorhq/gregor/test/harness"
)

type options struct {
	addr       string
	topic      string
	partitions int
	conns      int
	inFlight   int
	batch      int
	record     int
	acks       int
	seconds    float64
	pid        int
	mode       string
	fetch      int
	codec      string
	json       bool
	session    bool
}

type result struct {
	Mode         string  `json:"mode"`
	Conns        int     `json:"conns"`
	InFlight     int     `json:"in_flight,omitempty"`
	BatchBytes   int     `json:"batch_bytes,omitempty"`
	RecordBytes  int     `json:"record_bytes,omitempty"`
	FetchBytes   int     `json:"fetch_bytes,omitempty"`
	Acks         int     `json:"acks,omitempty"`
	Seconds      float64 `json:"seconds"`
	Requests     int64   `json:"requests_per_s"`
	Records      int64   `json:"records_per_s,omitempty"`
	MBs          float64 `json:"mb_per_s"`
	P50          float64 `json:"p50_ms"`
	P99          float64 `json:"p99_ms"`
	P999         float64 `json:"p999_ms"`
	CPUPerGB     float64 `json:"broker_cpu_s_per_gb"`
	CPUMicrosReq float64 `json:"broker_cpu_us_per_request"`
	ClientCPU    float64 `json:"client_cpu_s_per_gb"`
}

func main() {
	var o options
	flag.StringVar(&o.addr, "addr", "127.0.0.1:9092", "connect to this `address`")
	flag.StringVar(&o.topic, "topic", "wire", "use this `topic`, creating it if necessary")
	flag.IntVar(&o.partitions, "partitions", 1, "number of partitions in the topic")
	flag.IntVar(&o.conns, "conns", 2, "number of connections")
	flag.IntVar(&o.inFlight, "inflight", 5, "produce requests in flight per connection")
	flag.IntVar(&o.batch, "batch", 16384, "bytes per record batch")
	flag.IntVar(&o.record, "record", 100, "bytes per record value")
	flag.IntVar(&o.acks, "acks", -1, "acks setting for produce requests: 1, or -1 for all")
	flag.Float64Var(&o.seconds, "seconds", 5, "measure for `n` seconds, after a warm-up one fifth as long")
	flag.IntVar(&o.pid, "pid", 0, "measure the CPU time of the process with this `id`")
	flag.StringVar(&o.mode, "mode", "produce", "produce; fetch, which reads each partition again and again; or follow, which waits at its end")
	flag.IntVar(&o.fetch, "fetch", 1<<20, "bytes per fetch")
	flag.StringVar(&o.codec, "codec", "", "send JSON that is compressed with this `codec`, and count its bytes before compression")
	flag.BoolVar(&o.json, "json", false, "send JSON instead of random bytes")
	flag.BoolVar(&o.session, "session", false, "fetch in a fetch session")
	flag.Parse()
	r, err := run(o)
	if err != nil {
		fmt.Fprintln(os.Stderr, "wire:", err)
		os.Exit(1)
	}
	_ = json.NewEncoder(os.Stdout).Encode(r)
}

func run(o options) (result, error) {
	if err := createTopic(o); err != nil {
		return result{}, err
	}
	var count, bytes, fetched atomic.Int64
	var measuring, over atomic.Bool
	latencies := make([][]int64, o.conns)
	errs := make([]error, o.conns)
	var wg sync.WaitGroup
	batches, err := makeBatches(o)
	if err != nil {
		return result{}, err
	}
	if o.mode == "produce" {
		if err := waitForLeaders(o, batches.all[0]); err != nil {
			return result{}, err
		}
	}
	conns := make([]net.Conn, o.conns)
	for i := range conns {
		c, err := connect(o)
		if err != nil {
			return result{}, err
		}
		defer c.Close()
		conns[i] = c
	}
	for i, c := range conns {
		wg.Go(func() {
			w := &worker{o: o, n: i, batches: batches, count: &count, bytes: &bytes, fetched: &fetched, measuring: &measuring, over: &over}
			if o.mode == "produce" {
				errs[i] = w.produce(c)
			} else {
				errs[i] = w.fetch(c)
			}
			latencies[i] = w.latencies
		})
	}
	time.Sleep(time.Duration(o.seconds / 5 * float64(time.Second)))
	cpu0, own0, count0, bytes0, begin := cputime.Seconds(o.pid), cputime.Seconds(os.Getpid()), count.Load(), bytes.Load(), time.Now()
	fetched0 := fetched.Load()
	measuring.Store(true)
	time.Sleep(time.Duration(o.seconds * float64(time.Second)))
	measuring.Store(false)
	fetched1 := fetched.Load()
	cpu1, own1 := cputime.Seconds(o.pid), cputime.Seconds(os.Getpid())
	count1, bytes1, elapsed := count.Load(), bytes.Load(), time.Since(begin).Seconds()
	over.Store(true)
	wg.Wait()
	for _, err := range errs {
		if err != nil {
			return result{}, err
		}
	}
	if count1 == count0 {
		return result{}, fmt.Errorf("the broker answered no request with records in %.1f s", elapsed)
	}
	all := slices.Concat(latencies...)
	slices.Sort(all)
	n, gb := float64(count1-count0), float64(bytes1-bytes0)/1e9
	r := result{Mode: o.mode, Conns: o.conns, Seconds: elapsed, Requests: int64(n / elapsed), MBs: gb * 1000 / elapsed,
		P50: percentile(all, .5), P99: percentile(all, .99), P999: percentile(all, .999), CPUPerGB: (cpu1 - cpu0) / gb,
		CPUMicrosReq: (cpu1 - cpu0) * 1e6 / n, ClientCPU: (own1 - own0) / gb}
	if o.mode == "produce" {
		r.InFlight, r.BatchBytes, r.RecordBytes, r.Acks = o.inFlight, len(batches.all[0]), o.record, o.acks
		r.Records = int64(n * float64(record.Batch(batches.all[0]).Count()) / elapsed)
	} else {
		r.FetchBytes, r.Records = o.fetch, int64(float64(fetched1-fetched0)/elapsed)
	}
	return r, nil
}

func percentile(sorted []int64, q float64) float64 {
	if len(sorted) == 0 {
		return 0
	}
	return float64(sorted[min(int(q*float64(len(sorted))), len(sorted)-1)]) / 1e6
}

func dial(o options) (net.Conn, error) { return net.Dial("tcp", o.addr) }

// connect returns a connection that the broker has accepted and answered on. Kafka's listen queue has 50 places, so if
// many clients connect at once, some wait a second for the kernel's retry, or are reset.
func connect(o options) (net.Conn, error) {
	c, err := dial(o)
	if err != nil {
		return nil, err
	}
	if _, err = c.Write(kmsg.NewRequestFormatter().AppendRequest(nil, kmsg.NewPtrApiVersionsRequest(), 1)); err == nil {
		_, err = readFrame(bufio.NewReader(c), nil)
	}
	if err != nil {
		_ = c.Close()
		return nil, err
	}
	return c, nil
}

func createTopic(o options) error {
	c, err := dial(o)
	if err != nil {
		return err
	}
	defer c.Close()
	req := kmsg.NewPtrCreateTopicsRequest()
	req.Version, req.TimeoutMillis = 4, 10000
	topic := kmsg.NewCreateTopicsRequestTopic()
	topic.Topic, topic.NumPartitions, topic.ReplicationFactor = o.topic, int32(o.partitions), 1
	req.Topics = append(req.Topics, topic)
	if _, err := c.Write(kmsg.NewRequestFormatter(kmsg.FormatterClientID("wire")).AppendRequest(nil, req, 1)); err != nil {
		return err
	}
	frame, err := readFrame(bufio.NewReader(c), nil)
	if err != nil {
		return err
	}
	resp := kmsg.NewPtrCreateTopicsResponse()
	resp.Version = 4
	if err := resp.ReadFrom(frame[4:]); err != nil {
		return err
	}
	if code := resp.Topics[0].ErrorCode; code != 0 && code != 36 { // 36: the topic exists
		return fmt.Errorf("create topic: error %d", code)
	}
	return nil
}

// waitForLeaders sends a batch to each partition that the load uses, until the partition accepts it. Kafka answers
// CreateTopics before the partitions have leaders.
func waitForLeaders(o options, batch []byte) error {
	c, err := dial(o)
	if err != nil {
		return err
	}
	defer c.Close()
	_ = c.SetDeadline(time.Now().Add(2 * time.Minute))
	r := bufio.NewReader(c)
	partition := 0
	return harness.AwaitEvery(context.Background(), 10*time.Millisecond, time.Minute, func() error {
		for ; partition < min(o.conns, o.partitions); partition++ {
			if _, err := c.Write(produceRequest(o, partition, batch)); err != nil {
				return harness.Permanent(err)
			}
			frame, err := readFrame(r, nil)
			if err != nil {
				return harness.Permanent(err)
			}
			code := produceError(o, frame)
			if code == 0 {
				continue
			}
			err = fmt.Errorf("produce to partition %d of topic %s: error %d: %w", partition, o.topic, code, kerr.ErrorForCode(code))
			if !kerr.IsRetriable(err) {
				return harness.Permanent(err)
			}
			return err
		}
		return nil
	})
}

func produceRequest(o options, partition int, batch []byte) []byte {
	req := kmsg.NewPtrProduceRequest()
	req.Version, req.Acks, req.TimeoutMillis = 7, int16(o.acks), 30000
	topic := kmsg.NewProduceRequestTopic()
	topic.Topic = o.topic
	part := kmsg.NewProduceRequestTopicPartition()
	part.Partition, part.Records = int32(partition), batch
	topic.Partitions = append(topic.Partitions, part)
	req.Topics = append(req.Topics, topic)
	return kmsg.NewRequestFormatter(kmsg.FormatterClientID("wire")).AppendRequest(nil, req, 1)
}

// withBatch appends a batch to a produce request that has none, and corrects both lengths.
func withBatch(request, batch []byte) []byte {
	binary.BigEndian.PutUint32(request, uint32(len(request)-4+len(batch)))
	binary.BigEndian.PutUint32(request[len(request)-4:], uint32(len(batch)))
	return append(request, batch...)
}

// produceError returns the error code of a produce response. It follows the correlation id, the topic count, the topic
// name, the partition count and the partition index.
func produceError(o options, frame []byte) int16 {
	return int16(binary.BigEndian.Uint16(frame[4+4+2+len(o.topic)+4+4:]))
}

func readFrame(r *bufio.Reader, into []byte) ([]byte, error) {
	var size [4]byte
	if _, err := io.ReadFull(r, size[:]); err != nil {
		return nil, err
	}
	n := int(binary.BigEndian.Uint32(size[:]))
	if cap(into) < n {
		into = make([]byte, n)
	}
	into = into[:n]
	_, err := io.ReadFull(r, into)
	return into, err
}

type worker struct {
	o               options
	n               int
	batches         *batches
	count, bytes    *atomic.Int64
	fetched         *atomic.Int64 // records
	measuring, over *atomic.Bool
	latencies       []int64
}

// produce sends pipelined requests on one connection.
func (w *worker) produce(c net.Conn) error {
	frame := produceRequest(w.o, w.n%w.o.partitions, []byte{})
	head := len(frame)
	var began [4096]atomic.Int64
	window := make(chan struct{}, w.o.inFlight)
	failed := make(chan error, 1)
	go func() {
		failed <- w.readResponses(c, &began, window)
	}()
	for i := 0; !w.over.Load(); i++ {
		select {
		case window <- struct{}{}:
		case err := <-failed:
			return err
		}
		frame = withBatch(frame[:head], w.batches.next())
		began[i%len(began)].Store(time.Now().UnixNano())
		if _, err := c.Write(frame); err != nil {
			return err
		}
	}
	// Wait for the remaining responses.
	for range w.o.inFlight {
		select {
		case window <- struct{}{}:
		case err := <-failed:
			return err
		}
	}
	return nil
}

func (w *worker) readResponses(c net.Conn, began *[4096]atomic.Int64, window chan struct{}) error {
	r := bufio.NewReaderSize(c, 64<<10)
	var frame []byte
	for i := 0; ; i++ {
		var err error
		if frame, err = readFrame(r, frame); err != nil {
			if w.over.Load() {
				return nil
			}
			return err
		}
		if code := produceError(w.o, frame); code != 0 {
			return fmt.Errorf("produce: error %d", code)
		}
		w.count.Add(1)
		w.bytes.Add(int64(w.batches.size))
		if w.measuring.Load() {
			w.latencies = append(w.latencies, time.Now().UnixNano()-began[i%len(began)].Load())
		}
		<-window
	}
}

// fetch reads a partition from start to end. Unless it follows the partition, it then starts again.
func (w *worker) fetch(c net.Conn) error {
	r := bufio.NewReaderSize(c, 256<<10)
	req := kmsg.NewPtrFetchRequest()
	req.Version, req.MaxWaitMillis, req.MinBytes, req.MaxBytes, req.ReplicaID = 4, 100, 1, int32(w.o.fetch), -1
	topic := kmsg.NewFetchRequestTopic()
	topic.Topic = w.o.topic
	part := kmsg.NewFetchRequestTopicPartition()
	part.Partition, part.PartitionMaxBytes = int32(w.n%w.o.partitions), int32(w.o.fetch)
	topic.Partitions = append(topic.Partitions, part)
	req.Topics = append(req.Topics, topic)
	format := kmsg.NewRequestFormatter(kmsg.FormatterClientID("wire"))
	var out []byte
	if w.o.session {
		req.Version, req.SessionEpoch = 7, 0
	}
	heads := newHeadReader(w.o)
	for offset := int64(0); !w.over.Load(); {
		req.Topics[0].Partitions[0].FetchOffset = offset
		out = format.AppendRequest(out[:0], req, 1)
		began := time.Now()
		if _, err := c.Write(out); err != nil {
			return err
		}
		head, err := heads.read(r)
		if err != nil {
			return err
		}
		req.SessionID = head.session
		req.SessionEpoch++
		next, err := discard(r, head.records)
		if err != nil {
			return err
		}
		if next >= 0 {
			w.fetched.Add(next - offset)
			offset = next
		}
		atEnd := next < 0 || offset >= head.watermark // a fetch from there would wait
		if atEnd && w.o.mode != "follow" {
			offset = 0
		}
		if next < 0 {
			continue
		}
		w.count.Add(1)
		w.bytes.Add(int64(head.records))
		if w.measuring.Load() {
			w.latencies = append(w.latencies, time.Since(began).Nanoseconds())
		}
	}
	return nil
}

// discard skips record batches and returns the offset after the last complete one, or -1 if there is none.
func discard(r *bufio.Reader, size int) (next int64, err error) {
	next = -1
	for size > 0 {
		head, err := r.Peek(min(size, record.HeaderSize))
		if err != nil {
			return -1, err
		}
		if len(head) < record.HeaderSize {
			_, err = r.Discard(size)
			return next, err
		}
		b := record.Batch(head)
		n := int(b.Size())
		if n <= size {
			next = b.LastOffset() + 1
		}
		if _, err := r.Discard(min(n, size)); err != nil {
			return -1, err
		}
		size -= min(n, size)
	}
	return next, nil
}
