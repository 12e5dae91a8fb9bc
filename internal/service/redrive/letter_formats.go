package redrive

// This file recognizes the dead letters of Kafka Connect, of stream applications and of Spring by their headers.

import (
	"encoding/binary"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

const (
	// connectPrefix begins the headers that a sink (KIP-298) or schema validation adds to those of the record.
	connectPrefix = "__connect.errors."
	// streamsPrefix begins the headers of a stream application or a query (KIP-1034).
	streamsPrefix = "__streams.errors."
)

// springOrigins are the prefixes of the headers that locate the original record. @RetryableTopic writes the first, and a plain
// DeadLetterPublishingRecoverer the second.
var springOrigins = []string{"kafka_original-", "kafka_dlt-original-"}

// springPrefixes begin all headers that Spring adds to a failed record. A copy that kept its count of attempts would get no retry.
var springPrefixes = []string{"kafka_original-", "kafka_exception-", "kafka_key-exception-", "kafka_dlt-", "retry_topic-",
	"kafka_deliveryAttempt", "springDeserializerException"}

// recognize returns the dead letter that a record is, or nil. A letter can fail in its turn, so the last headers count. That
// is also how browse.Record.Origin finds the masks of a letter.
func recognize(r *kgo.Record) *letter {
	for i, h := range slices.Backward(r.Headers) {
		switch h.Key {
		case kafka.DeadLetterTopic:
			return parseLetter(r)
		case connectPrefix + "topic":
			return connectLetter(r, i)
		case streamsPrefix + "topic":
			return streamsLetter(r, i)
		}
	}
	return springLetter(r)
}

// connectLetter reads a letter whose added headers begin at an index.
func connectLetter(r *kgo.Record, first int) *letter {
	l := letterWithCopy(r, textOrigin(r.Headers[first:], connectPrefix))
	for i, h := range r.Headers {
		if i < first || !strings.HasPrefix(h.Key, connectPrefix) {
			l.copy.headers = append(l.copy.headers, record.Header(h))
		}
	}
	return l
}

// streamsLetter reads a letter that names its topic at an index. If it has the record's headers, they come first, and are
// followed by their number.
func streamsLetter(r *kgo.Record, topicAt int) *letter {
	l := letterWithCopy(r, textOrigin(r.Headers[topicAt:], streamsPrefix))
	l.copy.hasHeaders = false
	for n, h := range slices.Backward(r.Headers[:topicAt]) {
		if h.Key == kafka.StreamsLetterHeaders && string(h.Value) == strconv.Itoa(n) {
			l.copy.headers, l.copy.hasHeaders = headersOf(r.Headers[:n]), true
			break
		}
	}
	return l
}

// springLetter returns nil for other records. Spring can add a set of headers for each retry topic, so its first set has the origin.
func springLetter(r *kgo.Record) *letter {
	for _, prefix := range springOrigins {
		from := origin{topic: string(firstHeader(r.Headers, prefix+"topic")), partition: -1, offset: -1}
		if from.topic == "" {
			continue
		}
		if number := firstHeader(r.Headers, prefix+"partition"); len(number) == 4 {
			from.partition = int32(binary.BigEndian.Uint32(number))
		}
		if number := firstHeader(r.Headers, prefix+"offset"); len(number) == 8 {
			from.offset = int64(binary.BigEndian.Uint64(number))
		}
		l := letterWithCopy(r, from)
		l.copy.headers = slices.DeleteFunc(headersOf(r.Headers), isSpringHeader)
		return l
	}
	return nil
}

func isSpringHeader(h record.Header) bool {
	return slices.ContainsFunc(springPrefixes, func(prefix string) bool { return strings.HasPrefix(h.Key, prefix) })
}

// letterWithCopy returns a letter that has the key and the value of its record. The caller adds the headers.
func letterWithCopy(r *kgo.Record, from origin) *letter {
	return &letter{Place: Place{r.Partition, r.Offset}, written: r.Timestamp, origin: from,
		isValid: from.topic != "" && from.partition >= 0 && from.offset >= 0,
		copy:    &original{key: r.Key, value: r.Value, hasHeaders: true}}
}

// textOrigin reads an origin whose numbers are decimal. A number that is absent is negative.
func textOrigin(headers []kgo.RecordHeader, prefix string) origin {
	number := func(name string, bits int) int64 {
		n, err := strconv.ParseInt(string(firstHeader(headers, prefix+name)), 10, bits)
		if err != nil {
			return -1
		}
		return n
	}
	return origin{topic: string(firstHeader(headers, prefix+"topic")), partition: int32(number("partition", 32)), offset: number("offset", 63)}
}

func firstHeader(headers []kgo.RecordHeader, key string) []byte {
	for _, h := range headers {
		if h.Key == key {
			return h.Value
		}
	}
	return nil
}

func headersOf(headers []kgo.RecordHeader) (converted []record.Header) {
	for _, h := range headers {
		converted = append(converted, record.Header(h))
	}
	return converted
}
