package main

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"net/http"
	"path"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/record"
)

// attack is one way to disrupt a node, either with client requests or with a fault.
type attack struct {
	name, about string
	// clients sends requests as malicious or broken clients would, until ctx is done. It runs in a separate process.
	clients func(ctx context.Context, t *target) error
	// fault disrupts the node's process or host. High latencies during a fault are not a failure.
	fault   func(ctx context.Context, n *node) error
	files   int  // the node's open file limit; 0 for the default
	diskMB  int  // size of a dedicated disk for the node's data; 0 to use the host's disk
	jumps   bool // the attack may make the node's clock jump
	secure  bool // the node uses TLS, and clients authenticate
	twoDirs bool // the node has a second log directory
	limitMB int  // the node's memory limit; 0 for that of the flag
	startMB int  // the limit with which the node starts, if that is another
	// completes means that clients does a fixed job, which must succeed. The well-behaved client may get slower meanwhile, but none
	// of its records may take longer than burstPause.
	completes bool
	// bystanders are further well-behaved clients, which run during the attack.
	bystanders []newBystander
	// crowds is set for a cell of the matrix. Its node has a network of its own, and a follower.
	crowds []crowd
}

func (a *attack) matches(pattern string) bool {
	matches, _ := path.Match(pattern, a.name) // an invalid pattern matches nothing
	return matches
}

func (a *attack) isCell() bool { return len(a.crowds) > 0 }

func (a *attack) memoryMB() int {
	if a.isCell() {
		return *crowdMemoryMB
	}
	return cmp.Or(a.limitMB, *limitMB)
}

// duration returns how long the attack's clients may run.
func (a *attack) duration() time.Duration {
	if a.completes {
		return burstTimeout
	}
	return *duration
}

func (a *attack) start(ctx context.Context, n *node) error {
	if a.fault != nil {
		return a.fault(ctx, n)
	}
	return startChild(ctx, a, n)
}

