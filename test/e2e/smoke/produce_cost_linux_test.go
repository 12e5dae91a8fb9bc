package smoke

import (
	"bufio"
	"cmp"
	"crypto/tls"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/record/recordtest"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/security/pki/pkitest"
	"github.com/gregorhq/gregor/test/harness"
)

// requestShape is how a client with default settings sends messages of 1 KiB at full speed.
type requestShape struct {
	client     string
	partitions int32 // in a request
	messages   int   // in a batch
	tlsRecord  int   // bytes
	most       cost
}

// cost is what a node does for each MB of requests.
type cost struct{ reads, writes, writtenMB float64 }

// The limits leave room for a request that arrives in pieces of 64 KiB, and for file systems on which each batch needs a write.
// Small batches are written twice: to the journal, and to their segments.
var requestShapes = []requestShape{
	{client: "librdkafka", partitions: 1, messages: 950, tlsRecord: 1 << 10, most: cost{reads: 50, writes: 10, writtenMB: 1.1}},
	{client: "java", partitions: 6, messages: 15, tlsRecord: 16 << 10, most: cost{reads: 150, writes: 120, writtenMB: 2.2}},
}

// Timings vary too much for a test, but what makes producers slow usually shows in these counts.
func TestProducingTakesFewSystemCalls(t *testing.T) {
	t.Parallel()
	authority, keystore := pkitest.NewAuthority(t), filepath.Join(t.TempDir(), "node.pem")
	c, plain, secure := harness.NewCluster(t, binary), harness.Address(), harness.Address()
	c.Check(os.WriteFile(keystore, []byte(authority.Issue(t, pkitest.CertificateFor("node", time.Now().Add(time.Hour)))), 0o600))
	node := c.Add()
	node.Address = ""
	node.Set("listeners=PLAINTEXT://"+plain+",SSL://"+secure, "ssl.keystore.type=PEM", "ssl.keystore.location="+keystore)
	node.Start()
	node.Address = plain
	c.Run("gregor topic create t -p 6")
	config := authority.Client(t, "")
	config.ServerName, config.DynamicRecordSizingDisabled = "127.0.0.1", true

	for _, shape := range requestShapes {
		for _, address := range []string{plain, secure} {
			socket, err := net.Dial("tcp", address)
			c.Check(err)
			p := newShapedProducer(shape, socket)
			if address == secure {
				p.conn = tls.Client(p.socket, config)
			}
			c.Check(p.send(4)) // the handshake, the first segments and the journal's file
			const megabytes = 32
			before := usageOf(c, node)
			c.Check(p.send(megabytes))
			after := usageOf(c, node)
			c.Check(socket.Close())

			got := cost{(after.reads - before.reads) / megabytes, (after.writes - before.writes) / megabytes,
				(after.writtenMB - before.writtenMB) / megabytes}
			t.Logf("%s, TLS %t: %.0f reads, %.0f writes and %.2f MB", shape.client, address == secure, got.reads, got.writes, got.writtenMB)
			if got.reads > shape.most.reads || got.writes > shape.most.writes || got.writtenMB > shape.most.writtenMB {
				t.Errorf("%s, TLS %t: each MB costs more than %+v", shape.client, address == secure, shape.most)
			}
			if got.reads < 1 || got.writtenMB < 0.9 {
				t.Errorf("%s: the kernel's counts miss the node's work", shape.client)
			}
		}
	}
}

// usageOf returns the kernel's counts for a node, for files and sockets together.
func usageOf(c *harness.Cluster, node *harness.Node) (total cost) {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/io", node.Process.PID()))
	c.Check(err)
	_, err = fmt.Sscanf(string(text), "rchar: %f\nwchar: %f\nsyscr: %f\nsyscw: %f", new(float64), &total.writtenMB, &total.reads, &total.writes)
	c.Check(err)
	total.writtenMB /= 1e6
	return total
}

// corkedSocket sends what has been written only when it is read. A request thus arrives at once, however slow its sender is.
type corkedSocket struct {
	net.Conn
	written *bufio.Writer
}

func (s corkedSocket) Write(data []byte) (int, error) { return s.written.Write(data) }

func (s corkedSocket) Read(data []byte) (int, error) {
	if err := s.written.Flush(); err != nil {
		return 0, err
	}
	return s.Conn.Read(data)
}

// shapedProducer sends one request at a time. With more in flight, the counts would be lower, and depend on timing.
type shapedProducer struct {
	socket    corkedSocket
	conn      io.ReadWriter
	request   []byte
	tlsRecord int
}

const produceVersion = 9

func newShapedProducer(shape requestShape, socket net.Conn) *shapedProducer {
	batch := recordtest.New(0, slices.Repeat([]int64{time.Now().UnixMilli()}, shape.messages)...)
	random := rand.New(rand.NewPCG(1, 0))
	for i := range batch.Records {
		batch.Records[i].Value = recordtest.JSON(random, 1<<10)
	}
	topic := kmsg.ProduceRequestTopic{Topic: "t"}
	for partition := range shape.partitions {
		topic.Partitions = append(topic.Partitions, kmsg.ProduceRequestTopicPartition{Partition: partition, Records: batch.Bytes()})
	}
	request := &kmsg.ProduceRequest{Version: produceVersion, Acks: -1, TimeoutMillis: 60_000, Topics: []kmsg.ProduceRequestTopic{topic}}
	p := &shapedProducer{request: wire.AppendRequest(nil, 0, shape.client, request), tlsRecord: shape.tlsRecord}
	p.socket = corkedSocket{socket, bufio.NewWriterSize(socket, 2*len(p.request))}
	p.conn = p.socket
	return p
}

func (p *shapedProducer) send(megabytes int) error {
	responses := wire.NewFrameReader(p.conn)
	for sent := 0; sent < megabytes*1e6; sent += len(p.request) {
		for record := range slices.Chunk(p.request, p.tlsRecord) {
			if _, err := p.conn.Write(record); err != nil {
				return err
			}
		}
		frame, err := responses.Next()
		response := &kmsg.ProduceResponse{Version: produceVersion}
		if err := cmp.Or(err, wire.ReadResponse(frame, 0, response)); err != nil {
			return err
		}
		for _, partition := range response.Topics[0].Partitions {
			if err := kerr.ErrorForCode(partition.ErrorCode); err != nil {
				return err
			}
		}
	}
	return nil
}
