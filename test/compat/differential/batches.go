package main

import (
	"bufio"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
	"github.com/gregorhq/gregor/internal/protocol/record/recordtest"
	"github.com/gregorhq/gregor/test/harness"
)

// batchSuite sends batches with wrong headers and framing, and reads them back with the Java consumer.
type batchSuite struct {
	*runner
	toReader   io.Writer
	fromReader *bufio.Reader
	topic      string
	outcomes   map[string]int
}

func (r *runner) testBatches() (found int, err error) {
	reader := exec.Command("java", "-XX:TieredStopAtLevel=1", "-cp", filepath.Join(*jars, "*"), "Reader")
	reader.Stderr = os.Stderr
	process, err := harness.StartPiped(reader, "")
	if err != nil {
		return 0, err
	}
	s := &batchSuite{runner: r, toReader: process.Input, fromReader: process.Output, outcomes: map[string]int{}}
	found = r.playSequences(s.play)
	for _, outcome := range slices.Sorted(maps.Keys(s.outcomes)) {
		fmt.Printf("%6d  %s\n", s.outcomes[outcome], outcome)
	}
	process.Input.Close()
	return found, process.Wait(harness.Patience)
}

// flips is how many batches of a sequence have a flipped bit in place of a known flaw.
const flips = 20

// play sends a batch with each flaw of one codec to a new topic, and returns the differences.
func (s *batchSuite) play(rng *rand.Rand) (trace string) {
	codec := int(*seed % uint64(len(recordtest.Codecs)))
	s.topic = fmt.Sprint("b-", *seed)
	if err := s.createTopics(map[string]int32{s.topic: 1}); err != nil {
		return err.Error()
	}
	for _, system := range []*system{s.gregor, s.kafka} {
		defer system.call(&kmsg.DeleteTopicsRequest{Version: 5, TimeoutMillis: 5000, TopicNames: []string{s.topic}})
	}
	flaws := recordtest.Flaws(codec)
	for i := range len(flaws) + flips {
		// Each batch is later than those before it, so lookups by its times end in it.
		draft := recordtest.Random(rng, codec, s.base+int64(i)*60_000)
		name, difference := "a flipped bit", ""
		if i < len(flaws) {
			flaws[i].Apply(draft)
			name, difference = flaws[i].Name, s.compareFlawed(draft)
		} else {
			draft.Flip(rng.IntN(400)-200, 1<<rng.IntN(8))
			difference = s.compareDamaged(draft)
		}
		if s.requests++; difference != "" {
			trace += fmt.Sprintf("%s, %s: %s\n", recordtest.Codecs[codec], name, difference)
		}
	}
	return trace
}

// storedBatch is what a system has made of a batch.
type storedBatch struct {
	code    kafka.ErrorCode
	base    int64
	records string // as Reader.java prints them
}

func (b storedBatch) unreadable() bool { return strings.HasPrefix(b.records, "unreadable") }

// sound reports whether the consumer has got count records at consecutive offsets.
func (b storedBatch) sound(count int) bool {
	records := strings.Split(b.records, "[")[1:]
	for i, r := range records {
		if !strings.HasPrefix(r, fmt.Sprint(i, " ")) {
			return false
		}
	}
	return !b.unreadable() && len(records) == count
}

func (b storedBatch) outcome(count int) string {
	switch {
	case b.code != kafka.None:
		return b.code.Error()
	case b.sound(count):
		return "stores it"
	}
	return "stores what Java cannot read"
}