var attacks = slices.Concat([]attack{
	{name: "metadata-repeated", about: "Metadata requests that name one topic 200,000 times", clients: repeatedMetadata},
	{name: "configs-repeated", about: "DescribeConfigs requests that name one topic 100,000 times", clients: repeatedConfigs},
	{name: "fetch-repeated", about: "long-polling Fetch requests that name one partition 300,000 times",
		clients: repeatedFetch},
	{name: "unknown-partitions", about: "ListOffsets requests for a million partitions", clients: unknownPartitions},
	{name: "large-bomb", about: "a batch of less than 100 KB that decompresses to 768 MB", clients: largeBomb},
	{name: "many-bombs", about: "60 connections with small batches that decompress to 28 MB", clients: manyBombs},
	{name: "corrupt-batches", about: "randomly corrupted batches, with every codec", clients: corruptBatches},
	{name: "member-ids", about: "JoinGroup requests with client ids of 1 KB, each for a new member id", clients: pendingMembers},
	{name: "groups", about: "as many new groups as possible, each with a committed offset and 4,000 bytes of metadata", clients: manyGroups},
	{name: "invalid-names", about: "group ids with invalid UTF-8; /metrics must still work", clients: invalidNames},
	{name: "consumer-members", about: "as many members as possible in one group of the consumer protocol", clients: consumerMembers},
	{name: "share-groups", about: "new share groups that each read 500 partitions and split their records into single offsets", clients: shareGroups},
	{name: "delayed-records", about: "12 million delayed records that become due in random order",
		clients: delayedRecords},
	{name: "unread-expiring",
		about:   "clients that fetch expiring records, which the node has to copy, and never read them",
		clients: unreadExpiring},
	{name: "share-sessions", about: "share sessions with 20,000 unknown partitions each", clients: shareSessions},
	{name: "share-members", about: "share group members that subscribe to 4,000 topics", clients: shareMembers},
	{name: "share-acknowledgements", about: "a million acknowledgements in a request", clients: shareAcknowledgements},
	{name: "share-offsets", about: "requests for offsets that repeat each partition", clients: shareOffsets},
	{name: "share-state", about: "share coordinator requests that repeat a large state", clients: shareState},
	{name: "many-letters", about: "batches of tiny records that fail schema validation", clients: manyLetters},
	{name: "letter-bombs", about: "an invalid record in a batch with 28 MB of data or 10 million headers",
		clients: letterBombs},
	{name: "moving-replicas", about: "500 replicas that move back and forth between two log directories",
		clients: movingReplicas, twoDirs: true},
	{name: "log-dirs", about: "DescribeLogDirs requests for 120,000 topics", clients: describedLogs, twoDirs: true},
	{name: "config-resources", about: "requests that list each subscription a million times", clients: listedResources},
	{name: "streams-descriptions", about: "topology descriptions with 140,000 nodes", clients: streamsDescriptions},
	{name: "streams-topologies", about: "new streams groups with 50,000 tasks or 1,000 internal topics each", clients: streamsTopologies},
	{name: "streams-members", about: "as many members as possible in a streams group with 50,000 tasks", clients: streamsMembers},
	{name: "telemetry", about: "pushes of 1 MiB of client metrics with a new instance id each time",
		clients: pushTelemetry},
	{name: "consumer-patterns", about: "new groups that subscribe with expensive regular expressions", clients: consumerPatterns},
	{name: "transactional-ids", about: "as many long transactional ids as possible, and requests that list them", clients: transactionalIDs},
	{name: "open-transactions", about: "transactions with 500 partitions that never end, and requests that describe them", clients: openTransactions},
	{name: "markers", about: "transactions with 500 partitions that end immediately", clients: manyMarkers},
	{name: "unverified-batches", about: "100 producers that send large batches outside their transactions", clients: unverifiedBatches},
	{name: "transactional-offsets", about: "transactions that commit 500 offsets with metadata, and never end", clients: transactionalOffsets},
	{name: "throttled-clients", about: "1,000 producers that exceed a default quota, some with a new 30 KB client id in each request", clients: throttledClients},
	{name: "quotas", about: "quotas for as many users as possible, and requests that list them", clients: manyQuotas},
	{name: "stalled-clients", about: "300 connections that never read their responses", clients: stalledClients},
	{name: "slow-senders", about: "400 connections that announce large requests and send a byte a second", clients: slowSenders},
	{name: "half-readers", about: "100 consumers that stop in the middle of a large response", clients: halfReaders},
	{name: "connections", about: "5,000 connections that open and close", clients: manyConnections},
	{name: "fetch-sessions", about: "fetch sessions with many partitions", clients: fetchSessions},
	{name: "new-topics", about: "Metadata requests that create topics by the thousand", clients: newTopics},
	{name: "refused-names", about: "Metadata requests for topics that cannot be created, with ever new names", clients: refusedNames},
	{name: "false-retries", about: "producers that send other records with the same sequence number", clients: falseRetries},
	{name: "few-files", about: "topics with 500 partitions, while the node may open only 256 files", clients: manyPartitions, files: 256},
	{name: "http", about: "endless headers in requests to the HTTP server", clients: hostileHTTP},
	{name: "first-requests", about: "requests for every API before authenticating", clients: firstRequests,
		secure: true},
	{name: "slow-logins", about: "2,000 clients that send a byte a second before authenticating",
		clients: slowLogins, secure: true},
	{name: "half-handshakes", about: "15,000 clients that begin a TLS handshake", clients: halfHandshakes, secure: true},
	{name: "logins", about: "10,000 clients that log in at once, half of them with a wrong password", clients: manyLogins, secure: true},
	{name: "large-tokens", about: "500 clients that log in with large tokens", clients: largeTokens, secure: true},
	{name: "refused", about: "requests that the user has no permission for", clients: refusedRequests, secure: true},
	{name: "long-names", about: "requests for topics with long names, in a cluster with a thousand ACLs", clients: longNames, secure: true},
	{name: "stopped", about: "the process is stopped for 30 seconds", fault: stopProcess},
	{name: "killed", about: "the process is killed while creating 1,000 topics, then restarted",
		fault: killWhileCreating},
	{name: "clock", about: "the clock is an hour fast for a while, and then an hour slow", fault: jumpClock, jumps: true},
	{name: "full-disk", about: "the disk is full for 5 seconds", fault: fillDisk, diskMB: 200},
}, bursts(), largeMessages(), matrix())

func repeat(t *target, ctx context.Context, connections int, request kmsg.Request) error {
	encoded := frame(request)
	return t.each(ctx, connections, func(c net.Conn) error {
		for {
			if _, err := c.Write(encoded); err != nil {
				return err
			}
			if _, err := receive(c, request); err != nil {
				return err
			}
		}
	})
}

// mostNumbers is the approximate number of partitions that fit into the largest request that the node accepts.
const mostNumbers = 250_000

