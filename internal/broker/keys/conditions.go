package keys

import (
	"bytes"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

// MaxRecords limits a batch, whose entries must fit into memory at once.
const MaxRecords = 200_000

// ErrPartitioner means that a key was sent to the wrong partition.
var ErrPartitioner = errors.New("use Java's partitioner, which is partitioner=murmur2_random in librdkafka, " +
	"Murmur2Balancer in kafka-go, and NewMurmur2Partitioner in sarama")

// Append is what a producer's batch asks of the index.
type Append struct {
	Entries    []Entry // with offsets from 0
	Conditions []Condition
	Index      *Index // that the hints are from
}

// Condition is the version that a record expects of its key.
type Condition struct {
	Record   int32
	Key      kafka.KeyHash
	Name     string // the beginning of the key, for messages
	Expected int64  // -1 for none
	Hint     Hint
}

// Conflict explains why a condition does not hold.
func (c *Condition) Conflict(version int64, open bool) string {
	if open {
		return fmt.Sprintf("%sthe key %q has a record at offset %d in a transaction that is still open", kafka.ConflictPrefix, c.Name, version)
	}
	return fmt.Sprintf("%sthe key %q is at version %s, not %s", kafka.ConflictPrefix, c.Name, versionText(version), versionText(c.Expected))
}

func versionText(v int64) string {
	if v < 0 {
		return kafka.NoVersion
	}
	return strconv.FormatInt(v, 10)
}

// headers are those of one record.
type headers struct {
	expected    int64
	conditional bool
	group       string
	count       int
}

func headersOf(r record.Record) (h headers, err error) {
	for _, header := range r.Headers() {
		switch text := bytes.TrimSpace(header.Value); {
		case header.Key == kafka.ExpectedOffset:
			n, invalid := strconv.ParseUint(string(text), 10, 62)
			if h.expected = int64(n); string(text) == kafka.NoVersion {
				h.expected, invalid = -1, nil
			}
			if invalid != nil || h.conditional {
				return h, fmt.Errorf("the header %s must be there once, with an offset in decimal digits or %q, not %.40q", header.Key, kafka.NoVersion, text)
			}
			h.conditional = true
		case header.Key == kafka.AppendGroup:
			colon := bytes.LastIndexByte(text, ':')
			if h.count, err = strconv.Atoi(string(text[colon+1:])); err != nil || colon < 1 || h.count < 1 {
				return h, fmt.Errorf("the header %s must be ID:COUNT, not %.40q", header.Key, text)
			}
			h.group = string(text)
		case strings.EqualFold(strings.ReplaceAll(header.Key, "_", "-"), kafka.ExpectedOffset):
			return h, fmt.Errorf("the header %q would not be checked: call it %s", header.Key, kafka.ExpectedOffset)
		}
	}
	return h, nil
}

// group is a key's latest append in a batch.
type group struct {
	headers
	first   int32
	missing int
}

func (g group) incomplete() error {
	return fmt.Errorf("the batch lacks %d of the events of the append %.60q: send them in one batch, with one key and one %s", g.missing, g.group, kafka.ExpectedOffset)
}

// Parse reads a validated batch for one of a topic's partitions. After an error, at is the record at fault.
func Parse(b record.Batch, limits record.Decompression, topic kafka.TopicID, partition int32, partitions int) (a *Append, at int32, err error) {
	if b.Count() > MaxRecords {
		return nil, 0, fmt.Errorf("a topic with key.index.enable takes %d records in a batch, not %d: lower the producer's batch size", MaxRecords, b.Count())
	}
	a = &Append{Entries: make([]Entry, 0, min(b.Count(), 1024))}
	groups, noted := map[kafka.KeyHash]group{}, 0
	err = b.Placed(limits, func(r record.Record, place record.Place) error {
		if at = int32(len(a.Entries)); r.Key == nil {
			return errors.New("a topic with key.index.enable needs a key on every record")
		}
		if own := kafka.PartitionOf(r.Key, partitions); own != partition {
			return fmt.Errorf("the key %.60q belongs to partition %d, not %d: %w", r.Key, own, partition, ErrPartitioner)
		}
		e := EntryOf(topic, b, r, place)
		h, err := headersOf(r)
		if a.Entries = append(a.Entries, e); err != nil || h == (headers{}) && noted == 0 {
			return err
		}
		for ; noted < int(at); noted++ { // batches without conditions need no map
			groups[a.Entries[noted].Key] = group{}
		}
		g, repeated := groups[e.Key]
		switch noted++; {
		case g.missing > 0 && g.headers != h:
			return g.incomplete()
		case g.missing > 0:
			g.missing--
		case h.conditional && repeated:
			return fmt.Errorf("%sthe batch has an earlier record of the key %.60q; events that belong together need the header %s=ID:COUNT", kafka.ConflictPrefix, r.Key, kafka.AppendGroup)
		default:
			if g = (group{h, at, h.count - 1}); h.conditional {
				a.Conditions = append(a.Conditions, Condition{Record: at, Key: e.Key, Name: string(r.Key[:min(len(r.Key), 60)]), Expected: h.expected})
			}
		}
		groups[e.Key] = g
		return nil
	})
	for i := 0; i < noted && err == nil; i++ {
		if g := groups[a.Entries[i].Key]; g.missing > 0 {
			at, err = g.first, g.incomplete()
		}
	}
	return a, at, err
}