// compareFlawed compares the errors, the records and the lookups by time for a batch whose records are known.
func (s *batchSuite) compareFlawed(draft *recordtest.Draft) (difference string) {
	got, want, difference := s.send(draft)
	switch {
	case difference != "":
		return difference
	case got.code != kafka.None && got.code != want.code:
		return fmt.Sprintf("Kafka answers %v, but Gregor %v", want.code, got.code)
	case !want.sound(len(draft.Records)):
		return ""
	}
	const largest = -3
	times := []int64{largest}
	for _, r := range draft.Records {
		if ms := draft.Header.FirstTimestamp + r.TimestampDelta64; r.TimestampDelta64 > -60_000 {
			times = append(times, ms, ms+1)
		}
	}
	for _, ms := range times {
		if ours, theirs := s.lookUp(s.gregor, ms, got.base), s.lookUp(s.kafka, ms, want.base); ours != theirs {
			return fmt.Sprintf("for the time %d, Kafka finds %s, but Gregor %s", ms, theirs, ours)
		}
	}
	return ""
}

// compareDamaged compares only the records. Damage can make several errors true, and move a record to any time.
func (s *batchSuite) compareDamaged(draft *recordtest.Draft) (difference string) {
	got, _, difference := s.send(draft)
	if got.code != kafka.None && hasDamagedLiterals(draft.Bytes()) && !*all {
		return ""
	}
	return difference
}

var decompressor = kgo.DefaultDecompressor()

// hasDamagedLiterals reports whether a Huffman stream in a zstd batch has the wrong length. Kafka's library does not
// always notice, and then stores records that the producer has not written. Gregor refuses them on purpose.
func hasDamagedLiterals(b record.Batch) bool {
	if b.Codec() != record.Zstd {
		return false
	}
	_, err := decompressor.Decompress(b[record.HeaderSize:], kgo.CodecZstd)
	return err != nil && huffmanError.MatchString(err.Error())
}

var huffmanError = regexp.MustCompile(`corruption detected: (short output block|stream overrun)|bits on stream`)

// send checks that Gregor stores the records that Kafka stores, and nothing that Java cannot read.
func (s *batchSuite) send(draft *recordtest.Draft) (got, want storedBatch, difference string) {
	batch, count := draft.Bytes(), len(draft.Records)
	got, want = s.store(s.gregor, batch), s.store(s.kafka, batch)
	s.outcomes[fmt.Sprintf("Kafka: %-30s Gregor: %s", want.outcome(count), got.outcome(count))]++
	switch {
	case got.code == kafka.None && !got.sound(count):
		difference = "Java reads from Gregor: " + got.records
	case want.sound(count) && got.records != want.records:
		difference = fmt.Sprintf("Kafka has %s, but Gregor %v %s", want.records, got.code, got.records)
	}
	return got, want, difference
}

func (s *batchSuite) store(system *system, batch []byte) storedBatch {
	request := &kmsg.ProduceRequest{Version: 9, Acks: -1, TimeoutMillis: 5000, Topics: []kmsg.ProduceRequestTopic{{
		Topic: s.topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batch}}}}}
	response := retry(system, request, func(*kmsg.ProduceResponse) int16 { return 0 }).Topics[0].Partitions[0]
	stored := storedBatch{code: kafka.ErrorCode(response.ErrorCode), base: response.BaseOffset}
	if stored.code != kafka.None {
		return stored
	}
	fmt.Fprintln(s.toReader, system.address, s.topic, stored.base, system.highWatermark(s.topic, 0))
	line, err := s.fromReader.ReadString('\n')
	if err != nil {
		line = "unreadable: the consumer has ended"
	}
	stored.records = strings.TrimSpace(line)
	return stored
}

// lookUp returns the record that ListOffsets finds for a time. Its offset is relative to base.
func (s *batchSuite) lookUp(system *system, ms, base int64) string {
	request := &kmsg.ListOffsetsRequest{Version: 7, ReplicaID: -1, Topics: []kmsg.ListOffsetsRequestTopic{{
		Topic: s.topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{{CurrentLeaderEpoch: -1, Timestamp: ms}}}}}
	found := retry(system, request, func(*kmsg.ListOffsetsResponse) int16 { return 0 }).Topics[0].Partitions[0]
	if found.Offset < 0 {
		return fmt.Sprint("nothing, ", kafka.ErrorCode(found.ErrorCode))
	}
	return fmt.Sprintf("record %d with the time %d", found.Offset-base, found.Timestamp)
}
