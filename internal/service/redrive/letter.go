package redrive

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/browse"
	"github.com/gregorhq/gregor/internal/service/follow"
	"github.com/gregorhq/gregor/internal/service/keyed"
)

// This file decides what a dead letter stands for, and whether appending that again means what it first meant.

// letter is a dead letter. The bytes of its copy belong to whoever read it.
type letter struct {
	Place
	written time.Time
	group   string
	origin  origin
	isValid bool // the headers name an origin
	isPlain bool // the record is no dead letter, and a replay copies it as it is
	expires int64
	copy    *original // nil if the letter has none
}

// origin is where the record of a letter was.
type origin struct {
	topic     string
	topicID   follow.ID // zero in the letters of Kafka and of earlier releases
	partition int32
	offset    int64
}

// original is a record as it was written.
type original struct {
	key, value  []byte
	headers     []record.Header
	hasHeaders  bool   // otherwise, they are unknown
	transaction string // as in browse.Record
	codec       record.Codec
	erased      bool // this is a copy, and the record has been removed from the middle of its log
}

func parseLetter(r *kgo.Record) *letter {
	l := &letter{Place: Place{r.Partition, r.Offset}, written: r.Timestamp}
	copied, headers := &original{key: r.Key, value: r.Value}, map[string]string{}
	for _, h := range r.Headers {
		if name, isCopied := strings.CutPrefix(h.Key, kafka.DeadLetterHeader); isCopied {
			copied.headers = append(copied.headers, record.Header{Key: name, Value: h.Value})
		} else {
			headers[h.Key] = string(h.Value)
		}
	}
	partition, noPartition := strconv.ParseUint(headers[kafka.DeadLetterPartition], 10, 31)
	offset, noOffset := strconv.ParseUint(headers[kafka.DeadLetterOffset], 10, 62)
	id, _ := kafka.ParseTopicID(headers[kafka.DeadLetterTopicID])
	l.group, l.origin = headers[kafka.DeadLetterGroup], origin{headers[kafka.DeadLetterTopic], follow.ID(id), int32(partition), int64(offset)}
	l.isValid = noPartition == nil && noOffset == nil && l.origin.topic != ""
	l.expires, _ = strconv.ParseInt(headers[kafka.DeadLetterExpiresAt], 10, 64)
	copied.hasHeaders = headers[kafka.DeadLetterHeaders] == strconv.Itoa(len(copied.headers))
	copied.transaction = headers[kafka.DeadLetterTransaction]
	if !copied.hasHeaders && l.expires != 0 {
		copied.headers = []record.Header{{Key: kafka.ExpiresAt, Value: []byte(headers[kafka.DeadLetterExpiresAt])}}
	}
	if r.Key != nil || r.Value != nil || copied.hasHeaders {
		l.copy = copied
	}
	return l
}

// Risk is a reason to keep a letter that the user can overrule.
type Risk string

// The risks, as --accept names them.
const (
	NoHeaders   Risk = "no-headers"  // only a copy without the headers is left
	Compacted   Risk = "compacted"   // the record would become the latest value of its key
	Uncommitted Risk = "uncommitted" // the outcome of the record's transaction is unknown
	Erased      Risk = "erased"      // the record's key may have been erased
	Repeat      Risk = "repeat"      // an interrupted run may have returned the record
)

// Risks lists all risks.
var Risks = []Risk{NoHeaders, Compacted, Uncommitted, Erased, Repeat}

// obstacle is why a letter is not returned.
type obstacle struct {
	why  string
	fate fate
	risk Risk   // set if the user can overrule the obstacle
	kind string // the same for all obstacles with this cause; empty if why is
}

type fate int

const (
	final   fate = iota // the letter must never be returned
	dormant             // there is nothing to return, unless the topic is restored: no failure, but each run looks again
	kept                // the user can remove the cause
)

func skip(format string, args ...any) *obstacle {
	return &obstacle{why: fmt.Sprintf(format, args...), fate: final}
}

func keep(format string, args ...any) *obstacle {
	return &obstacle{why: fmt.Sprintf(format, args...), fate: kept}
}

func wait(format string, args ...any) *obstacle {
	return &obstacle{why: fmt.Sprintf(format, args...), fate: dormant}
}

func (l *letter) hasExpired() bool { return l.expires != 0 && l.expires <= time.Now().UnixMilli() }

var (
	nameless = skip("its headers do not name a record")
	expired  = skip("the original record has expired")
)

// judge returns the job for a letter, or the obstacle. An error means that it could not find out.
func (r *groupRun) judge(ctx context.Context, l *letter, doubtful bool) (*job, *obstacle, error) {
	switch {
	case slices.Contains(r.Skip, l.Place) && r.letters.Name == r.Result.Topic:
		return nil, skip("--skip names it"), nil
	case !l.isValid:
		return nil, nameless, nil
	case l.hasExpired():
		return nil, expired, nil
	}
	// Without this check, a client that may write to the dead letter topic could make this command write to any topic.
	t, err := r.topics.ofGroup(ctx, l.origin.topic)
	if err != nil {
		return nil, nil, err
	} else if t == nil {
		return nil, keep("the group does not read topic %q now, or you may not describe it: start its workers", l.origin.topic), nil
	}
	o, obstacle, err := r.find(ctx, t, l)
	if o == nil {
		return nil, obstacle, err
	}
	if obstacle := r.weigh(o, t.rules.KeyRequired, doubtful); obstacle != nil {
		return nil, obstacle, nil
	}
	j := newJob(t, l.origin.partition, l, o)
	if !slices.Contains(r.topics.read[t.Name], j.partition) {
		return nil, keep("the group does not read %s-%d now: start its workers", t.Name, j.partition), nil
	}
	if t.rules.Unknown != nil && o.key != nil && !t.warned {
		t.warned = true
		r.Notice("not checked whether topic %s is compacted, where a returned record replaces newer ones: %v", t.Name, t.rules.Unknown)
	}
	return j, nil, nil
}