// cycle sends the requests in turn on each connection. It fails if the node has answered none of them.
func cycle(ctx context.Context, t *target, connections int, requests ...kmsg.Request) error {
	var frames [][]byte
	for _, request := range requests {
		frames = append(frames, frame(request))
	}
	var first atomic.Int64 // the connections start with different requests
	return insist(ctx, t, connections, func(c net.Conn, result func(int16)) error {
		for i := int(first.Add(1)); ; i++ {
			if _, err := c.Write(frames[i%len(frames)]); err != nil {
				return err
			}
			if _, err := receive(c, requests[i%len(frames)]); err != nil {
				return err
			}
			result(0)
		}
	})
}

func repeatedMetadata(ctx context.Context, t *target) error {
	request := kmsg.NewPtrMetadataRequest()
	request.Version = 9
	name := topic
	for range 200_000 {
		request.Topics = append(request.Topics, kmsg.MetadataRequestTopic{Topic: &name})
	}
	return repeat(t, ctx, 20, request)
}

func repeatedConfigs(ctx context.Context, t *target) error {
	request := kmsg.NewPtrDescribeConfigsRequest()
	request.Version, request.IncludeDocumentation, request.IncludeSynonyms = 4, true, true
	for range 100_000 {
		request.Resources = append(request.Resources, kmsg.DescribeConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: topic})
	}
	return repeat(t, ctx, 10, request)
}

func repeatedFetch(ctx context.Context, t *target) error {
	request := kmsg.NewPtrFetchRequest()
	request.Version, request.MaxWaitMillis, request.MinBytes, request.MaxBytes, request.SessionEpoch = 12, 500, 1<<30, 1<<30, -1
	wanted := kmsg.NewFetchRequestTopic()
	wanted.Topic = topic
	for range 300_000 {
		partition := kmsg.NewFetchRequestTopicPartition()
		partition.PartitionMaxBytes = 1 << 20
		wanted.Partitions = append(wanted.Partitions, partition)
	}
	request.Topics = append(request.Topics, wanted)
	return repeat(t, ctx, 10, request)
}

func unknownPartitions(ctx context.Context, t *target) error {
	request := kmsg.NewPtrListOffsetsRequest()
	request.Version = 6
	wanted := kmsg.NewListOffsetsRequestTopic()
	wanted.Topic = topic
	for i := range int32(1_000_000) {
		partition := kmsg.NewListOffsetsRequestTopicPartition()
		partition.Partition, partition.Timestamp = i, -1
		wanted.Partitions = append(wanted.Partitions, partition)
	}
	request.Topics = append(request.Topics, wanted)
	return repeat(t, ctx, 10, request)
}

// bomb returns a batch with one record whose value has the given size. The value is all zeros, so that it compresses
// well.
func bomb(codec record.Codec, size int) []byte {
	options := record.DefaultBatchOptions()
	options.Codec = codec
	b := record.NewBuilder(options)
	b.Add(time.Now().UnixMilli(), nil, make([]byte, size))
	return b.Build()
}

func produce(name string, batch []byte) *kmsg.ProduceRequest {
	request := kmsg.NewPtrProduceRequest()
	request.Version, request.Acks, request.TimeoutMillis = 9, -1, 10_000
	wanted := kmsg.NewProduceRequestTopic()
	wanted.Topic = name
	partition := kmsg.NewProduceRequestTopicPartition()
	partition.Records = batch
	wanted.Partitions = append(wanted.Partitions, partition)
	request.Topics = append(request.Topics, wanted)
	return request
}

// largeBomb sends its batch to a topic that uses a different codec, so that the broker has to decompress it.
func largeBomb(ctx context.Context, t *target) error {
	if err := t.createTopic(ctx, "bombs", 1, "max.message.bytes", "2147483647", "compression.type", "gzip"); err != nil {
		return err
	}
	return repeat(t, ctx, 4, produce("bombs", bomb(record.Zstd, 768<<20)))
}

func manyBombs(ctx context.Context, t *target) error {
	if err := t.createTopic(ctx, "bombs", 1, "compression.type", "lz4"); err != nil {
		return err
	}
	return repeat(t, ctx, 60, produce("bombs", bomb(record.Zstd, 28<<20)))
}

