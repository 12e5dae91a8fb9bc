package buffers

import "github.com/twmb/franz-go/pkg/kgo"

// Limit is the size in bytes of all buffers of an application. Its parts leave an eighth for what no buffer counts: the bytes on
// the wire, and the processed records of batches that are still in use.
type Limit int64

func (l Limit) sixteenths(n int64) int64 { return int64(l) * n / 16 }

// Fetch is the part for the input that the client has fetched in advance.
func (l Limit) Fetch() int64 { return l.sixteenths(1) }

// Queues is the part for the records that wait for their tasks.
func (l Limit) Queues() int64 { return l.sixteenths(3) }

// Sorters is the part for the records behind repartition topics that wait for their turn in a join.
func (l Limit) Sorters() int64 { return l.sixteenths(4) }

// Producer is the part for the records that the brokers have yet to acknowledge.
func (l Limit) Producer() int64 { return l.sixteenths(2) }

// Rows is the part for the changelog records that wait for a commit.
func (l Limit) Rows() int64 { return l.sixteenths(2) }

// Restores is the part for all clients that fill stores: those of restores, standbys and global tables.
func (l Limit) Restores() int64 { return l.sixteenths(2) }

// RecordOverhead is about the size of a kgo.Record.
const RecordOverhead = 200

// headerOverhead is the size of a kgo.RecordHeader.
const headerOverhead = 40

// SizeOf returns the memory that a record with these parts takes.
func SizeOf(key, value []byte, headers []kgo.RecordHeader) int64 {
	size := RecordOverhead + len(key) + len(value)
	for _, h := range headers {
		size += headerOverhead + len(h.Key) + len(h.Value)
	}
	return int64(size)
}

// Fetched returns the size of the records that a client has fetched, and that nobody has polled yet.
func Fetched(client *kgo.Client) int64 {
	return client.BufferedFetchBytes() + client.BufferedFetchRecords()*RecordOverhead
}

// Unacknowledged returns the size of the records that a client has yet to write.
func Unacknowledged(client *kgo.Client) int64 {
	return client.BufferedProduceBytes() + client.BufferedProduceRecords()*RecordOverhead
}

// Detach gives the uncompressed records of one partition memory of their own. They are parts of the broker's response, so
// one record that waits would keep those of all other partitions alive.
func Detach(records []*kgo.Record) {
	size := 0
	eachUncompressed(records, func(part *[]byte) { size += len(*part) })
	block := make([]byte, 0, size)
	eachUncompressed(records, func(part *[]byte) {
		if *part != nil {
			start := len(block)
			block = append(block, *part...)
			*part = block[start:len(block):len(block)]
		}
	})
}

func eachUncompressed(records []*kgo.Record, visit func(part *[]byte)) {
	for _, r := range records {
		if r.Attrs.CompressionType() != 0 {
			continue
		}
		visit(&r.Key)
		visit(&r.Value)
		for i := range r.Headers {
			visit(&r.Headers[i].Value)
		}
	}
}
