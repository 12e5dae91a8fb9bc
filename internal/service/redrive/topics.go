package redrive

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/browse"
	"github.com/gregorhq/gregor/internal/service/follow"
	"github.com/gregorhq/gregor/internal/service/kit"
)

// topics describes the topics that the group reads, and reads their records.
type topics struct {
	client    *kgo.Client
	brokers   *admin.Client
	rulesFrom *admin.Client // reads the configs
	timeout   time.Duration
	read      map[string][]int32 // the partitions in which the group has a position
	known     map[string]*topic

	records map[origin]*original // read ahead; the keys have no topic id
	bytes   int                  // of the records
}

func newTopics(client *kgo.Client, timeout time.Duration) topics {
	brokers := admin.New(client, timeout)
	return topics{client: client, brokers: brokers, rulesFrom: brokers, timeout: timeout, known: map[string]*topic{}}
}

type topic struct {
	admin.Topic
	rules   admin.RecordRules
	indexed bool  // known also to users who may not read the rules
	warned  bool  // that the rules are unknown
	denied  error // why its records cannot be read; nil until a broker has refused
	source  *browse.Source

	identities map[follow.ID]admin.Identity // by the ids that letters name
}

func (t *topic) target(partition int32) target {
	id := browse.TopicID(t.Topic)
	return target{binary.BigEndian.Uint64(id[:]), partition}
}

// ofGroup returns a topic, or nil if the group does not read it.
func (all *topics) ofGroup(ctx context.Context, name string) (*topic, error) {
	if all.read[name] == nil {
		return nil, nil
	}
	return all.named(ctx, name)
}

// named returns a topic, or nil if it does not exist or the user may not describe it.
func (all *topics) named(ctx context.Context, name string) (*topic, error) {
	if t, known := all.known[name]; known {
		return t, nil
	}
	ctx, cancel := context.WithTimeout(ctx, all.timeout)
	defer cancel()
	found, err := all.brokers.FreshTopics(ctx, name)
	if _, missing := errors.AsType[*admin.NotFoundError](err); missing || errors.Is(err, kerr.TopicAuthorizationFailed) {
		all.known[name] = nil
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	t := &topic{Topic: found[0], rules: all.rulesFrom.RecordRules(ctx, name), source: browse.NewSource(all.client, found[0], all.timeout)}
	t.identities = map[follow.ID]admin.Identity{}
	if t.indexed = t.rules.Indexed; errors.Is(t.rules.Unknown, kerr.TopicAuthorizationFailed) {
		t.indexed, err = kit.HasKeyIndex(ctx, all.client, name)
	} else if t.rules.Unknown != nil {
		err = fmt.Errorf("read the configs of topic %s: %w", name, t.rules.Unknown)
	}
	if err != nil {
		return nil, err
	}
	all.known[name] = t
	return t, nil
}

// withTarget returns the topic of a target, or nil if the group does not read it.
func (all *topics) withTarget(ctx context.Context, want target) (*topic, error) {
	for name := range all.read { // any order
		if t, err := all.ofGroup(ctx, name); err != nil || t != nil && t.target(want.partition) == want {
			return t, err
		}
	}
	return nil, nil
}

const (
	// Neighbours often fail together, so a read also takes up to readAhead records and readAheadBytes after the wanted one.
	readAhead, readAheadBytes = 256, 256 << 10
	maxCachedBytes            = 32 << 20
)

// recordAt returns the record at an offset, or nil if there is none. isHole means that the log has the offset, but no record there.
func (all *topics) recordAt(ctx context.Context, t *topic, partition int32, offset int64) (_ *original, isHole bool, _ error) {
	want := origin{topic: t.Name, partition: partition, offset: offset}
	if o := all.records[want]; o != nil || int(partition) >= len(t.Partitions) {
		return o, false, nil
	}
	if t.denied != nil { // each attempt would be in the audit log
		return nil, false, t.denied
	}
	if all.records == nil || all.bytes > maxCachedBytes {
		all.records, all.bytes = map[origin]*original{}, 0
	}
	before := all.bytes
	inLog := true
	t.source.Gap = func(follow.Event) error {
		inLog = false
		return nil
	}
	start := t.source.Read
	t.source.Fetched = func() error { // later batches may be slow to get, or unreadable
		if t.source.Read > start {
			return browse.ErrStop
		}
		return nil
	}
	err := t.source.Scan(ctx, partition, offset, offset+readAhead, func(r *browse.Record) error {
		headers := r.Headers()
		o := &original{key: r.Key, value: r.Value, headers: headers, hasHeaders: len(headers) == r.HeaderCount(),
			transaction: r.Transaction, codec: r.Codec}
		all.records[origin{topic: t.Name, partition: partition, offset: r.Offset}] = o.clone()
		if all.bytes += o.size(); all.bytes-before > readAheadBytes {
			return browse.ErrStop
		}
		return nil
	})
	if o := all.records[want]; o != nil {
		return o, false, nil
	}
	if errors.Is(err, kerr.TopicAuthorizationFailed) {
		t.denied = err
	}
	if err != nil || !inLog {
		return nil, false, err
	}
	ends, err := all.brokers.EndOffsets(ctx, t.Name)
	if err != nil {
		return nil, false, err
	}
	end, err := ends.Of(t.Name, partition)
	return nil, offset < end, err
}
