package main

import (
	"context"
	"encoding/hex"
	"fmt"
	"math/rand/v2"
	"net"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"github.com/gregorhq/gregor/internal/protocol/record"
)

// A burst is no attack, but a fleet of producers that returns with a backlog. The node must acknowledge every request.
const (
	burstConnections  = 1500
	burstRequestBytes = 900_000
	// Half of the requests have one batch, as librdkafka sends a backlog. The others have one for each partition, as Java does.
	burstPartitions = 60
	burstMemoryMB   = 256
	burstTimeout    = 5 * time.Minute
	// burstPause is how long a record of the well-behaved client may take. It shares the disk and the cores with the burst.
	burstPause = 2 * time.Second
	burstTopic = "backlog"
)

// bursts returns a burst for each codec, with and without TLS, one that the topic expands, and one after the limit has fallen.
// Four more have acks=0.
func bursts() (all []attack) {
	add := func(name, about string, b burst) {
		all = append(all, attack{name: name, clients: b.send, secure: b.secure, limitMB: burstMemoryMB, completes: true,
			bystanders: []newBystander{newLocalProducer},
			about:      fmt.Sprintf("%d connections that each send a request of 900 kB at once, %s", burstConnections, about)})
	}
	codecs := []record.Codec{record.Uncompressed, record.Gzip, record.Snappy, record.LZ4, record.Zstd}
	for i, name := range []string{"none", "gzip", "snappy", "lz4", "zstd"} {
		add("burst-"+name, "with compression.type="+name, burst{codec: codecs[i], stored: "producer"})
		add("burst-"+name+"-tls", "with TLS and compression.type="+name, burst{codec: codecs[i], stored: "producer", secure: true})
	}
	add("burst-expanded", "with zstd, to a topic that is uncompressed", burst{codec: record.Zstd, stored: "uncompressed"})
	add("burst-resized", "with lz4, after the memory limit has fallen from 4 GiB", burst{codec: record.LZ4, stored: "producer"})
	all[len(all)-1].startMB = 4096
	for _, stored := range []string{"producer", "gzip"} {
		name := "burst-acks0-" + stored
		about := "with acks=0, to a topic with compression.type=" + stored + ", and then half-close"
		add(name, about, burst{stored: stored, halfCloses: true})
		add(name+"-tls", "with TLS, "+about, burst{stored: stored, halfCloses: true, secure: true})
	}
	return all
}

type burst struct {
	codec  record.Codec
	stored string // the topic's compression.type
	secure bool
	// halfCloses means that the producers send with acks=0, and then close their side of the connection.
	halfCloses bool
}

func (b burst) send(ctx context.Context, t *target) error {
	connections, err := connectBurst(ctx, t)
	if err != nil {
		return err
	}
	if err := createTopic(connections[0], burstTopic, burstPartitions, "compression.type", b.stored, "max.message.bytes", "4000000"); err != nil {
		return err
	}
	requests := []*kmsg.ProduceRequest{b.request(1), b.request(burstPartitions)}
	if b.halfCloses {
		return sendAndHalfClose(ctx, t, connections, requests)
	}
	frames := [][]byte{frame(requests[0]), frame(requests[1])}
	var all errgroup.Group
	for i, c := range connections {
		all.Go(func() error {
			defer context.AfterFunc(ctx, func() { c.Close() })()
			if _, err := c.Write(frames[i%2]); err != nil {
				return fmt.Errorf("send request %d: %w", i, err)
			}
			return awaitAcknowledgement(c, requests[i%2])
		})
	}
	return all.Wait()
}

func awaitAcknowledgement(c net.Conn, request *kmsg.ProduceRequest) error {
	response, err := receive(c, request)
	if err != nil {
		return fmt.Errorf("wait for an acknowledgement: %w", err)
	}
	results := response.(*kmsg.ProduceResponse).Topics[0].Partitions
	if len(results) != len(request.Topics[0].Partitions) {
		return fmt.Errorf("%d of %d batches have a result", len(results), len(request.Topics[0].Partitions))
	}
	for _, result := range results {
		if result.ErrorCode != 0 {
			return fmt.Errorf("a batch for partition %d got error %d", result.Partition, result.ErrorCode)
		}
	}
	return nil
}

func connectBurst(ctx context.Context, t *target) ([]net.Conn, error) {
	connections := make([]net.Conn, burstConnections)
	var all errgroup.Group
	all.SetLimit(concurrentHandshakes)
	for i := range connections {
		all.Go(func() (err error) {
			connections[i], err = t.connect(ctx)
			return err
		})
	}
	return connections, all.Wait()
}

// request returns a request of about burstRequestBytes, after compression.
func (b burst) request(partitions int) *kmsg.ProduceRequest {
	request := produce(burstTopic, nil)
	request.TimeoutMillis = int32(burstTimeout.Milliseconds())
	request.Topics[0].Partitions = nil
	batch := b.batchOfSize(burstRequestBytes / partitions)
	for number := range int32(partitions) {
		partition := kmsg.NewProduceRequestTopicPartition()
		partition.Partition, partition.Records = number, batch
		request.Topics[0].Partitions = append(request.Topics[0].Partitions, partition)
	}
	return request
}

func (b burst) batchOfSize(size int) []byte {
	const sample = 50
	return b.batch(sample * size / len(b.batch(sample)))
}

// batch returns records that compress to between a half and a third.
func (b burst) batch(records int) []byte {
	options := record.DefaultBatchOptions()
	options.Codec = b.codec
	builder, random := record.NewBuilder(options), rand.NewChaCha8([32]byte{})
	for range records {
		var noise [100]byte
		_, _ = random.Read(noise[:])
		value := hex.AppendEncode([]byte(`{"kind":"reading","unit":"millivolt","source":"meter","checked":true,"samples":"`), noise[:])
		builder.Add(time.Now().UnixMilli(), nil, append(value, `"}`...))
	}
	return builder.Build()
}