func corruptBatches(ctx context.Context, t *target) error {
	if err := t.createTopic(ctx, "corrupt", 1, "compression.type", "uncompressed"); err != nil {
		return err
	}
	codecs := []record.Codec{record.Uncompressed, record.Gzip, record.Snappy, record.LZ4, record.Zstd}
	return t.each(ctx, 8, func(c net.Conn) error {
		for seed := uint32(time.Now().UnixNano()); ; {
			batch := bomb(codecs[seed%uint32(len(codecs))], 100_000)
			for range 3 {
				seed = seed*1664525 + 1013904223
				batch[int(seed>>8)%len(batch)] ^= byte(1 << (seed % 8))
			}
			// Fix the checksum, so that the broker has to parse the corrupt records.
			record.Batch(batch).UpdateCRC()
			if _, err := call(c, produce("corrupt", batch)); err != nil {
				return err
			}
		}
	})
}

func join(group string) *kmsg.JoinGroupRequest {
	request := kmsg.NewPtrJoinGroupRequest()
	request.Version, request.Group, request.SessionTimeoutMillis, request.RebalanceTimeoutMillis = 5, group, 1_800_000, 60_000
	request.ProtocolType = "consumer"
	request.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "range"}}
	return request
}

func pendingMembers(ctx context.Context, t *target) error {
	if err := awaitCoordinator(ctx, t, groupCoordinator); err != nil {
		return err
	}
	request := join("pending")
	encoded := kmsg.NewRequestFormatter(kmsg.FormatterClientID(strings.Repeat("x", 1000))).AppendRequest(nil, request, correlation)
	return t.each(ctx, 10, func(c net.Conn) error {
		for {
			if _, err := c.Write(encoded); err != nil {
				return err
			}
			if _, err := receive(c, request); err != nil {
				return err
			}
		}
	})
}

// The kinds of coordinators in a FindCoordinator request.
const (
	groupCoordinator       = 0
	transactionCoordinator = 1
)

// awaitCoordinator waits until the node has a coordinator of the given kind. That takes a moment, because the first
// request creates the coordinator's internal topic.
func awaitCoordinator(ctx context.Context, t *target, kind int8) error {
	c, err := t.dial(ctx)
	if err != nil {
		return err
	}
	defer c.Close()
	for {
		request := kmsg.NewPtrFindCoordinatorRequest()
		request.Version, request.CoordinatorKey, request.CoordinatorType = 1, "any", kind
		response, err := call(c, request)
		if err != nil || response.(*kmsg.FindCoordinatorResponse).ErrorCode == 0 {
			return err
		}
		time.Sleep(10 * time.Millisecond)
	}
}

func manyGroups(ctx context.Context, t *target) error {
	if err := awaitCoordinator(ctx, t, groupCoordinator); err != nil {
		return err
	}
	metadata := strings.Repeat("m", 4000)
	return t.each(ctx, 10, func(c net.Conn) error {
		for i := 0; ; i++ {
			request := kmsg.NewPtrOffsetCommitRequest()
			request.Version, request.Group, request.Generation = 7, fmt.Sprintf("%s-%d", c.LocalAddr(), i), -1
			wanted := kmsg.NewOffsetCommitRequestTopic()
			wanted.Topic = topic
			partition := kmsg.NewOffsetCommitRequestTopicPartition()
			partition.Offset, partition.Metadata = 1, &metadata
			wanted.Partitions = append(wanted.Partitions, partition)
			request.Topics = append(request.Topics, wanted)
			if _, err := call(c, request); err != nil {
				return err
			}
		}
	})
}

func invalidNames(ctx context.Context, t *target) error {
	if err := awaitCoordinator(ctx, t, groupCoordinator); err != nil {
		return err
	}
	c, err := t.dial(ctx)
	if err != nil {
		return err
	}
	defer c.Close()
	request := kmsg.NewPtrOffsetCommitRequest()
	request.Version, request.Group, request.Generation = 7, "bad\xff\xfename", -1
	wanted := kmsg.NewOffsetCommitRequestTopic()
	wanted.Topic, wanted.Partitions = topic, []kmsg.OffsetCommitRequestTopicPartition{kmsg.NewOffsetCommitRequestTopicPartition()}
	request.Topics = append(request.Topics, wanted)
	_, _ = call(c, request)
	response, err := http.Get("http://" + t.http + "/metrics")
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		text, _ := io.ReadAll(io.LimitReader(response.Body, 200))
		return fmt.Errorf("GET /metrics: status %d: %s", response.StatusCode, text)
	}
	return nil
}

