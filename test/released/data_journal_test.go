package released

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"
)

const journalValue = "only the journal has this record"

// fillJournal writes a little to many partitions at once, which the node makes durable through its journal.
func (r release) fillJournal() {
	const partitions = 16
	r.run(fmt.Sprint("topic create journal -p ", partitions))
	client := r.connect(kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerLinger(100*time.Millisecond))
	for _, value := range []string{"first", "second", journalValue} {
		var records []*kgo.Record
		for p := range int32(partitions) {
			records = append(records, &kgo.Record{Topic: "journal", Partition: p, Value: []byte(value)})
		}
		check(r, client.ProduceSync(r.ctx(), records...).FirstErr())
	}
}

// fillOverlappedJournal writes to several partitions in quick succession, until the node has written one of these records
// in a frame that did not wait for the frame before it. It returns the value of the last records. Rounds overlap only on a
// network volume.
func (r release) fillOverlappedJournal() (value string) {
	clients := make([]*kgo.Client, 8)
	r.run(fmt.Sprint("topic create overlapped -p ", len(clients)))
	for i := range clients {
		clients[i] = r.connect(kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerLinger(0))
	}
	attempt := 0
	r.eventually("frames of the journal overlap", func() bool {
		attempt++
		value = fmt.Sprintf("attempt %d to overlap", attempt)
		var writes errgroup.Group
		for p, client := range clients {
			record := &kgo.Record{Topic: "overlapped", Partition: int32(p), Value: []byte(value)}
			writes.Go(func() error { return client.ProduceSync(r.ctx(), record).FirstErr() })
			time.Sleep(300 * time.Microsecond)
		}
		check(r, writes.Wait())
		frames := r.framesWith(value)
		return len(frames) == len(clients) && slices.ContainsFunc(frames, overlaps)
	})
	return value
}

// framesWith returns a frame, without its magic, for each copy of a value in the journals.
func (r release) framesWith(value string) (frames [][]byte) {
	for _, name := range r.files("*/logs/*.journal") {
		for frame := range bytes.SplitSeq(must(os.ReadFile(name))(r), []byte("gjf1")) {
			for range bytes.Count(frame, []byte(value)) {
				frames = append(frames, frame)
			}
		}
	}
	return frames
}

// overlaps reports whether a frame of framesWith was written before the previous one was synced.
func overlaps(frame []byte) bool {
	previous, synced := binary.BigEndian.Uint64(frame[12:]), binary.BigEndian.Uint64(frame[20:])
	return synced < previous
}

// loseUnsyncedWrites cuts off each log of a topic in the batch with a value, as a power failure can.
func (r release) loseUnsyncedWrites(topic, value string) {
	logs, copies := r.files("*/logs/"+topic+"-*/*.log"), len(r.framesWith(value))
	if copies == 0 || copies != len(logs) {
		r.Fatalf("the journals have the last records of %d of the %d logs of %s", copies, len(logs), topic)
	}
	for _, name := range logs {
		check(r, os.Truncate(name, int64(bytes.Index(must(os.ReadFile(name))(r), []byte(value)))))
	}
}