// find returns the record that a letter stands for, from its copy or from its topic.
func (r *run) find(ctx context.Context, t *topic, l *letter) (*original, *obstacle, error) {
	if l.copy != nil && l.copy.hasHeaders && l.copy.key == nil && l.copy.transaction != browse.Open {
		return l.copy, nil, nil
	}
	stored, isHole, err := r.topics.recordAt(ctx, t, l.origin.partition, l.origin.offset)
	switch {
	case errors.Is(err, kerr.TopicAuthorizationFailed) && l.copy != nil && l.group == "": // it only lacks the headers
		return l.copy, nil, nil
	case errors.Is(err, kerr.TopicAuthorizationFailed):
		return nil, keep("you may not read topic %s", t.Name), nil
	case err != nil:
		return nil, nil, err
	}
	// In a topic that was created again, the offset belongs to another record. Without a topic id, only a copy can show that.
	otherTopic, err := r.hasReplaced(ctx, t, l.origin.topicID)
	if err != nil {
		return nil, nil, err
	}
	switch {
	case l.copy != nil && stored != nil && !otherTopic && bytes.Equal(stored.key, l.copy.key) && bytes.Equal(stored.value, l.copy.value):
		return stored, nil, nil
	case l.copy != nil:
		l.copy.erased = isHole && !otherTopic && l.copy.key != nil
		r.Result.OtherTopic = r.Result.OtherTopic || otherTopic && stored != nil && !r.accepts(NoHeaders) && !l.copy.hasHeaders
		return l.copy, nil, nil
	case otherTopic:
		r.Result.OtherTopic = true
		return nil, wait("topic %q was deleted and created again, and the dead letter has no copy", t.Name), nil
	case stored == nil:
		return nil, wait("the original record has been deleted or has expired, and the dead letter has no copy"), nil
	}
	return stored, nil, nil
}

// hasReplaced reports whether a topic has other records at its offsets than the one with an earlier id.
func (r *run) hasReplaced(ctx context.Context, t *topic, earlier follow.ID) (bool, error) {
	if r.AnyTopic {
		return false, nil
	}
	if t.identities[earlier] == admin.TopicUnknown {
		lineage, err := r.brokers.Trash.Lineage(ctx, t.Name, kafka.TopicID(earlier).String(), t.ID)
		if err != nil {
			return false, err
		}
		t.identities[earlier] = lineage.Identity
	}
	return t.identities[earlier] == admin.TopicReplaced, nil
}

func (r *run) accepts(risk Risk) bool { return slices.Contains(r.Accept, risk) }

// weigh returns the first reason not to return a record that the user has not accepted, or nil. In a compacted topic, a
// record replaces others.
func (r *run) weigh(o *original, replaces, doubtful bool) *obstacle {
	if o.transaction == browse.Aborted {
		return skip("the transaction of the original record was aborted")
	}
	for _, one := range []struct {
		Risk
		applies bool
		why     string
	}{
		{Repeat, doubtful, "an interrupted run may have returned it, and the records that would show that are gone or denied"},
		{Uncommitted, o.transaction == browse.Open, "the transaction of the original record is not known to have committed"},
		{Erased, o.erased, "the original record was removed, so its key may have been erased"},
		{NoHeaders, !o.hasHeaders, "the original record is gone, and the copy lacks whatever headers it had"},
		{Compacted, replaces, "its topic is compacted, so it would replace any newer value of its key"},
	} {
		if one.applies && !r.accepts(one.Risk) {
			return &obstacle{why: one.why, fate: kept, risk: one.Risk}
		}
	}
	return nil
}

// job is a record to append. It shares no memory with the batch that it came from.
type job struct {
	*original
	letter    *letter
	topic     *topic
	partition int32
}

// newJob returns the job that appends a record to a partition. If the topic lacks that one, the key chooses.
func newJob(t *topic, partition int32, l *letter, o *original) *job {
	j := &job{original: o.clone(), letter: &letter{Place: l.Place}, topic: t, partition: partition}
	partitions := len(t.Partitions)
	if t.indexed { // the conditions under which the record was appended do not hold at another offset
		j.headers = slices.DeleteFunc(j.headers, func(h record.Header) bool { return keyed.IsCondition(h.Key) })
	}
	if isGone := j.partition < 0 || int(j.partition) >= partitions; j.key != nil && (isGone || t.indexed) {
		j.partition = kafka.PartitionOf(j.key, partitions)
	} else if j.partition < 0 {
		j.partition = l.Partition % int32(partitions)
	} else if isGone {
		j.partition %= int32(partitions)
	}
	return j
}

func (j *job) place() admin.TopicPartition {
	return admin.TopicPartition{Topic: j.topic.Name, Partition: j.partition}
}

func (o *original) clone() *original {
	c := *o
	c.key, c.value, c.headers = slices.Clone(o.key), slices.Clone(o.value), nil
	for _, h := range o.headers {
		c.headers = append(c.headers, record.Header{Key: strings.Clone(h.Key), Value: slices.Clone(h.Value)})
	}
	return &c
}

// size estimates the bytes of a record, in memory or in a batch.
func (o *original) size() int {
	const perRecord, perHeader = 100, 40
	size := perRecord + len(o.key) + len(o.value)
	for _, h := range o.headers {
		size += perHeader + len(h.Key) + len(h.Value)
	}
	return size
}