func stalledClients(ctx context.Context, t *target) error {
	if err := t.createTopic(ctx, "wide", 2000); err != nil {
		return err
	}
	request := kmsg.NewPtrMetadataRequest()
	request.Version = 9
	encoded := bytes.Repeat(frame(request), 100)
	return t.once(ctx, 300, func(c net.Conn) error {
		_, err := c.Write(encoded)
		return err
	})
}

func slowSenders(ctx context.Context, t *target) error {
	return t.each(ctx, 400, func(c net.Conn) error {
		start := binary.BigEndian.AppendUint32(nil, 90<<20)
		if _, err := c.Write(append(start, make([]byte, 300<<10)...)); err != nil {
			return err
		}
		for {
			if _, err := c.Write([]byte{0}); err != nil {
				return err
			}
			time.Sleep(time.Second)
		}
	})
}

func halfReaders(ctx context.Context, t *target) error {
	if err := t.createTopic(ctx, "full", 1, "max.message.bytes", "10000000"); err != nil {
		return err
	}
	c, err := t.dial(ctx)
	if err != nil {
		return err
	}
	defer c.Close()
	for range 20 {
		if _, err := call(c, produce("full", bomb(record.Uncompressed, 5<<20))); err != nil {
			return err
		}
	}
	request := kmsg.NewPtrFetchRequest()
	request.Version, request.MinBytes, request.MaxBytes, request.SessionEpoch = 12, 1, 50<<20, -1
	wanted := kmsg.NewFetchRequestTopic()
	wanted.Topic = "full"
	partition := kmsg.NewFetchRequestTopicPartition()
	partition.PartitionMaxBytes = 50 << 20
	wanted.Partitions = append(wanted.Partitions, partition)
	request.Topics = append(request.Topics, wanted)
	encoded := bytes.Repeat(frame(request), 10)
	return t.once(ctx, 100, func(c net.Conn) error {
		if _, err := c.Write(encoded); err != nil {
			return err
		}
		_, err := io.CopyN(io.Discard, c, 1<<20)
		return err
	})
}

func manyConnections(ctx context.Context, t *target) error {
	return t.each(ctx, 5000, func(c net.Conn) error {
		_, err := c.Write([]byte{0, 0, 1, 0, 0, 3})
		select {
		case <-ctx.Done():
		case <-time.After(time.Second):
		}
		return err
	})
}

func fetchSessions(ctx context.Context, t *target) error {
	return t.each(ctx, 10, func(c net.Conn) error {
		for i := 0; ; i++ {
			request := kmsg.NewPtrFetchRequest()
			request.Version, request.MaxBytes, request.SessionEpoch = 12, 1<<20, 0
			wanted := kmsg.NewFetchRequestTopic()
			wanted.Topic = fmt.Sprintf("%d-%s", i, strings.Repeat("t", 200))
			for p := range int32(5000 + i) {
				partition := kmsg.NewFetchRequestTopicPartition()
				partition.Partition = p
				wanted.Partitions = append(wanted.Partitions, partition)
			}
			request.Topics = append(request.Topics, wanted)
			if _, err := call(c, request); err != nil {
				return err
			}
		}
	})
}

func newTopics(ctx context.Context, t *target) error {
	return t.each(ctx, 4, func(c net.Conn) error {
		for i := 0; ; i += 1000 {
			request := kmsg.NewPtrMetadataRequest()
			request.Version, request.AllowAutoTopicCreation = 9, true
			for j := range 1000 {
				name := fmt.Sprintf("auto-%d-%d", c.LocalAddr().(*net.TCPAddr).Port, i+j)
				request.Topics = append(request.Topics, kmsg.MetadataRequestTopic{Topic: &name})
			}
			if _, err := call(c, request); err != nil {
				return err
			}
		}
	})
}

func manyPartitions(ctx context.Context, t *target) error {
	for i := 0; ctx.Err() == nil; i++ {
		_ = t.createTopic(ctx, fmt.Sprint("wide-", i), 500) // the node may refuse it
		time.Sleep(100 * time.Millisecond)
	}
	return nil
}

func hostileHTTP(ctx context.Context, t *target) error {
	web := &target{address: t.http}
	return web.each(ctx, 200, func(c net.Conn) error {
		if _, err := io.WriteString(c, "GET /metrics HTTP/1.1\r\nHost: x\r\n"); err != nil {
			return err
		}
		for i := 0; ; i++ {
			if _, err := fmt.Fprintf(c, "X-%d: %s\r\n", i, strings.Repeat("y", 4000)); err != nil {
				return err
			}
		}
	})
}
